package logdir

import (
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const manyLogs = 2 * minTogether

func (n *node) appendToMany() {
	n.t.Helper()
	for i := range manyLogs {
		n.must(n.append(n.log(numbered(i), id1)))
	}
}

// powerCut starts a node on the disk that a power cut leaves, and checks the ends of its logs.
func powerCut(t *testing.T, mem *vfs.Mem, seed uint64, least, most ids.Offset) *node {
	t.Helper()
	n := newNode(t, mem.CrashClone(float64(seed%3)/3, rand.New(rand.NewPCG(seed, 1))), "/d")
	n.s.o.Env.Warn = func(tp ids.TopicPartition, msg string, err error) {
		if least == most {
			t.Errorf("seed %d: %v: %s: %v", seed, tp, msg, err)
		}
	}
	for i := range manyLogs {
		l := n.log(numbered(i), id1)
		if at := l.EndOffsetAndEpoch(); at.Offset < least || at.Offset > most || at.Offset > 0 && at.Epoch != 1 {
			t.Fatalf("seed %d: partition %d ends at %+v, want %d to %d", seed, i, at, least, most)
		}
	}
	return n
}

// The number of syncs does not depend on the number of logs, and everything is durable.
func TestManyLogsAreSavedTogether(t *testing.T) {
	mem := vfs.NewMem().WithRules(vfs.Ext4)
	disk := &countingSyncs{FS: mem}
	n := newNode(t, disk, "/d")
	fewSyncs := func(what string, f func()) {
		t.Helper()
		before := disk.syncs.Load()
		if f(); disk.syncs.Load()-before > 20 {
			t.Errorf("%s: %d syncs for %d logs", what, disk.syncs.Load()-before, manyLogs)
		}
	}
	fewSyncs("idle logs", func() {
		n.appendToMany()
		n.s.Tick(n.now, n.hw)
		n.now += closeIdleAfterMs
		n.s.Tick(n.now, n.hw)
		n.must(n.s.SaveCheckpoints(n.hw))
	})
	if len(n.s.inUse.list()) > 0 {
		t.Error("idle logs are still in use")
	}
	powerCut(t, mem, 0, 1, 1)
	fewSyncs("clean stop", func() {
		n.appendToMany()
		n.must(n.s.Close(1, n.hw))
	})
	if !powerCut(t, mem, 0, 2, 2).s.CleanShutdown() {
		t.Error("the stop was not clean")
	}
	n.s = n.open("/d")
	n.now++
	n.appendToMany()
	n.s.CloseUnclean()
	fewSyncs("start after a kill, and stop", func() {
		n.s = n.open("/d")
		n.must(n.s.Close(1, n.hw))
	})
	powerCut(t, mem, 0, 3, 3)
}

// beforeBulkSync is a file system that calls a function before each sync of all files.
type beforeBulkSync struct {
	vfs.FS
	vfs.Volume
	call func()
}

func (b *beforeBulkSync) OpenVolume(dir string) (_ vfs.Volume, err error) {
	b.Volume, err = b.FS.OpenVolume(dir)
	return b, err
}

func (b *beforeBulkSync) Sync() error {
	b.call()
	return b.Volume.Sync()
}

func TestPowerCutWhileLogsAreSaved(t *testing.T) {
	mem, least := vfs.NewMem().WithRules(vfs.Ext4), ids.Offset(0)
	n := newNode(t, &beforeBulkSync{FS: mem, call: func() {
		for seed := range uint64(6) {
			if powerCut(t, mem, seed, least, 1).s.CleanShutdown() {
				t.Error("the stop counts as clean")
			}
		}
		least = 1
	}}, "/d")
	n.appendToMany()
	if n.must(n.s.Close(1, n.hw)); least == 0 {
		t.Error("the logs were not saved together")
	}
}

// A record that is appended between the two syncs is not durable, and its log stays in use.
func TestAppendWhileIdleLogsAreSaved(t *testing.T) {
	var n *node
	n = newNode(t, &beforeBulkSync{FS: vfs.NewMem().WithRules(vfs.Ext4), call: func() { n.must(n.append(n.log(numbered(0), id1))) }}, "/d")
	n.appendToMany()
	n.s.Tick(n.now, n.hw)
	n.s.Tick(n.now+closeIdleAfterMs, n.hw)
	if l := n.log(numbered(0), id1); l.EndOffset() != 3 || l.RecoveryPoint() != 1 || !l.Unsaved() || len(n.s.inUse.list()) != 1 {
		t.Errorf("end %d, recovery point %d, %d logs in use", l.EndOffset(), l.RecoveryPoint(), len(n.s.inUse.list()))
	}
}

func TestFailedSyncOfAllFiles(t *testing.T) {
	for skip := range 2 {
		faulty := vfs.NewFaulty(vfs.NewMem().WithRules(vfs.Ext4))
		n := newNode(t, faulty, "/d")
		n.appendToMany()
		faulty.Set(vfs.Fault{Op: vfs.OpSync, Skip: skip, Times: 1, Err: syscall.EIO})
		if err := n.s.Close(1, n.hw); err == nil || n.open("/d").CleanShutdown() {
			t.Errorf("sync %d has failed, and the stop is clean: %v", skip+1, err)
		}
	}
}
