package logdir

import (
	"strings"
	"testing"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

func (n *node) deleteAndKeep(tp ids.TopicPartition, id ids.TopicID, bytes int) {
	n.s.Retired.Waiting.SetStatusSource(func(k ids.TopicIDPartition) retired.Status {
		return retired.Status{State: retired.CanReturn, Before: 5, DeletedAt: int64(k.Topic[0])}
	})
	n.s.Retired.Waiting.Review()
	n.must(n.appendBytes(n.log(tp, id), bytes, 1))
	n.s.RemovePartition(tp, retired.Evidence{Why: deletion.TopicDeleted, Topic: id, Before: retired.AnyEpoch})
	n.must(n.s.Retired.Finish())
}

func (n *node) appendBytes(l *partlog.Log, bytes int, epoch ids.LeaderEpoch) (err error) {
	for ; bytes > 0 && err == nil; bytes -= 4000 {
		b := batch.NewBuilder(batch.Options{})
		b.Append(n.now, nil, make([]byte, 4000), nil)
		v, _ := b.Bytes()
		_, err = l.AppendAsLeader(v, epoch, partlog.Client, n.now, nil)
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
		if o, w := n.s.Retired.Waiting.Has(older), n.s.Retired.Waiting.Has(newer); o != step.older || w != step.newer {
			t.Fatalf("the older topic waits: %v, the newer: %v; want %+v", o, w, step)
		}
	}
}

// The metadata has gone back to a time at which the topic was deleted, and lacks its return.
func TestLogThatIsNewerThanItsDeletionIsKept(t *testing.T) {
	for _, before := range []string{"nothing", "the list is lost", "an older release has named it"} {
		n, status := newNode(t, vfs.NewMem(), "/d"), retired.Status{State: retired.CanReturn, Before: 5}
		source, key := func(ids.TopicIDPartition) retired.Status { return status }, ids.TopicIDPartition{Topic: id1}
		n.s.Retired.Waiting.SetStatusSource(source)
		n.must(n.appendBytes(n.log(tp0, id1), 1, 6))
		n.must(n.s.RemoveNow(tp0))
		path := n.s.Retired.Waiting.get(key).path
		n.s.unlock()
		switch before {
		case "the list is lost":
			n.must(n.fs.Remove("/d/" + WaitingFile))
		case "an older release has named it":
			n.must(n.fs.Rename(path, strings.TrimSuffix(path, retired.StraySuffix)+retired.DeleteSuffix))
		}
		n.s = n.open("/d")
		if n.s.Retired.Waiting.Has(key) == (before == "the list is lost") {
			t.Errorf("%s: it can return: %v", before, n.s.Retired.Waiting.Has(key))
		}
		status = retired.Status{}
		n.s.Retired.Waiting.SetStatusSource(source)
		n.s.Retired.Waiting.Review()
		n.s.Tick(n.now, n.hw)
		if n.s.Retired.MeasureStrays(n.now); n.names("/d") != "my-topic-0-stray" || n.s.dirs[0].Strays().Folders != 1 {
			t.Errorf("%s: folders %q, %+v", before, n.names("/d"), n.s.dirs[0].Strays())
		}
	}
}
