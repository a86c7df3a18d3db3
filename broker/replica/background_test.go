package replica

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// keyed returns a batch with one record.
func keyed(key, value string) []byte {
	b := batch.NewBuilder(batch.Options{})
	b.Append(1_700_000_000_000, []byte(key), []byte(value), nil)
	v, err := b.Bytes()
	if err != nil {
		panic(err)
	}
	return v
}

func compactedConfig(name string) []records.Record {
	var out []records.Record
	for k, v := range map[string]string{"cleanup.policy": "compact", "internal.segment.bytes": "1500", "min.cleanable.dirty.ratio": "0.01"} {
		out = append(out, &records.ConfigRecord{ResourceType: image.TopicResource, ResourceName: name, Name: k, Value: &v})
	}
	return out
}

// The manager compacts logs in the background. If one log is damaged, the other logs are still
// compacted. Close stops the cleaner.
func TestManagerRunsTheCleaner(t *testing.T) {
	w := newWorld(t)
	values, err := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker", "gregor.fsync.enable": "false", "controller.listener.names": "C", "log.cleaner.backoff.ms": "1"})
	if err != nil {
		t.Fatal(err)
	}
	w.m.SetBroker(values)
	for _, name := range []string{"bad", "good"} {
		w.create(name, 1, 1, 1)
		w.apply(compactedConfig(name)...)
		for i := range 60 {
			w.m.Append(tp(name, 0), keyed(fmt.Sprint(i%3), string(make([]byte, 100))), all, func(r AppendResult) {
				if r.Err != nil {
					t.Fatal(r.Err)
				}
			})
		}
	}
	f, err := w.fs.OpenFile("/data/bad-0/00000000000000000000.log", 2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, 100); err != nil {
		t.Fatal(err)
	}
	told := make(chan ids.TopicPartition, 10)
	w.m.log = tellPartitions(told)
	w.m.Start()
	log, dir, _ := w.logs.Partition(tp("good", 0))
	for dir.CleanerOffset(tp("good", 0)) == 0 {
		runtime.Gosched()
	}
	if got := <-told; got != tp("bad", 0) {
		t.Errorf("set aside %v", got)
	}
	w.m.Close()
	if log.Size() > 3500 || log.EndOffset() != 60 || log.StartOffset() != 0 {
		t.Errorf("%d bytes, offsets %d to %d", log.Size(), log.StartOffset(), log.EndOffset())
	}
	if len(told) != 0 {
		t.Error("one bad log is reported more than once")
	}
}

// A changed setting applies from the next cleaning on, also if the cleaner does not pause before it.
func TestCleanerSettingsChangeBetweenCleanings(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"a", "b"} {
		w.create(name, 1, 1, 1)
		w.apply(compactedConfig(name)...)
		for range 60 {
			w.m.Append(tp(name, 0), keyed("k", string(make([]byte, 100))), all, func(AppendResult) {})
		}
	}
	var limits []int // the limit of keys during each batch
	c := w.m.newCleaner()
	c.Stopped = func() bool {
		if limits = append(limits, c.Limits.MaxKeys); len(limits) == 1 {
			w.m.SetBroker(w.m.broker.Load().Overlay(map[string]string{"log.cleaner.dedupe.buffer.size": "2400", "log.cleaner.io.buffer.load.factor": "0.5"}))
		}
		return false
	}
	c.Start()
	for _, name := range []string{"a", "b"} {
		_, dir, _ := w.logs.Partition(tp(name, 0))
		for dir.CleanerOffset(tp(name, 0)) == 0 {
			runtime.Gosched()
		}
	}
	w.m.Close()
	if limits[0] != 5033164 || limits[len(limits)-1] != 50 {
		t.Errorf("limits of keys: %v", limits)
	}
}

// After a restart, an unused log is opened only when retention or the cleaner has work to do in it. A
// change of its configuration can also cause such work.
func TestRetentionOpensLogs(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 4, 1)
	w.alter("t", "internal.segment.bytes", "100")
	for range 5 {
		for i := range int32(4) {
			w.mustAppend(tp("t", i), 1)
		}
	}
	deleted, err := w.m.Get(tp("t", 3))
	if err == nil {
		_, err = deleted.DeleteRecords(3, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := w.logs.Close(9, w.m.Committed); err != nil {
		t.Fatal(err)
	}
	w.reopen("t", 4)
	w.m.MarkStrays()
	rest := w.m.unopenedLogs()
	if len(rest) != 4 || rest[0].p.TP() != tp("t", 0) {
		t.Fatal(rest)
	}
	step := func(what string, want ...int32) {
		t.Helper()
		w.m.openNextLogs(rest)
		var got []int32
		for _, r := range rest {
			if r.p != nil {
				got = append(got, r.p.TP().Partition)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %v are not open", what, got)
		}
	}
	step("records before the log start offset", 0, 1, 2)
	step("nothing to do", 0, 1, 2)
	w.alter("t", "retention.bytes", "100000")
	step("smaller than retention.bytes", 0, 1, 2)
	if _, err := rest[1].p.opened(); err != nil {
		t.Fatal(err)
	}
	step("opened by a request", 0, 2)
	w.alter("t", "retention.bytes", "100")
	w.m.openNextLogs(rest[:1])
	step("larger than retention.bytes")
	later := int64(1_700_000_000_000 + 30*24*3600*1000)
	w.logs.Tick(later, w.m.Committed)
	w.logs.Each(func(tp ids.TopicPartition, l *partlog.Log, _ *logdir.Dir) {
		if l.StartOffset() != 5 || l.EndOffset() != 5 {
			t.Errorf("%v still has %d to %d", tp, l.StartOffset(), l.EndOffset())
		}
	})
}

// An unused log is opened when its oldest segment has expired. openUnopenedLogs returns
// when all logs were opened.
func TestExpiredLogsAreOpened(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1)
	w.mustAppend(tp("t", 0), 1)
	if err := w.logs.Close(9, w.m.Committed); err != nil {
		t.Fatal(err)
	}
	w.reopen("t", 1)
	w.m.MarkStrays()
	rest := w.m.unopenedLogs()
	if w.m.openNextLogs(rest); rest[0].p == nil {
		t.Fatal("opened before it has expired")
	}
	w.late.Store(30 * 24 * 3600 * 1000)
	w.m.openUnopenedLogs() // returns when all logs are open
	if got := w.logs.Unopened(); len(got) != 0 {
		t.Fatalf("%v are not open", got)
	}
}

// After a power cut, a record that was truncated may be there again. If no flush came after the truncation, the
// old high watermark does not prove to a follower that the record is committed. A leader uses the old high
// watermark, also if its ISR is smaller than min.insync.replicas.
func TestHighWatermarkAfterAPowerCut(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1, 1)
	w.mustAppend(tp("t", 0), 1)
	if err := w.logs.SaveCheckpoints(w.m.Committed); err != nil {
		t.Fatal(err)
	}
	w.fs = w.fs.(*vfs.Mem).CrashClone(1, rand.New(rand.NewPCG(1, 1)))
	w.open()
	if got := w.logs.HighWatermark(tp("t", 0)); got != 1 {
		t.Fatalf("the saved high watermark is %d", got)
	}
	w.img = image.Empty()
	w.create("t", 1, 1, 2, 1)
	p, err := w.m.Get(tp("t", 0))
	if err != nil {
		t.Fatal(err)
	}
	if log, err := p.opened(); err != nil || log.EndOffset() != 1 || p.HighWatermark() != 0 {
		t.Errorf("the high watermark is %d: %v", p.HighWatermark(), err)
	}
	w.alter("t", "min.insync.replicas", "2")
	w.lead("t", 1, 1, 1)
	if p.HighWatermark() != 1 {
		t.Errorf("the high watermark of the leader is %d", p.HighWatermark())
	}
}

// reopen restarts the broker with the same metadata.
func (w *world) reopen(name string, parts int) {
	w.t.Helper()
	w.open()
	w.img = image.Empty()
	recs := []records.Record{&records.TopicRecord{Name: name, TopicID: idOf(name, 1)}}
	for i := range parts {
		recs = append(recs, &records.PartitionRecord{PartitionID: int32(i), TopicID: idOf(name, 1), Replicas: []ids.NodeID{1}, ISR: []ids.NodeID{1},
			Leader: 1, Directories: []ids.DirectoryID{homeDir}})
	}
	w.apply(recs...)
}

// tellPartitions returns a logger that sends the partition of every error to a channel.
func tellPartitions(to chan<- ids.TopicPartition) *zap.Logger {
	return zap.New(partitionSink{zapcore.NewNopCore(), to})
}

type partitionSink struct {
	zapcore.Core
	to chan<- ids.TopicPartition
}

func (s partitionSink) Enabled(l zapcore.Level) bool { return l >= zapcore.ErrorLevel }

func (s partitionSink) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if s.Enabled(e.Level) {
		return ce.AddCore(e, s)
	}
	return ce
}

func (s partitionSink) Write(_ zapcore.Entry, fields []zapcore.Field) error {
	for _, f := range fields {
		if tp, ok := f.Interface.(ids.TopicPartition); ok {
			s.to <- tp
		}
	}
	return nil
}

// The scrubber reads the sealed segments of every partition. Damage in one log is reported
// and does not affect the others.
func TestScrubAll(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"a", "b"} {
		w.create(name, 1, 1, 1)
		w.apply(compactedConfig(name)...)
		for i := range 40 {
			w.m.Append(tp(name, 0), keyed(fmt.Sprint(i), string(make([]byte, 100))), all, func(AppendResult) {})
		}
	}
	f, err := w.fs.OpenFile("/data/b-0/00000000000000000000.log", 2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff}, 100); err != nil {
		t.Fatal(err)
	}
	w.m.newScrubber().ScrubAll(func(time.Duration) bool { return true })
	for name, want := range map[string]int{"a": 0, "b": 1} {
		if log, _, _ := w.logs.Partition(tp(name, 0)); log.Defects().Count(defects.Damage) != want || log.Err() != nil {
			t.Errorf("%s: %d damaged places, %v", name, log.Defects().Count(defects.Damage), log.Err())
		}
	}
	if _, err := w.m.Read(tp("b", 0), ReadOptions{MaxBytes: 1000, MinOneBatch: true, CurrentEpoch: ids.NoEpoch, LastFetchedEpoch: ids.NoEpoch}); !errors.Is(err, partlog.ErrCorrupt) {
		t.Errorf("read: %v", err)
	}
}
