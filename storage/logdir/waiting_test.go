package logdir

import (
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func (n *node) deleteAndKeep(tp ids.TopicPartition, id ids.TopicID, bytes int) {
	n.s.Waiting.SetFate(func(k ids.TopicIDPartition) Fate { return Fate{State: Waits, Before: 5, DeletedAt: int64(k.Topic[0])} })
	n.s.Waiting.Review()
	n.must(n.appendBytes(n.log(tp, id), bytes, 1))
	n.s.RemovePartition(tp, Evidence{Why: deletion.TopicDeleted, Topic: id, Before: AnyEpoch})
	n.must(n.s.FinishRemovals())
}

func (n *node) appendBytes(l *partlog.Log, bytes int, epoch ids.LeaderEpoch) (err error) {
	for ; bytes > 0 && err == nil; bytes -= 4000 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(n.now, nil, make([]byte, 4000), nil)
		v, _ := b.Bytes()
		_, err = l.AppendAsLeader(v, epoch, partlog.Client, n.now)
	}
	return err
}

// No Tick comes between the appends.
func TestWaitingReplicasGiveWayToAppends(t *testing.T) {
	mem := vfs.NewMem()
	mem.SetCapacity(8 << 20)
	n := newNode(t, mem, "/d")
	older, newer := ids.TopicIDPartition{Topic: ids.TopicID{7}}, ids.TopicIDPartition{Topic: ids.TopicID{8}}
	n.deleteAndKeep(tp0, newer.Topic, 1<<20)
	n.deleteAndKeep(tp0, older.Topic, 3<<20)
	n.s.Tick(n.now, n.hw)
	l := n.log(tp0, id1)
	for _, step := range []struct {
		bytes        int
		older, newer bool
	}{{0, true, true}, {7 << 19, false, true}, {11 << 18, false, false}} {
		n.must(n.appendBytes(l, step.bytes, 1))
		if o, w := n.s.Waiting.Has(older), n.s.Waiting.Has(newer); o != step.older || w != step.newer {
			t.Fatalf("the older topic waits: %v, the newer: %v; want %+v", o, w, step)
		}
	}
}

// The metadata has gone back to a time at which the topic was deleted, and lacks its return.
func TestLogThatIsNewerThanItsDeletionIsKept(t *testing.T) {
	n, fate := newNode(t, vfs.NewMem(), "/d"), Fate{State: Waits, Before: 5}
	n.s.Waiting.SetFate(func(ids.TopicIDPartition) Fate { return fate })
	n.must(n.appendBytes(n.log(tp0, id1), 1, 6))
	n.must(n.s.RemoveNow(tp0))
	fate = Fate{}
	n.s.Waiting.Review()
	if n.s.Tick(n.now, n.hw); n.names("/d") != "my-topic-0-stray" {
		t.Fatal(n.names("/d"))
	}
}
