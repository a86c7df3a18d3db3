package replica

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// syncedTopic returns a broker with the topic t, which has the default durability. Each partition has one record.
func syncedTopic(t *testing.T, partitions int, isr ...ids.NodeID) (*world, *syncGate) {
	w := newWorld(t)
	g := w.gate("/data/")
	w.open()
	t.Cleanup(w.m.workers.Stop)
	w.create("t", 1, partitions, isr...)
	w.alter("t", "gregor.fsync.enable", "true")
	for i := range partitions {
		new(answers).send(w, int32(i), 1)
	}
	g.syncs.Store(0)
	g.held.Store(true)
	return w, g
}

func TestPartitionsShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 200
		w, g := syncedTopic(t, partitions, 1)
		var got answers
		for i := range partitions {
			got.send(w, int32(i), -1)
		}
		for _, want := range []int32{0, 1} { // the first record has begun a commit
			if got.ok.Load() != want {
				t.Fatalf("%d answers, want %d", got.ok.Load(), want)
			}
			g.end(nil)
		}
		if got.ok.Load() != partitions || g.syncs.Load() != 2 {
			t.Errorf("%d answers after %d syncs", got.ok.Load(), g.syncs.Load())
		}
	})
}

func TestTheOnlyReplicaAcknowledgesWhatConsumersCanRead(t *testing.T) {
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			w, g := syncedTopic(t, 1, 1)
			var waiting, others answers
			waiting.send(w, 0, -1)
			waiting.send(w, 0, 1)
			others.send(w, 0, 0)
			if hw, _ := w.m.Committed(tp("t", 0)); hw != 1 || waiting.ok.Load() != 0 || others.ok.Load() != 1 {
				t.Fatalf("high watermark %d, %d and %d answers", hw, waiting.ok.Load(), others.ok.Load())
			}
			g.held.Store(false)
			g.end(result)
			hw, _ := w.m.Committed(tp("t", 0))
			if result == nil && (hw != 4 || waiting.ok.Load() != 2) {
				t.Errorf("high watermark %d, %d answers", hw, waiting.ok.Load())
			}
			if result != nil && (hw != 1 || waiting.failed.Load() != 2 || len(w.logs.OfflineDirs()) != 1) {
				t.Errorf("after a failed sync: high watermark %d, %d errors, offline %v", hw, waiting.failed.Load(), w.logs.OfflineDirs())
			}
		})
	}
}

// The follower's sync runs beside the leader's, so a write waits for one sync in sequence.
func TestFollowersCopyDuringTheLeadersSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := syncedTopic(t, 1, 1, 2)
		w.fetchAs2(1)
		var got answers
		got.send(w, 0, -1)
		if w.fetchAs2(w.fetchAs2(1)) != 2 || got.ok.Load() != 0 {
			t.Fatalf("%d answers before the leader's sync", got.ok.Load())
		}
		if g.end(nil); got.ok.Load() != 1 {
			t.Error("no answer after the sync")
		}
	})
}

func TestFirstRecordsOfAWideTopicShareASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 500
		w := newWorld(t)
		g := w.gate("/data/")
		w.open()
		t.Cleanup(w.m.workers.Stop)
		w.create("t", 1, partitions, 1)
		w.alter("t", "gregor.fsync.enable", "true")
		g.syncs.Store(0)
		g.held.Store(true)
		var got answers
		for i := range partitions {
			got.send(w, int32(i), -1)
		}
		const alone = 2 * disks.MaxParallelFlushes // those that run, and those that wait
		if got.ok.Load() != partitions-alone || g.syncs.Load() > 4*alone {
			t.Errorf("%d answers after %d syncs of files", got.ok.Load(), g.syncs.Load())
		}
		g.held.Store(false)
		for range disks.MaxParallelFlushes {
			g.end(nil)
		}
		disk := g.FS.(*vfs.Mem).CrashClone(0, rand.New(rand.NewPCG(0, 0)))
		for i := range partitions {
			if info, err := disk.Stat(fmt.Sprintf("/data/t-%d/00000000000000000000.log", i)); err != nil || info.Size == 0 {
				t.Fatalf("after a power cut, partition %d has %d bytes: %v", i, info.Size, err)
			}
		}
	})
}

func TestAcksOneWaitsForTheDiskOnlyWithoutAFollowerInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, g := syncedTopic(t, 1, 1, 2)
		var got answers
		got.send(w, 0, 1)
		got.want(t, "with a follower in sync", 1, 0)
		w.lead("t", 1, 1, 1)
		got.send(w, 0, 1)
		got.want(t, "before the sync of the only replica in sync", 1, 0)
		g.held.Store(false)
		g.end(nil)
		got.want(t, "after the sync", 2, 0)
	})
}

func TestWaitingWriteSucceedsIfTheLeaderStopsWithoutASuccessor(t *testing.T) {
	for successor, succeeded := range map[ids.NodeID]int32{ids.NoNode: 1, 2: 0} {
		synctest.Test(t, func(t *testing.T) {
			w, g := syncedTopic(t, 1, 1, 2)
			w.lead("t", 1, 1, 1)
			var got answers
			got.send(w, 0, 1)
			got.want(t, "during the sync", 0, 0)
			w.lead("t", 1, successor, max(successor, 1))
			got.want(t, "after the leadership", succeeded, 1-succeeded)
			g.held.Store(false)
			g.end(nil)
		})
	}
}
