package deliverystate_test

import (
	"testing"

	. "github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// A former leader of the partition stays fenced after the state is initialized again, even if the
// coordinator then loads only the record of this initialization.
func TestFormerLeaderStaysFenced(t *testing.T) {
	key := Key{Group: "g", TopicID: ids.TopicID{1}}
	store := NewStore(500)
	offset := ids.Offset(0)
	replay := func(s *Store, d Decision) {
		t.Helper()
		if d.Err != nil {
			t.Fatal(d.Err)
		}
		for _, r := range d.Records {
			if err := s.Replay(offset, r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
			offset++
		}
	}
	replay(store, store.Initialize(key, State{StateEpoch: 1, StartOffset: 0}, 0, 1))
	replay(store, store.Read(key, 5, 2))
	again := store.Initialize(key, State{StateEpoch: 1, StartOffset: 0}, 0, 3)
	loaded := NewStore(500)
	replay(loaded, again)
	if d := loaded.Write(key, State{StateEpoch: 1, LeaderEpoch: 4, StartOffset: 3}, 4); d.Err != kerr.FencedLeaderEpoch {
		t.Errorf("a write of leader epoch 4 after 5: %v", d.Err)
	}
	replay(loaded, loaded.Write(key, State{StateEpoch: 1, LeaderEpoch: 5, StartOffset: 3}, 5))
	if got := loaded.ReadSummary(key).State; got.StartOffset != 3 || got.LeaderEpoch != 5 {
		t.Errorf("%+v", got)
	}
}

// The records before the oldest snapshot are redundant and can be deleted.
func TestRedundantRecords(t *testing.T) {
	store := NewStore(500)
	key := func(p int32) Key { return Key{Group: "g", TopicID: ids.TopicID{1}, Partition: p} }
	end := ids.Offset(0)
	apply := func(d Decision) {
		for _, r := range d.Records {
			if err := store.Replay(end, r.Key, r.Value); err != nil {
				t.Fatal(err)
			}
			end++
		}
	}
	want := func(before ids.Offset, holds bool) {
		t.Helper()
		if store.RedundantBefore() != before || store.HoldsRedundant() != holds {
			t.Errorf("redundant before %d, want %d; holds others: %v, want %v", store.RedundantBefore(), before, store.HoldsRedundant(), holds)
		}
	}
	apply(store.Initialize(key(0), State{StateEpoch: 1, StartOffset: 0}, 0, 1000))
	apply(store.Initialize(key(1), State{StateEpoch: 1, StartOffset: 0}, 0, 1000))
	want(0, false)
	for range 3 {
		apply(store.Write(key(1), State{StateEpoch: 1, StartOffset: 1}, 2000))
	}
	want(0, true)
	apply(Decision{Records: store.SnapshotOld(1001, 3000)})
	want(5, false)
	if len(store.SnapshotOld(3000, 4000)) != 0 {
		t.Error("new snapshots are written again")
	}
	apply(store.Delete(key(0)))
	want(6, true) // the tombstone of the deleted state is redundant
	apply(store.Delete(key(1)))
	want(end, false)
}
