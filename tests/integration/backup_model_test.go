//go:build synctests

package integration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
	"github.com/gregorbroker/gregor/tools/admin"
	saved "github.com/gregorbroker/gregor/tools/transfer/archive"
)

const (
	modelPartitions = 2
	modelGroup      = "app"
)

// modelChains has the topics that are restored together. An application moves each record along its chain.
var modelChains = [][]string{{"plain"}, {"expiring"}, {"table"}, {"input", "app-repartition", "results"}, {"jobs", "done"}}

var modelConfigs = map[string]map[string]string{
	"expiring": {"retention.ms": "5000", "segment.ms": "1000"},
	"table":    {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "1000", "delete.retention.ms": "3000"},
}

// modelLog is a partition at one moment. It also has the records that are deleted.
type modelLog struct {
	topic            saved.ID
	records          []*kgo.Record // by offset
	start, committed int64
}

func (l modelLog) end() int64 { return int64(len(l.records)) }

type modelState struct {
	time   time.Time
	topics map[string][modelPartitions]modelLog
}

// backupModel changes a cluster, and remembers every state that it has had.
type backupModel struct {
	*backedUp
	seed   uint64
	store  *saved.Store
	target *backedUp // of the restores
	topics map[string][modelPartitions]modelLog
	values int

	mu     sync.Mutex
	states []modelState
}

// Backups, restores and prunes run beside each other and beside the changes. What a restore claims must be a state of the model.
func TestBackupAgreesWithAModel(t *testing.T) {
	for i := range testseed.Count(uint64(10)) {
		seed := testseed.Get() + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) { startBackupModel(t, seed).play() })
		})
	}
}

func TestBackupOfATopicThatIsCreatedAgainBeforeAnyRequest(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startBackedUp(t, "", withTopicT())
		var remaining atomic.Int64
		c.beforeWrite = func() {
			if remaining.Add(-1) == 0 {
				_, err := c.Admin.DeleteTopic(c.Ctx, "t")
				c.Must(err)
				c.CreateTopic("t", nil, []int32{1})
			}
		}
		for n := int64(1); remaining.Swap(0) <= 0; n++ {
			c.folder = t.TempDir()
			c.write(c.NewClient(), "a")
			c.run("backup --execute", 0, ``)
			remaining.Store(n)
			if out, err := c.try(c.Ctx, "backup --execute"); err != nil || strings.Contains(out, "no longer has the records") {
				t.Fatalf("before request %d: %s", n, out)
			}
		}
	})
}

func startBackupModel(t *testing.T, seed uint64) *backupModel {
	o := rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "1000", "log.retention.check.interval.ms": "1000",
		"log.initial.task.delay.ms": "0", "offsets.topic.num.partitions": "1"}}
	m := &backupModel{backedUp: startBackedUp(t, t.TempDir(), o), seed: seed, topics: map[string][modelPartitions]modelLog{}}
	m.Client = m.NewClient(kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())
	m.target = startBackedUp(t, m.folder, o)
	m.beforeWrite, m.target.beforeWrite = m.delays(1, 20*time.Millisecond<<(seed%4)), m.delays(2, 10*time.Millisecond)
	var err error
	m.store, err = saved.Open(m.folder, os.Getenv)
	m.Must(err)
	for _, name := range slices.Concat(modelChains...) {
		m.create(name)
	}
	for _, c := range []*backedUp{m.backedUp, m.target} {
		c.Await(func() error {
			_, err := admin.Coordinator(c.Ctx, c.Client, modelGroup)
			return err
		})
	}
	m.remember()
	return m
}

func (m *backupModel) random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(m.seed, stream)) }

func durationUpTo(rnd *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(int64(limit)))
}

// delays lets the cluster change between any two requests of a command.
func (m *backupModel) delays(stream uint64, limit time.Duration) func() {
	var mu sync.Mutex
	rnd := m.random(stream)
	return func() {
		mu.Lock()
		delay := durationUpTo(rnd, limit)
		mu.Unlock()
		time.Sleep(delay)
	}
}

func (m *backupModel) play() {
	playing, stop := context.WithTimeout(m.Ctx, 70*time.Second)
	defer stop()
	var operators, changes sync.WaitGroup
	repeat := func(stream uint64, pause time.Duration, step func(*rand.Rand)) {
		operators.Go(func() {
			for rnd := m.random(stream); sleep.For(playing, durationUpTo(rnd, pause)) && !m.T.Failed(); {
				step(rnd)
			}
		})
	}
	changing, stopChanging := context.WithCancel(m.Ctx)
	changes.Go(func() {
		for rnd := m.random(3); changing.Err() == nil; {
			m.change(rnd)
		}
	})
	repeat(4, 5*time.Second, m.backUp)
	repeat(5, 8*time.Second, m.prune)
	repeat(6, 4*time.Second, m.restoreAnything)
	operators.Wait()
	for rnd := m.random(8); len(m.keptRuns()) < 4 && !m.T.Failed(); { // the last prune may have left a single run
		m.backUp(rnd)
	}
	time.Sleep(time.Second) // so that a state follows the last run
	stopChanging()
	changes.Wait()

	m.target.beforeWrite = nil
	runs, rnd, whole := m.keptRuns(), m.random(7), 0
	for _, run := range runs {
		for _, chain := range modelChains {
			m.restoreRun(run, chain, true)
			for _, at := range []time.Time{run.Time.Add(durationUpTo(rnd, run.Ended.Sub(run.Time))), run.Time.Add(-durationUpTo(rnd, 3*time.Second))} {
				if m.restoreUntil(at, chain) {
					whole++
				}
			}
		}
	}
	m.T.Logf("%d runs are kept, and %d of %d restores up to a time were whole", len(runs), whole, 2*len(runs)*len(modelChains))
	if whole == 0 {
		m.T.Error("no restore up to a time was compared")
	}
}

func (m *backupModel) create(name string) {
	id := m.CreateTopic(name, modelConfigs[name], slices.Repeat([][]int32{{1}}, modelPartitions)...)
	admin.AwaitTopic(m.Ctx, m.Client, name)
	m.topics[name] = [modelPartitions]modelLog{{topic: id}, {topic: id}}
}

// remember stores the present state. It lasts for more than a millisecond.
func (m *backupModel) remember() {
	starts, err := m.Admin.ListStartOffsets(m.Ctx, "expiring")
	m.Must(cmp.Or(err, starts.Error()))
	for p := range int32(modelPartitions) {
		m.edit("expiring", p, func(l *modelLog) { l.start = starts["expiring"][p].Offset })
	}
	m.mu.Lock()
	m.states = append(m.states, modelState{time.Now(), maps.Clone(m.topics)})
	m.mu.Unlock()
	time.Sleep(70 * time.Millisecond)
}

func (m *backupModel) edit(name string, p int32, change func(*modelLog)) {
	logs := m.topics[name]
	change(&logs[p])
	m.topics[name] = logs
}

func (m *backupModel) change(rnd *rand.Rand) {
	p, chain := rnd.Int32N(modelPartitions), modelChains[rnd.IntN(len(modelChains))]
	name, log := chain[0], m.topics[chain[0]][p]
	upToEnd := func(from int64) int64 { return from + rnd.Int64N(log.end()-from+1) }
	switch n := rnd.IntN(100); {
	case n < 55:
		m.produce(name, p, m.newRecords(rnd, name == "table"))
	case len(chain) > 1:
		i := rnd.IntN(len(chain) - 1)
		m.process(chain[i], chain[i+1], p, chain[i] != "input" && n%3 == 0)
	case n < 85:
		m.commitAt(name, p, upToEnd(log.committed))
	case name == "table":
		m.produce(name, p, m.newRecords(rnd, true))
	case n < 97:
		m.deleteUpTo(name, p, upToEnd(log.start))
	default:
		_, err := m.Admin.DeleteTopic(m.Ctx, name)
		m.Must(err)
		m.Client.PurgeTopicsFromClient(name)
		m.create(name)
		m.remember()
	}
}

func (m *backupModel) newRecords(rnd *rand.Rand, hasTombstones bool) (records []*kgo.Record) {
	for range 1 + rnd.IntN(3) {
		m.values++
		r := &kgo.Record{Key: fmt.Append(nil, rnd.IntN(20)), Value: fmt.Append(nil, m.values)}
		if hasTombstones && rnd.IntN(3) == 0 {
			r.Value = nil
		}
		records = append(records, r)
	}
	return records
}

func (m *backupModel) produce(name string, p int32, records []*kgo.Record) {
	var sent []*kgo.Record
	for _, r := range records {
		sent = append(sent, &kgo.Record{Topic: name, Partition: p, Key: r.Key, Value: r.Value})
	}
	m.Must(m.Client.ProduceSync(m.Ctx, sent...).FirstErr())
	m.edit(name, p, func(l *modelLog) { l.records = append(l.records, sent...) })
	m.remember()
}

func (m *backupModel) commitAt(name string, p int32, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(name, p, offset, -1)
	m.Must(m.Admin.CommitAllOffsets(m.Ctx, modelGroup, offsets))
	m.edit(name, p, func(l *modelLog) { l.committed = offset })
	m.remember()
}

func (m *backupModel) deleteUpTo(name string, p int32, offset int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(name, p, offset, -1)
	resp, err := m.Admin.DeleteRecords(m.Ctx, offsets)
	m.Must(cmp.Or(err, resp.Error()))
	m.edit(name, p, func(l *modelLog) { l.start = offset })
	m.remember()
}

// process acts as Kafka Streams does: it writes the results, commits, and then purges.
func (m *backupModel) process(from, to string, p int32, purges bool) {
	log := m.topics[from][p]
	m.produce(to, p, log.records[log.committed:])
	m.commitAt(from, p, log.end())
	if purges {
		m.deleteUpTo(from, p, log.end())
	}
}

func (m *backupModel) backUp(rnd *rand.Rand) {
	limit := time.Minute
	if m.seed%3 == 0 && rnd.IntN(3) == 0 { // not in all seeds, because the lease then keeps runs from being pruned
		limit = durationUpTo(rnd, 2*time.Second)
	}
	ctx, cancel := context.WithTimeout(m.Ctx, limit)
	defer cancel()
	out, err := m.try(ctx, "backup --execute --no-secrets")
	if err != nil && ctx.Err() == nil && !strings.Contains(err.Error(), "the backup is missing") || strings.Contains(out, "damaged") ||
		strings.Contains(out, "no longer has the records") {
		m.T.Errorf("backup: %s", out)
	}
}

func (m *backupModel) prune(rnd *rand.Rand) {
	for _, name := range slices.Concat(m.files("progress/*"), m.files("restoring-*")) { // files have the times of the real clock
		if info, err := os.Stat(name); err == nil && info.ModTime().After(time.Now()) {
			_ = os.Chtimes(name, time.Now(), time.Now()) // a restore may have removed it
		}
	}
	out, err := m.try(m.Ctx, fmt.Sprintf("backup prune --execute --keep %ds", 5+rnd.IntN(60)))
	if err != nil && !errors.Is(err, saved.ErrNoRuns) {
		m.T.Errorf("prune: %s", out)
	}
}

func (m *backupModel) keptRuns() (runs []*saved.Run) {
	names, err := m.store.Runs(m.Ctx)
	m.Must(err)
	for _, name := range names {
		if run, err := m.store.Run(m.Ctx, name); !saved.IsDamage(err) {
			m.Must(err)
			runs = append(runs, run)
		}
	}
	return runs
}

// restoreAnything prefers the oldest run, which the next prune may want to remove.
func (m *backupModel) restoreAnything(rnd *rand.Rand) {
	runs, chain := m.keptRuns(), modelChains[rnd.IntN(len(modelChains))]
	if len(runs) == 0 {
		return
	}
	run := runs[min(rnd.IntN(2*len(runs)), len(runs)-1)]
	if rnd.IntN(2) == 0 {
		m.restoreRun(run, chain, false)
	} else {
		m.restoreUntil(run.Time.Add(durationUpTo(rnd, 5*time.Second)), chain)
	}
}

// around returns the last state before a time, and the first one after it.
func (m *backupModel) around(at time.Time) (before, after modelState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i, _ := slices.BinarySearchFunc(m.states, at, func(s modelState, at time.Time) int { return s.time.Compare(at) })
	return m.states[max(i-1, 0)], m.states[min(i+1, len(m.states)-1)]
}

// restoredLog is a partition of the target.
type restoredLog struct {
	start, end, position int64
	records              []*kgo.Record
}

type restoredChain map[string][modelPartitions]restoredLog

// restore returns the topics if the command has exited with 0. It leaves the target empty.
func (m *backupModel) restore(chain []string, flag string) (got restoredChain, output string) {
	c := m.target
	output, err := c.try(c.Ctx, fmt.Sprintf("restore %s %s --execute --config cleanup.policy=delete --config retention.ms=-1", strings.Join(chain, " "), flag))
	defer func() {
		_, err := c.Admin.DeleteTopics(c.Ctx, chain...)
		c.Must(err)
		time.Sleep(10 * time.Millisecond)
	}()
	if err != nil {
		return nil, output
	}
	offsets, err := c.Admin.FetchOffsets(c.Ctx, modelGroup)
	c.Must(err)
	got = restoredChain{}
	for _, name := range chain {
		var logs [modelPartitions]restoredLog
		for p := range int32(modelPartitions) {
			l := &logs[p]
			l.start, l.end, l.records = c.read(name, p)
			l.position = max(offsets[name][p].At, l.start)
		}
		got[name] = logs
	}
	return got, output
}

func (m *backupModel) restoreRun(run *saved.Run, chain []string, isKept bool) {
	got, output := m.restore(chain, "--run "+run.Name)
	first, _ := m.around(run.Time)
	_, last := m.around(run.Ended)
	var errs []error
	for _, name := range chain {
		t := run.Topic(name)
		if t == nil {
			if first.topics[name][0].topic == last.topics[name][0].topic {
				m.T.Errorf("run %s lacks %s", run.Name, name)
			}
			return
		}
		if got == nil {
			continue
		}
		for p, l := range got[name] {
			from, to := first.topics[name][p], m.lastOf(t.ID, name, p, last.time)
			if from.topic != t.ID {
				from = modelLog{}
			}
			if l.start < from.start || l.start > to.start || l.end < from.end() {
				errs = append(errs, fmt.Errorf("%s-%d has %d-%d, but had %d-%d before the run, and %d-%d after it",
					name, p, l.start, l.end, from.start, from.end(), to.start, to.end()))
			}
			errs = append(errs, l.compare(name, p, to, l.end))
		}
	}
	wasPruned := !isKept && (strings.Contains(output, "it has no run") || strings.Contains(output, "has just been pruned"))
	if got == nil && len(run.Gaps()) == 0 && !wasPruned {
		errs = append(errs, errors.New("it has failed"))
	}
	if err := errors.Join(append(errs, got.checkResults(chain, last))...); err != nil {
		m.T.Errorf("restore of run %s: %v\n%s", run.Name, err, output)
	}
}

// lastOf returns the last state up to a time in which a name meant a topic.
func (m *backupModel) lastOf(id saved.ID, name string, p int, until time.Time) (found modelLog) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.states {
		if l := s.topics[name][p]; l.topic == id && !s.time.After(until) {
			found = l
		}
	}
	return found
}

// restoreUntil reports whether the command has exited with 0.
func (m *backupModel) restoreUntil(near time.Time, chain []string) bool {
	state, _ := m.around(near)
	at := state.time.Add(2 * time.Millisecond)
	until := "--until " + at.UTC().Format(time.RFC3339Nano)
	got, output := m.restore(chain, until)
	if _, answer, isAsked := strings.Cut(output, "for the later ones add"); isAsked {
		got, output = m.restore(chain, until+answer)
	}
	if got == nil {
		return false
	}
	runs := m.keptRuns()
	hasEarlierRun := slices.ContainsFunc(runs, func(r *saved.Run) bool { return r.Ended.Before(at) })
	var errs []error
	for _, name := range chain {
		for p, l := range got[name] {
			want, start := state.topics[name][p], int64(-1)
			for _, r := range runs {
				if t := r.Topic(name); t != nil && t.ID == want.topic {
					start = t.Partitions[p].Start // in the oldest run
				}
			}
			switch {
			case start < 0 && len(l.records) == 0: // no run knows that the topic has existed
				continue
			case strings.HasSuffix(name, "-repartition"): // the application fills it again
				errs = append(errs, l.compare(name, p, want, min(l.end, want.end())))
				continue
			case hasEarlierRun || start < want.start:
				start = want.start
			}
			if l.start > start || l.end < want.end() {
				errs = append(errs, fmt.Errorf("%s-%d has %d-%d instead of %d-%d", name, p, l.start, l.end, start, want.end()))
			}
			errs = append(errs, l.compare(name, p, want, want.end()))
		}
	}
	if hasEarlierRun || chain[0] == "input" { // nothing shows when jobs were purged before the first run
		errs = append(errs, got.checkResults(chain, state))
	}
	if err := errors.Join(errs...); err != nil {
		m.T.Errorf("restore until %s: %v\n%s", at.UTC().Format(time.RFC3339Nano), err, output)
	}
	return true
}

// compare checks a partition against the model's records up to an offset, and against its group.
func (l restoredLog) compare(name string, p int, want modelLog, end int64) error {
	if end > want.end() || l.position > l.end || l.position > max(want.committed, l.start) {
		return fmt.Errorf("%s-%d ends at %d with its group at %d, and the model at %d with its group at %d",
			name, p, l.end, l.position, want.end(), want.committed)
	}
	for _, r := range l.records {
		if r.Offset >= end || string(r.Key) != string(want.records[r.Offset].Key) || string(r.Value) != string(want.records[r.Offset].Value) {
			return fmt.Errorf("%s-%d has a wrong record at offset %d; the model ends at %d", name, p, r.Offset, end)
		}
	}
	if name != "table" {
		if count := int64(len(l.records)); count != max(end-l.start, 0) {
			return fmt.Errorf("%s-%d has %d records in %d-%d", name, p, count, l.start, end)
		}
	} else if got, table := tableOf(l.records), tableOf(want.records[:end]); !maps.Equal(got, table) {
		return fmt.Errorf("%s-%d is %v instead of %v", name, p, got, table)
	}
	return nil
}

func tableOf(records []*kgo.Record) map[string]string {
	table := map[string]string{}
	for _, r := range records {
		table[string(r.Key)] = string(r.Value)
	}
	maps.DeleteFunc(table, func(_, value string) bool { return value == "" })
	return table
}

// checkResults checks that each record which the application does not read again has its result, or is on its way.
func (got restoredChain) checkResults(chain []string, state modelState) error {
	for p := 0; p < modelPartitions && len(chain) > 1 && got != nil; p++ {
		coming := map[string]bool{}
		for _, name := range chain[1:] {
			for _, r := range got[name][p].records {
				coming[string(r.Value)] = coming[string(r.Value)] || r.Offset >= got[name][p].position
			}
		}
		for _, r := range state.topics[chain[0]][p].records {
			if r.Offset < got[chain[0]][p].position && !coming[string(r.Value)] {
				return fmt.Errorf("the result of offset %d of %s-%d is lost", r.Offset, chain[0], p)
			}
		}
	}
	return nil
}
