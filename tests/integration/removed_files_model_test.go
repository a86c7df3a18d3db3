package integration

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

var removalSeeds = flag.Int("seeds", 24, "the number of seeds of TestCommittedRecordsSurviveRemovedFiles")

// From this seed on there are always two replicas, and bits of sealed segments change too.
const flipSeeds = 1_000_000

// beyondTheModel has the seeds in which one replica has a wrong leader epoch in a batch, and loses its history of epochs too.
// That need not be repaired, but it must be reported.
var beyondTheModel = []int{flipSeeds + 1850, flipSeeds + 2049}

// Two transactional producers and a plain one write to a partition, while one broker loses files that have another copy.
func TestCommittedRecordsSurviveRemovedFiles(t *testing.T) {
	seeds := []int{276, 334, 470, 739, 998, 1693, 1825, 2042, 2351, 2734, 3635} // these reach rare cases
	for seed := range testseed.Count(*removalSeeds) {
		seeds = append(seeds, seed)
	}
	for _, seed := range []int{33, 81, 162, 188, 245, 299, 655, 997, 1317, 1371, 1418, 1472, 2443, 2660, 2737, 4934, 5961} {
		seeds = append(seeds, flipSeeds+seed)
	}
	for seed := range *removalSeeds / 2 {
		seeds = append(seeds, flipSeeds+seed)
	}
	seeds = append(seeds, beyondTheModel...)
	slices.Sort(seeds)
	for _, seed := range slices.Compact(seeds) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				m := startRemovals(t, seed)
				m.write(15)
				for range 3 {
					m.round()
					if m.stopped {
						m.expectReport()
						return
					}
				}
				m.finish()
			})
		})
	}
}

// removals is a cluster with the topic t, and a model of its records.
type removals struct {
	*tieredCluster
	rand     *rand.Rand
	tiered   bool
	flips    bool
	replicas []int32
	victim   int
	writers  [2]*tieredCluster
	steps    []string

	open          [2][]int64 // the offsets in each writer's transaction
	committed     []int64
	start, copied int64
	flushed       bool // the sealed segments are durable. Otherwise a power cut makes a removed first segment look like retention
	// keeps is a suffix of files that stay. The only replica needs an operator if it loses both a segment and its epochs.
	keeps string
	// With mayStop, the partition may wait for the operator. stopped says that it does.
	mayStop, stopped bool
}

func startRemovals(t *testing.T, seed int) *removals {
	m := &removals{rand: rand.New(rand.NewSource(int64(seed))), tiered: seed%3 != 2, replicas: []int32{2, 3}}
	o := rig.Options{Nodes: 3, Controllers: 1, LogDirs: 2, Properties: map[string]string{"transaction.state.log.num.partitions": "1"}}
	if m.flips = seed >= flipSeeds; m.flips {
		m.tiered = seed%2 == 0
	} else if seed%3 == 0 {
		o.Nodes, m.replicas, m.keeps = 1, []int32{1}, m.pick(".log", "epoch-checkpoint", "epoch-checkpoint")
	}
	m.mayStop = slices.Contains(beyondTheModel, seed)
	m.tieredCluster, m.victim = startTieredWith(t, o), int(m.replicas[0])
	t.Cleanup(func() { t.Log("the steps:", strings.Join(m.steps, "; ")) })
	m.create("t", m.replicas, "remote.storage.enable", fmt.Sprint(m.tiered), "local.retention.bytes", m.pick("1", "9000", "-2"))
	for i := range m.writers {
		w := *m.tieredCluster
		w.Client = m.NewClient(kgo.TransactionalID(fmt.Sprint("x", i)), kgo.TransactionTimeout(10*time.Minute))
		m.writers[i] = &w
	}
	return m
}

func (m *removals) pick(among ...string) string { return among[m.rand.Intn(len(among))] }

func (m *removals) note(format string, a ...any) {
	m.steps = append(m.steps, fmt.Sprintf(format, a...))
}

func (m *removals) write(steps int) {
	for range steps {
		switch i, kind := m.rand.Intn(2), m.rand.Intn(10); {
		case kind < 4:
			m.writePlain()
		case kind < 7:
			if m.open[i] == nil {
				m.writers[i].begin(0)
			}
			m.note("%d%c", m.next["t"], 'a'+i)
			m.open[i] = append(m.open[i], m.writeWith(m.writers[i].Client))
		default:
			m.endTransaction(i)
		}
	}
}

func (m *removals) writePlain() { m.committed = append(m.committed, m.writeWith(m.Client)) }

// writeWith returns the offset of a new record. A coordinator may repeat a marker, but no other offset may be skipped.
func (m *removals) writeWith(client *kgo.Client) int64 {
	r, err := client.ProduceSync(m.Ctx, &kgo.Record{Topic: "t", Value: make([]byte, recordBytes)}).First()
	if m.Must(err); r.Offset != m.next["t"] {
		reader := m.NewClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(m.next["t"])}}))
		defer reader.Close()
		if got := reader.PollRecords(m.Ctx, 1).Records(); len(got) == 0 || got[0].Offset != r.Offset {
			m.T.Fatalf("a record has the offset %d, want %d", r.Offset, m.next["t"])
		}
	}
	m.next["t"] = r.Offset + 1
	return r.Offset
}

func (m *removals) endTransaction(i int) {
	if m.open[i] == nil {
		return
	}
	how := m.pick("commits", "aborts")
	m.note("%d%c %s", m.next["t"], 'a'+i, how)
	m.Must(m.writers[i].Client.EndTransaction(m.Ctx, how == "commits"))
	m.Until("the marker is written", func() bool { return m.offset("t", -1) > m.next["t"] })
	if m.next["t"]++; how == "commits" {
		m.committed = append(m.committed, m.open[i]...)
	}
	m.open[i] = nil
}

func (m *removals) round() {
	m.write(m.rand.Intn(14))
	time.Sleep(300 * time.Millisecond)
	if m.flushed = m.rand.Intn(2) == 1; m.flushed {
		time.Sleep(1800 * time.Millisecond)
	}
	m.copied = m.offset("t", -5) + 1
	away := m.tiered && !m.flips && m.rand.Intn(4) == 0
	if away {
		m.note("the store fails")
		m.store.Set(objectstest.Fault{Op: objectstest.Any, Err: objectstest.ErrInjected})
	}
	for range 1 + m.rand.Intn(2) {
		m.strike(away)
	}
	if away {
		m.compare(time.Second, false)
		m.write(m.rand.Intn(8))
		m.note("the store is back")
		m.store.Set()
	}
	if m.mayStop && !rig.Within(time.Minute, m.victimInSync) {
		m.stopped = true
		return
	}
	m.moveTo("t", m.replicas...)
	if m.rand.Intn(2) == 0 {
		m.compare(15*time.Second, true)
	}
}

func (m *removals) strike(storeAway bool) {
	kind := m.pick("stop", "stop", "kill", "power off", "while running", "other disk", "delete records", "full disk", "other broker")
	switch m.note("%s", kind); kind {
	case "while running":
		m.damage(true)
	case "other disk":
		m.moveToOtherDisk()
	case "delete records":
		m.start += m.rand.Int63n((m.next["t"]-m.start)/2 + 1)
		for _, open := range m.open { // a new replica refuses to continue a transaction of which it has no record
			if len(open) > 0 {
				m.start = min(m.start, slices.Max(open))
			}
		}
		m.note("before %d", m.start)
		var o kadm.Offsets
		o.AddOffset("t", 0, m.start, -1)
		m.Until("the records are deleted", func() bool {
			res, err := m.Admin.DeleteRecords(m.Ctx, o)
			return err == nil && res.Error() == nil
		})
	case "full disk":
		m.stop(m.victim)
		m.damage(false)
		m.startOnFullDisk()
	case "other broker":
		if len(m.replicas) > 1 && !storeAway {
			m.compare(15*time.Second, true) // the replica that leaves must not have the last copy
			m.replicas[1] = 4 - m.replicas[1]
			m.moveTo("t", m.replicas...)
			time.Sleep(2 * time.Second)
		}
	default:
		if kind == "power off" && len(m.replicas) == 1 {
			m.Restart(m.victim) // flushes the only copy
		}
		map[string]func(...int){"stop": m.stop, "kill": m.Kill, "power off": m.PowerOff}[kind](m.victim)
		if m.rand.Intn(4) > 0 {
			m.damage(false)
		}
		m.Restart(m.victim)
	}
}

func (m *removals) stop(nodes ...int) {
	if err := m.Cluster.Stop(nodes); !m.flips || !errors.Is(err, partlog.ErrCorrupt) { // a batch that awaits its repair may prevent the snapshot
		m.Must(err)
	}
}

func (m *removals) moveToOtherDisk() {
	var path string
	m.Must(m.WithFiles(cluster.Disk{Node: m.victim}, func(fsys vfs.FS, dir string) error {
		if _, err := fsys.Stat(dir + "/t-0"); err != nil {
			path = dir
		}
		return nil
	}))
	_, _ = m.Admin.AlterBrokerReplicaLogDirs(m.Ctx, int32(m.victim), kadm.AlterReplicaLogDirsReq{path: {"t": {0: {}}}}) // a refusal must do no harm either
	time.Sleep(500 * time.Millisecond)
}

func (m *removals) startOnFullDisk() {
	m.Must(m.ResizeDisk(cluster.Disk{Node: m.victim, LogDir: 2}, 1))
	if len(m.replicas) > 1 {
		m.Must(m.ResizeDisk(cluster.Disk{Node: m.victim, LogDir: 1}, 1))
	}
	_ = m.Launch([]int{m.victim}) // the node may need space to start
	time.Sleep(time.Second)
	if m.Must(m.ResizeDisk(cluster.Disk{Node: m.victim}, 0)); m.Err(m.victim) != nil {
		m.Restart(m.victim)
	}
	time.Sleep(2 * time.Second)
}

func (m *removals) damage(running bool) {
	m.Must(m.WithFiles(cluster.Disk{Node: m.victim}, func(fsys vfs.FS, dir string) (err error) {
		dir += "/t-0/"
		entries, _ := fsys.ReadDir(dir) // only one disk has the folder
		var bases []int64
		for _, e := range entries {
			if base, err := strconv.ParseInt(strings.TrimSuffix(e.Name, ".log"), 10, 64); err == nil {
				bases = append(bases, base)
			}
		}
		if len(bases) == 0 {
			return nil
		}
		m.note("segments %v, copied before %d", bases, m.copied)
		if m.flips && !running && len(bases) > 1 {
			err = m.flipBit(fsys, fmt.Sprintf("%s%020d.log", dir, bases[m.rand.Intn(len(bases)-1)]))
		}
		for range 1 + m.rand.Intn(3) {
			if prefix, suffix, ok := m.pickFiles(bases); ok {
				halve := m.rand.Intn(4) == 0 && !running
				m.note("%s %s*%s", map[bool]string{true: "halve", false: "remove"}[halve], prefix[min(len(prefix), 17):], suffix)
				err = errors.Join(err, damageFiles(fsys, dir, prefix, suffix, halve))
			}
		}
		return errors.Join(err, fsys.SyncDir(dir))
	}))
}

// flipBit changes the header of a batch, or the type of a marker. Sometimes the following bytes are lost too.
func (m *removals) flipBit(fsys vfs.FS, path string) error {
	b, err := vfs.ReadFile(fsys, path, 1<<20)
	var starts []int
	for at := 0; at+70 <= len(b); at += 12 + int(binary.BigEndian.Uint32(b[at+8:])) {
		starts = append(starts, at)
	}
	if len(starts) == 0 {
		return err
	}
	places := []int{7, 11, 15, 16, 20, 22, 26, 30, 38, 50, 52, 56, 60, 69} // the last byte of each field
	i, place, bit := m.rand.Intn(len(starts)), places[m.rand.Intn(len(places))], []byte{1, 1, 16, 32}[m.rand.Intn(4)]
	m.note("flip %d in byte %d of batch %d in %s", bit, place, i, path[len(path)-7:])
	f, err := fsys.OpenFile(path, os.O_RDWR)
	if err != nil {
		return err
	}
	at := starts[i] + place
	wrong := []byte{b[at] ^ bit}
	if m.rand.Intn(4) == 0 {
		wrong = bytes.Repeat([]byte{bit - 1}, min(len(b)-at, 2048))
		m.note("and a sector")
	}
	_, err = f.WriteAt(wrong, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}

func (m *removals) pickFiles(bases []int64) (prefix, suffix string, ok bool) {
	i := m.rand.Intn(len(bases))
	prefix, suffix = fmt.Sprintf("%020d", bases[i]), m.pick(".log", ".log", "", ".snapshot", ".snapshot", ".txnindex", "index", "epoch-checkpoint")
	if suffix == ".log" || suffix == "" {
		return prefix, suffix, m.keeps != ".log" && (i > 0 || m.flushed || m.tiered && !m.flips) && i+1 < len(bases) && (bases[i+1] <= m.copied || len(m.replicas) > 1)
	}
	if suffix == "epoch-checkpoint" || m.rand.Intn(2) == 0 {
		prefix = ""
	}
	return prefix, suffix, suffix != m.keeps
}

func damageFiles(fsys vfs.FS, dir, prefix, suffix string, halve bool) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		switch {
		case err != nil || !strings.HasPrefix(e.Name, prefix) || !strings.HasSuffix(e.Name, suffix):
		case halve:
			var f vfs.File
			if f, err = fsys.OpenFile(dir+e.Name, os.O_RDWR); err == nil {
				size, unknown := f.Size()
				err = errors.Join(unknown, f.Truncate(size/2), f.Sync(), f.Close())
			}
		default:
			if err = fsys.Remove(dir + e.Name); errors.Is(err, os.ErrNotExist) { // a running broker was faster
				err = nil
			}
		}
	}
	return err
}

// compare reads with read_committed. Unless it must get all records, the consumer may stop early.
func (m *removals) compare(limit time.Duration, all bool) {
	m.note("compare")
	stable := slices.Min(slices.Concat(m.open[0], m.open[1], []int64{m.next["t"]}))
	want := slices.DeleteFunc(slices.Sorted(slices.Values(m.committed)), func(o int64) bool { return o < m.start || o >= stable })
	reader := m.NewClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(m.Ctx, limit)
	defer cancel()
	var got []int64
	for len(got) < len(want) && ctx.Err() == nil {
		fetches := reader.PollFetches(ctx)
		if fetches.EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) }); fetches.Err() != nil {
			time.Sleep(200 * time.Millisecond)
		}
	}
	incomplete := all && len(got) < len(want)
	m.stopped = m.stopped || incomplete
	if len(got) > len(want) || !slices.Equal(got, want[:len(got)]) || incomplete && !m.mayStop {
		m.T.Fatalf("the consumer got %v, want %v; the local start is %d", got, want, m.offset("t", localStart))
	}
}

// finish also reads all records from the store.
func (m *removals) finish() {
	m.endTransaction(0)
	m.endTransaction(1)
	m.writePlain()
	if m.compare(15*time.Second, true); !m.tiered {
		return
	}
	m.Must(m.alter("t", "local.retention.bytes", "1"))
	end := m.next["t"]
	for range segmentRecords + 1 {
		m.writePlain()
	}
	m.Until("all records are remote", func() bool { return m.offset("t", localStart) >= end })
	m.compare(15*time.Second, true)
}

func (m *removals) victimInSync() bool {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).RequestWith(m.Ctx, m.Client)
	return err == nil && slices.Contains(resp.Topics[0].Partitions[0].ISR, int32(m.victim))
}

// expectReport checks the fault model for a partition that waits for the operator. Consumers get only right records, and doctor
// names the partition and a command. Nothing was deleted: without the victim's folder, all records are there.
func (m *removals) expectReport() {
	m.expectFewWarnings()
	m.compare(15*time.Second, false)
	missing := `broker 2: [^\n]* of t-0\.[^\n]*'gregor check'[^\n]*\[records-missing\]`
	remoteGap := `broker 2: [^\n]*partition \(t-0\)[^\n]*move the partition's directory[^\n]*gregor check --store[^\n]*\[remote-gap\]`
	m.Must(matchOutput(&m.Rig, 1, "doctor", missing+"|"+remoteGap))

	m.note("the operator moves the directory away")
	m.stop(m.victim)
	m.Must(m.WithFiles(cluster.Disk{Node: m.victim}, func(fsys vfs.FS, dir string) error {
		if _, err := fsys.Stat(dir + "/t-0"); err != nil { // only one disk has it
			return nil
		}
		return fsys.Rename(dir+"/t-0", dir+"-t-0")
	}))
	m.Restart(m.victim)
	m.mayStop = false
	m.moveTo("t", m.replicas...)
	m.finish()
}

// expectFewWarnings waits for almost a minute, in which no node may repeat a warning.
func (m *removals) expectFewWarnings() {
	before := m.Logs.Len()
	time.Sleep(time.Minute - time.Second)
	counts := map[string]int{}
	for _, entry := range m.Logs.All()[before:] {
		line := fmt.Sprint("node ", entry.ContextMap()["node"], ": ", entry.Message)
		counts[line]++
		if entry.Level >= zap.WarnLevel && counts[line] == 2 {
			m.T.Errorf("a warning is repeated: %s %v", line, entry.ContextMap())
		}
	}
}
