//go:build synctests

package integration

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A log of this test has 18 records, in segments that begin at 0, 4, 8, 12 and 16.
const matrixRecords = 4*segmentRecords + 2

// broken begins the verdict of a case that contradicts the fault model.
const broken = "BROKEN"

// fileDefect is damage to the folder of a partition. Its name is also that of the topic.
type fileDefect struct {
	name  string
	apply func(fsys vfs.FS, folder string) error
}

var fileDefects = []fileDefect{
	{"bit", zeroBytes(4, 2*recordBytes, 1)},
	{"sector", zeroBytes(4, recordBytes, 2*recordBytes)},
	{"active-bit", zeroBytes(16, recordBytes, 1)},
	{"first-gone", spoilSegment(0, false)},
	{"middle-gone", spoilSegment(8, false)},
	{"middle-short", spoilSegment(8, true)},
	{"last-gone", spoilSegment(16, false)},
	{"folder-gone", func(fsys vfs.FS, folder string) error { return fsys.RemoveAll(folder) }},
}

func zeroBytes(base, position int64, n int) func(vfs.FS, string) error {
	return func(fsys vfs.FS, folder string) error {
		f, err := fsys.OpenFile(fmt.Sprintf("%s/%020d.log", folder, base), os.O_RDWR)
		if err != nil {
			return err
		}
		_, err = f.WriteAt(make([]byte, n), position)
		return errors.Join(err, f.Sync(), f.Close())
	}
}

func spoilSegment(base int64, halve bool) func(vfs.FS, string) error {
	return func(fsys vfs.FS, folder string) error {
		return damageFiles(fsys, folder+"/", fmt.Sprintf("%020d", base), ".log", halve)
	}
}

// topicKinds has the settings of each kind. The tiered ones keep their local segments.
var topicKinds = map[string]map[string]string{
	"plain":     {"cleanup.policy": "delete"},
	"compacted": {"cleanup.policy": "compact"},
	"tiered":    {"remote.storage.enable": "true"},
	"uncopied":  {"remote.storage.enable": "true", "remote.log.copy.disable": "true"},
}

// peerAnswers has what broker 2 can be, by the role of broker 1 before the damage.
var peerAnswers = map[string][]string{
	"leader":   {"whole", "alike", "down", "none"},
	"follower": {"whole", "alike", "down", "diverged"},
}

// TestEveryDefectIsDecided damages the files of broker 1, for each defect, role, kind of topic, and state of the other replica.
// Each case must end as the fault model of guarantees.md says, and as testdata/integrity.txt has recorded.
func TestEveryDefectIsDecided(t *testing.T) {
	var results sync.Map
	t.Run("all", func(t *testing.T) {
		for role, peers := range peerAnswers {
			for _, peer := range peers {
				for kind := range topicKinds {
					name := fmt.Sprintf("role=%s peer=%s topic=%s", role, peer, kind)
					t.Run(name, func(t *testing.T) {
						rig.Run(t, func(t *testing.T) { results.Store(name, runDefects(t, role, peer, kind)) })
					})
				}
			}
		}
	})
	recorded := 0
	datadriven.RunTest(t, "testdata/integrity.txt", func(_ *testing.T, d *datadriven.TestData) string {
		text, ran := results.Load(fmt.Sprint(d.CmdArgs[0], " ", d.CmdArgs[1], " ", d.CmdArgs[2]))
		if !ran { // -run has left it out
			return d.Expected
		}
		recorded++
		return text.(string)
	})
	for name, text := range results.Range {
		if strings.Contains(text.(string), broken) {
			t.Errorf("%s:\n%s", name, text)
		}
		recorded--
	}
	if recorded != 0 {
		t.Errorf("the transcript lacks %d cases", -recorded)
	}
}

// defectCluster has one topic for each of fileDefects.
type defectCluster struct {
	*tieredCluster
	kind string
	ids  map[string][16]byte
}

func runDefects(t *testing.T, role, peer, kind string) string {
	properties := rig.WithDefaults(nil, "auto.leader.rebalance.enable", "false",
		"remote.log.manager.task.interval.ms", "500", "log.retention.check.interval.ms", "2000")
	c := defectCluster{kind: kind, ids: map[string][16]byte{}}
	c.tieredCluster = startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1, Properties: properties}, kgo.DisableIdempotentWrite())
	replicas := []int32{1, 2}
	if peer == "none" {
		replicas = replicas[:1]
	}
	for _, d := range fileDefects {
		configs := rig.WithDefaults(maps.Clone(topicKinds[kind]), "internal.segment.bytes", "4500")
		c.ids[d.name] = c.CreateTopic(d.name, configs, replicas)
	}
	c.writeAndStop(role, peer)
	c.damage(1)
	if peer == "alike" {
		c.damage(2)
	}
	before := c.storedBytes()
	if peer != "down" {
		c.Restart(2)
	}
	c.Restart(1)

	var out strings.Builder
	c.describeAll(&out, peer, before)
	if peer == "down" {
		out.WriteString("broker 2 returns\n")
		c.Restart(2)
		c.describeAll(&out, "whole", nil)
	}
	return out.String()
}

// writeAndStop leaves both brokers stopped. The one that has stopped last leads again.
func (c defectCluster) writeAndStop(role, peer string) {
	if peer == "diverged" {
		c.diverge()
		return
	}
	c.write(0, matrixRecords, 'a')
	if role == "leader" {
		c.Stop(2)
		c.Stop(1)
	} else {
		c.Stop(1)
		c.Stop(2)
	}
}

// diverge gives broker 2 other records from offset 3 on, after an unclean election.
func (c defectCluster) diverge() {
	c.write(0, 3, 'a')
	c.Stop(2)
	c.write(3, matrixRecords, 'a')
	c.Stop(1)
	c.Restart(2)
	all := kadm.TopicsSet{}
	for _, d := range fileDefects {
		all.Add(d.name, 0)
	}
	_, err := c.Admin.ElectLeaders(c.Ctx, kadm.ElectLiveReplica, all)
	c.Must(err)
	for _, d := range fileDefects {
		c.Until("the new leader serves", func() bool { return c.offset(d.name, -1) >= 0 })
	}
	c.write(int(c.offset(fileDefects[0].name, -1)), matrixRecords, 'b') // it may have continued after remote storage
	c.Stop(2)
}

// write appends one batch for each offset, and waits until the segments are uploaded and the followers know the high watermark.
func (c defectCluster) write(from, to int, letter byte) {
	for offset := from; offset < to; offset++ {
		var records []*kgo.Record
		for _, d := range fileDefects {
			key, value := []byte{byte(offset)}, bytes.Repeat([]byte{letter}, recordBytes)
			records = append(records, &kgo.Record{Topic: d.name, Key: key, Value: value})
		}
		c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
	}
	time.Sleep(2 * time.Second)
}

func (c defectCluster) damage(node int) {
	c.Must(c.WithFiles(cluster.Disk{Node: node, LogDir: 1}, func(fsys vfs.FS, dir string) (err error) {
		for _, d := range fileDefects {
			err = errors.Join(err, d.apply(fsys, dir+"/"+d.name+"-0"))
		}
		return err
	}))
}

// storedBytes returns the size of each topic's batches on broker 1, together with those that it has set aside.
func (c defectCluster) storedBytes() map[string]int64 {
	sizes := map[string]int64{}
	c.Must(c.WithFiles(cluster.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		folders, err := fsys.ReadDir(dir)
		for _, folder := range folders {
			topic, _, _ := strings.Cut(folder.Name, "-0")
			files, _ := fsys.ReadDir(dir + "/" + folder.Name) // some entries are files
			for _, f := range files {
				isData := strings.HasSuffix(f.Name, ".log") || strings.Contains(f.Name, ".from-byte-")
				if info, gone := fsys.Stat(dir + "/" + folder.Name + "/" + f.Name); gone == nil && isData {
					sizes[topic] += info.Size
				}
			}
		}
		return err
	}))
	return sizes
}

// describeAll writes one line for each topic, once broker 1 has done what it can. Readers find the damaged batches.
func (c defectCluster) describeAll(out *strings.Builder, peer string, before map[string]int64) {
	for range 3 {
		time.Sleep(5 * time.Second)
		for _, d := range fileDefects {
			c.served(d.name)
		}
	}
	time.Sleep(5 * time.Second)
	topics, err := kadm.NewClient(c.NewClient()).ListTopics(c.Ctx)
	c.Must(err)
	findings, after := c.findings(), c.storedBytes()
	for _, d := range fileDefects {
		p, served := topics[d.name].Partitions[0], c.served(d.name)
		whole := served == fmt.Sprintf("0-%d", matrixRecords-1) && slices.Contains(p.ISR, 1) && findings[d.name] == nil
		needsOperator := c.kind == "compacted" && d.name == "sector" // the replicas may have compacted differently
		var verdict string
		switch {
		case whole:
			verdict = "repaired"
		case peer == "whole" && !needsOperator:
			verdict = broken + " although broker 2 is whole"
		case findings[d.name] != nil:
			verdict = "reported"
		case p.Leader < 0: // doctor reports this too
			verdict = "leaderless"
		case p.Leader == 2 && slices.Contains(p.ISR, 1):
			verdict = "as its leader"
		default:
			verdict = broken + " without a finding"
		}
		readsFromStore := c.kind == "tiered" && strings.HasPrefix(d.name, "middle") // the local start passes the hole
		if after[d.name] < before[d.name] && !readsFromStore {
			verdict = broken + " and deleted"
		}
		slices.Sort(p.ISR)
		fmt.Fprintf(out, "%-12s  %s: leader %d, ISR %v, serves %s", d.name, verdict, p.Leader, p.ISR, served)
		for _, text := range append(findings[d.name], c.logLines(d.name, whole)...) {
			out.WriteString(", " + text)
		}
		out.WriteString("\n")
	}
}

// served returns the offsets that a consumer gets from broker 1, and the error that stops it.
func (c defectCluster) served(topic string) string {
	var first, next int64
	for {
		req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes, req.MinBytes, req.MaxWaitMillis = next, 1<<20, 1, 200
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: c.ids[topic], Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		c.Must(err)
		got := resp.Topics[0].Partitions[0]
		if start := c.startAfter(topic, next, got.ErrorCode); start > next {
			first, next = start, start
			continue
		}
		for rest := got.RecordBatches; len(rest) > 0; {
			var v batch.View
			v, rest, err = batch.Next(rest)
			c.Must(err)
			if v.VerifyCRC() != nil || int64(v.BaseOffset()) != next {
				c.T.Fatalf("%s: the batch for offset %d is damaged, or has offset %d", topic, next, v.BaseOffset())
			}
			next++
		}
		if len(got.RecordBatches) > 0 {
			continue
		}
		text := "nothing"
		if first < next {
			text = fmt.Sprintf("%d-%d", first, next-1)
		}
		if got.ErrorCode != 0 {
			text += " until " + kerr.TypedErrorForCode(got.ErrorCode).Message
		}
		return text
	}
}

// startAfter returns the log start if a fetch from offset 0 was out of range, and otherwise 0.
func (c defectCluster) startAfter(topic string, offset int64, code int16) int64 {
	if offset > 0 || code != kerr.OffsetOutOfRange.Code {
		return 0
	}
	return c.offset(topic, logStart)
}

// findings returns what broker 1 tells doctor, by topic.
func (c defectCluster) findings() map[string][]string {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	extensions.StraysTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
	c.Must(err)
	losses, _, err := extensions.LossesTag.Read(&resp.Dirs[0].UnknownTags)
	c.Must(err)
	found := map[string][]string{}
	for _, l := range losses {
		what := cmp.Or(map[bool]string{true: "lost"}[l.Final], map[bool]string{true: "damaged"}[l.Damaged], "missing")
		found[l.Topic] = append(found[l.Topic], fmt.Sprintf("%s %d-%d", what, l.From, l.To-1))
	}
	return found
}

// decisionLines has the log lines of the decisions, and their names in the transcript.
var decisionLines = [][2]string{
	{"A damaged batch was replaced", "copied a batch"},
	{"A damaged segment was replaced", "copied a damaged segment"},
	{"A damaged batch cannot be replaced", "no copy of a batch"},
	{"because segment files were removed", "found a hole"},
	{"because the directory of a partition was removed", "found no directory"},
	{"Missing records were copied", "filled a hole"},
	{"Records are missing and cannot be copied", "no copy for a hole"},
	{"Records are lost", "accepted the loss"},
	{"Committed records were truncated", "truncated"},
	{"continues after its segments in remote storage", "continued after the store"},
}

func (c defectCluster) logLines(topic string, repaired bool) (names []string) {
	for _, line := range decisionLines {
		// The store may cover a hole before or after the other replica has answered.
		isAnswer := line[1] == "filled a hole" || repaired && line[1] == "no copy for a hole"
		if c.kind == "tiered" && isAnswer {
			continue
		}
		for _, entry := range c.Logs.FilterMessageSnippet(line[0]).All() {
			fields := entry.ContextMap()
			partitions := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(fmt.Sprint(fields["partition"], " ", fields["partitions"])))
			if fmt.Sprint(fields["node"]) == "1" && slices.Contains(partitions, topic+"-0") {
				names = append(names, line[1])
				break
			}
		}
	}
	return names
}

// The log lines that end an attempt to fill a hole.
const holeFilled, holeRefused = "Missing records were copied", "Records are missing and cannot be copied"

// startForHole returns a cluster whose topic t is led by its first replica, and is not tiered.
func startForHole(t *testing.T, replicas ...int32) *tieredCluster {
	o := rig.Options{Nodes: 3, Controllers: 1, Properties: map[string]string{"auto.leader.rebalance.enable": "false"}}
	c := startTieredWith(t, o, kgo.DisableIdempotentWrite())
	c.create("t", replicas, "remote.storage.enable", "false")
	return c
}

// electUncleanly makes a broker the leader of t while the other replica is down. Its log ends at the given offset.
func (c *tieredCluster) electUncleanly(node int, end int64) {
	c.Restart(node)
	_, err := c.Admin.ElectLeaders(c.Ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"t": {0: {}}})
	c.Must(err)
	c.next["t"] = end
}

// askIsolatedReplica removes files of the leader, broker 1. Broker 2 then returns, and cannot reach the leader. So it
// neither truncates its log nor joins the ISR.
func (c *tieredCluster) askIsolatedReplica(removed ...string) {
	c.Stop(1)
	c.removeLocal(1, removed...)
	c.Restart(1)
	c.Must(errors.Join(c.Firewall(1), c.Launch([]int{2})))
	c.Until("broker 2 has answered", func() bool { return c.Logged(holeFilled)+c.Logged(holeRefused) > 0 })
}

// Broker 2 has records that an unclean election has dropped. Their epoch is before or after that of the lost ones.
func TestHoleIsNotFilledWithDroppedRecords(t *testing.T) {
	for name, diverge := range map[string]func(*testing.T) *tieredCluster{
		"one election": func(t *testing.T) *tieredCluster {
			c := startForHole(t, 2, 1)
			c.produce("t", 3)
			c.Stop(1)
			c.produce("t", 15)
			c.Stop(2)
			c.electUncleanly(1, 3)
			c.produce("t", 15)
			return c
		},
		"two elections": func(t *testing.T) *tieredCluster {
			c := startForHole(t, 1, 2)
			c.produce("t", 3)
			c.Stop(2)
			c.produce("t", 15)
			c.Stop(1)
			c.electUncleanly(2, 3)
			c.produce("t", 15)
			c.Stop(2)
			c.electUncleanly(1, 18)
			c.produce("t", 1)
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := diverge(t)
				c.askIsolatedReplica("*08.log")
				n, err := c.fetch(1, "t", func(req *kmsg.FetchRequest) { req.Topics[0].Partitions[0].FetchOffset = 8 })
				if n > 0 || !errors.Is(err, kerr.CorruptMessage) {
					t.Fatalf("a consumer gets %d bytes of the hole, and %v", n, err)
				}
				c.Must(c.Heal())
				c.Await(func() error { return matchOutput(&c.Rig, 1, "doctor", `offsets 8 to 11 of t-0.*records-missing`) })
			})
		})
	}
}

// An epoch begins inside the removed segment. The rebuilt history lacks that, so the right copy has an unexpected epoch too.
func TestHoleIsFilledAlthoughTheEpochsWereRebuilt(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startForHole(t, 2, 1)
		c.produce("t", 10)
		c.moveTo("t", 1, 2)
		c.produce("t", 8)
		time.Sleep(2 * time.Second) // broker 2 learns the high watermark
		c.Stop(2)
		c.askIsolatedReplica("*08.log", "leader-epoch-checkpoint")
		if c.Logged(holeRefused) > 0 {
			t.Fatal("the copy of a whole replica is refused")
		}
		c.Must(c.Heal())
		c.expectRecords("t", 0)
	})
}

// An unclean election began in the segment that the leader has lost, together with its history. The batches after the
// hole suggest a later start of the new epoch. With that start, broker 2 would keep the dropped records, and join the
// ISR.
func TestDroppedRecordsStayDroppedWithoutTheEpochCheckpoint(t *testing.T) {
	for _, elected := range []int{0, 8, 10} { // the offset at which the new epoch begins
		for _, isolated := range []bool{true, false} {
			t.Run(fmt.Sprintf("elected=%d isolated=%v", elected, isolated), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { loseTheStartOfAnEpoch(t, elected, isolated) })
			})
		}
	}
}

func loseTheStartOfAnEpoch(t *testing.T, elected int, isolated bool) {
	c := startForHole(t, 2, 1)
	c.produce("t", elected)
	c.Stop(1)
	c.produce("t", matrixRecords-elected)
	c.Stop(2)
	c.electUncleanly(1, int64(elected))
	c.produce("t", matrixRecords-elected)
	removed := []string{fmt.Sprintf("%020d.log", elected/segmentRecords*segmentRecords), "leader-epoch-checkpoint"}
	if isolated {
		c.askIsolatedReplica(removed...)
		c.Must(c.Heal())
	} else {
		c.Stop(1)
		c.removeLocal(1, removed...)
		c.Restart(1)
		c.Restart(2)
	}
	c.Await(func() error {
		if c.Logged(holeFilled) > 0 {
			t.Fatal("the leader has copied the dropped records")
		}
		return unless(c.Logged("Committed records were truncated") > 0, "broker 2 has not truncated its log")
	})
	time.Sleep(time.Minute) // longer than the pause between two attempts
	if c.Logged(holeFilled) > 0 {
		t.Fatal("the leader has copied the dropped records after the truncation")
	}
}
