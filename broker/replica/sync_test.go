package replica

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/gregorbroker/gregor/protocol/ids"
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
		if got.ok.Load() != partitions || g.syncs.Load() != 3 { // one is for the name of the journal's file
			t.Errorf("%d answers after %d syncs", got.ok.Load(), g.syncs.Load())
		}
	})
}

func TestOnlyAcksAllAndConsumersWaitForTheDisk(t *testing.T) {
	for _, result := range []error{nil, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			w, g := syncedTopic(t, 1, 1)
			var waiting, others answers
			waiting.send(w, 0, -1)
			others.send(w, 0, 1)
			others.send(w, 0, 0)
			if hw, _ := w.m.Committed(tp("t", 0)); hw != 1 || waiting.ok.Load() != 0 || others.ok.Load() != 2 {
				t.Fatalf("high watermark %d, %d and %d answers", hw, waiting.ok.Load(), others.ok.Load())
			}
			g.held.Store(false)
			g.end(result)
			hw, _ := w.m.Committed(tp("t", 0))
			if result == nil && (hw != 4 || waiting.ok.Load() != 1) {
				t.Errorf("high watermark %d, %d answers", hw, waiting.ok.Load())
			}
			if result != nil && (hw != 1 || waiting.failed.Load() != 1 || len(w.logs.OfflineDirs()) != 1) {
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
