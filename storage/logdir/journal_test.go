package logdir

import (
	"math/rand/v2"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Any name that ends with a dash and a number may be needed for a partition.
func TestNoPrivateFileHasTheNameOfAPartition(t *testing.T) {
	for _, name := range privatefile.Names[privatefile.LogDirectory] {
		if tp, _, ok := retired.ParseName(name); ok {
			t.Errorf("%s is the folder of %v", name, tp)
		}
	}
}

// startSynced opens a node whose logs have the default durability.
func startSynced(t *testing.T, fsys vfs.FS) *node {
	n := newNode(t, fsys, "/d")
	n.cfg.Sync, n.s.o.Env.Random = true, rand.Int64N
	return n
}

// appendJournaled appends two records, of which only the journal makes the second one durable.
func (n *node) appendJournaled(l *partlog.Log) {
	for range 2 {
		n.must(n.append(l))
		n.must(makeDurable(n.dir("/d"), l))
	}
	if !l.IsJournaled() {
		n.t.Fatal("the journal was not used")
	}
}

// Where files can only be synced one by one, a log needs no further sync after the replay.
func TestReplayedLogIsDurable(t *testing.T) {
	mem := vfs.NewMem().WithRules(vfs.APFS)
	n := startSynced(t, mem)
	n.appendJournaled(n.log(tp0, id1))
	n.s.CloseUnclean()
	l := startSynced(t, mem.CrashClone(0, rand.New(rand.NewPCG(0, 0)))).log(tp0, id1)
	if durable, due := l.SyncDue(); durable != 2 || due {
		t.Errorf("durable before offset %d, and a sync is due: %v", durable, due)
	}
}

// An undelete after a power cut needs the records in the renamed folder, to which the journal does not apply.
func TestLeavingLogIsSynced(t *testing.T) {
	mem := vfs.NewMem()
	n := startSynced(t, mem)
	l := n.log(tp0, id1)
	n.appendJournaled(l)
	size := l.Size()
	n.deleteAndKeep(tp0, id1, 0)
	info, err := mem.CrashClone(0, rand.New(rand.NewPCG(0, 0))).Stat(l.Dir() + "/00000000000000000000.log")
	if err != nil || info.Size != size {
		t.Errorf("%d of %d bytes are left: %v", info.Size, size, err)
	}
}

// A sync of the file system also writes the dirty pages of other programs, which can take minutes.
func TestDeletionSyncsOnlyItsOwnLogs(t *testing.T) {
	mem := vfs.NewMem()
	bulk := &beforeBulkSync{FS: mem, call: func() {}}
	n := startSynced(t, bulk)
	n.s.Retired.Waiting.SetStatusSource(func(ids.TopicIDPartition) retired.Status {
		return retired.Status{State: retired.CanReturn, Before: 5}
	})
	n.s.Retired.Waiting.Review()
	var logs []*partlog.Log
	for p := range int32(minTogether) {
		l := n.log(ids.TopicPartition{Topic: tp0.Topic, Partition: p}, id1)
		n.appendJournaled(l)
		logs = append(logs, l)
	}
	size := logs[0].Size()
	bulk.call = func() { t.Error("the whole file system was synced") }
	for _, l := range logs {
		n.s.RemovePartition(l.TP(), retired.Evidence{Why: deletion.TopicDeleted, Topic: id1, Before: retired.AnyEpoch})
	}
	n.must(n.s.Retired.Finish())
	crashed := mem.CrashClone(0, rand.New(rand.NewPCG(0, 0)))
	for _, l := range logs {
		if info, err := crashed.Stat(l.Dir() + "/00000000000000000000.log"); err != nil || info.Size != size {
			t.Errorf("%v: %d of %d bytes are left: %v", l.TP(), info.Size, size, err)
		}
	}
}

func TestCleanStopRemovesTheJournal(t *testing.T) {
	mem := vfs.NewMem()
	n := startSynced(t, mem)
	n.appendJournaled(n.log(tp0, id1))
	n.must(n.s.Close(1, n.hw))
	if _, err := mem.Stat("/d/" + privatefile.JournalA); err == nil {
		t.Error("the journal is still there")
	}
}
