package deliverystate

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"slices"
)

// Store holds the states of one partition of __share_group_state. It is pure: requests return records,
// and only Replay changes the states.
//
// For each key, the log has one snapshot record, and the update records that were written after the
// snapshot. The Store keeps the snapshots in a list ordered by offset. All records in the log before
// the first snapshot can be deleted.
type Store struct {
	maxUpdates int32 // number of updates after which a state is written as a snapshot
	byKey      map[Key]*stored
	perTopic   map[ids.TopicID]int // number of keys
	archiving  map[Key]struct{}    // keys that may have batches in the state Archiving
	first      *stored
	last       *stored
	end        ids.Offset // offset after the last record
}

// stored is the state of one key.
type stored struct {
	key   Key
	state State

	snapshotEpoch       int32
	snapshotOffset      ids.Offset
	created, written    int64 // times in ms; a new snapshot of an unchanged state changes only `written`
	updates             int32 // number of updates since the snapshot
	previous, following *stored
}

// NewStore returns an empty Store. maxUpdates is the number of update records after which a
// state is written as a snapshot.
func NewStore(maxUpdates int32) *Store {
	return &Store{maxUpdates: maxUpdates, byKey: map[Key]*stored{}, perTopic: map[ids.TopicID]int{}, archiving: map[Key]struct{}{}}
}

// Replay applies a record of the log. Records of unknown types are skipped, as in Kafka.
func (s *Store) Replay(offset ids.Offset, key, value []byte) error {
	s.end = offset + 1
	k, v, _, err := staterecords.Shares.Parse(key, value)
	switch {
	case err != nil && k == nil && staterecords.IsUnknown(err):
		return nil
	case err != nil:
		return err
	}
	switch k := k.(type) {
	case *staterecords.ShareSnapshotKey:
		value, _ := v.(*staterecords.ShareSnapshotValue)
		s.replaySnapshot(Key{k.GroupID, k.TopicID, k.Partition}, value, offset)
	case *staterecords.ShareUpdateKey:
		if value, ok := v.(*staterecords.ShareUpdateValue); ok {
			s.replayUpdate(Key{k.GroupID, k.TopicID, k.Partition}, value, offset)
		}
	}
	return nil
}

func (s *Store) replaySnapshot(k Key, v *staterecords.ShareSnapshotValue, offset ids.Offset) {
	old := s.byKey[k]
	if old != nil {
		s.unlink(old)
	}
	if v == nil {
		delete(s.byKey, k)
		return
	}
	x := &stored{key: k, snapshotEpoch: v.SnapshotEpoch, snapshotOffset: offset, created: v.CreateTimestamp, written: v.WriteTimestamp}
	x.state = stateOf(v)
	if len(x.state.Epochs) == 0 && len(x.state.Batches) > 0 { // only a leader writes batches
		x.state.Epochs = onlyEpoch(v.LeaderEpoch)
	}
	s.byKey[k] = x
	s.link(x)
	s.noteArchiving(k, x.state.Batches)
}

// replayUpdate applies an update. While the log is loaded, the key may have no snapshot yet, because
// its old snapshot was deleted from the log. In this case, a later record is a new snapshot or deletes
// the key.
func (s *Store) replayUpdate(k Key, v *staterecords.ShareUpdateValue, offset ids.Offset) {
	x := s.byKey[k]
	if x == nil {
		x = &stored{key: k, snapshotEpoch: v.SnapshotEpoch, snapshotOffset: offset, state: State{StartOffset: ids.NoOffset}}
		s.byKey[k] = x
		s.link(x)
	}
	x.updates++
	added := make([]Batch, len(v.StateBatches))
	for i, b := range v.StateBatches {
		added[i] = Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount}
	}
	failed, _ := failures.Decode(v.Failures)
	x.state.Apply(State{LeaderEpoch: v.LeaderEpoch, StartOffset: v.StartOffset, DeliveryCompleteCount: v.DeliveryCompleteCount, Batches: added,
		Checkpoint: DecodeCheckpoint(v.Checkpoint), Failures: failed})
	s.noteArchiving(k, added)
}

// Apply merges an update into the state. It reuses the memory of the batches and the failures.
func (s *State) Apply(u State) {
	if u.LeaderEpoch != ids.NoEpoch {
		s.LeaderEpoch = u.LeaderEpoch
	}
	if u.LeaderEpoch > s.Epochs.Latest().Leader { // the leader has sent no epochs, as Apache Kafka, and uses the state as it is
		s.Epochs = onlyEpoch(u.LeaderEpoch)
	}
	if u.StartOffset != ids.NoOffset {
		s.StartOffset = u.StartOffset
	}
	if u.replacesBatches() {
		s.Batches, s.Checkpoint = nil, u.Checkpoint
	}
	if u.Replaces {
		s.Failures, s.Replaces = u.Failures.Clone(), true
	} else {
		s.Failures.Apply(&u.Failures, s.StartOffset)
	}
	s.DeliveryCompleteCount, s.Checkpoint.Sequence = u.DeliveryCompleteCount, max(s.Checkpoint.Sequence, u.Checkpoint.Sequence)
	s.Batches = Combine(s.Batches, u.Batches, s.StartOffset)
}

func (s *State) replacesBatches() bool { return s.Replaces || s.Checkpoint.Limit() > 0 }

// Clone returns a state that shares no memory that Apply changes.
func (s *State) Clone() State {
	out := *s
	out.Batches, out.Failures = slices.Clone(s.Batches), s.Failures.Clone()
	return out
}

func (s *Store) link(x *stored) {
	s.perTopic[x.key.TopicID]++
	x.previous = s.last
	if s.last == nil {
		s.first = x
	} else {
		s.last.following = x
	}
	s.last = x
}

func (s *Store) unlink(x *stored) {
	if s.perTopic[x.key.TopicID]--; s.perTopic[x.key.TopicID] == 0 {
		delete(s.perTopic, x.key.TopicID)
	}
	if x.previous == nil {
		s.first = x.following
	} else {
		x.previous.following = x.following
	}
	if x.following == nil {
		s.last = x.previous
	} else {
		x.following.previous = x.previous
	}
	x.previous, x.following = nil, nil
}

// Summary is a state without its batches and the lists of its failures, and the offsets that its group has not finished.
type Summary struct {
	Backlog
	State
}

// Summaries returns all states.
func (s *Store) Summaries() []Summary {
	out := make([]Summary, 0, len(s.byKey))
	for x := s.first; x != nil; x = x.following {
		out = append(out, Summary{x.state.Backlog(x.key), x.state})
		out[len(out)-1].Batches, out[len(out)-1].Failures = nil, failures.State{Waiting: x.state.Failures.Waiting}
	}
	return out
}

// RedundantBefore returns an offset. All records before this offset are redundant.
func (s *Store) RedundantBefore() ids.Offset {
	if s.first == nil {
		return s.end
	}
	return s.first.snapshotOffset
}

// HoldsRedundant reports whether some records could be deleted if the oldest snapshots were written
// again at the end of the log. Each key needs only one record, its snapshot. Some records are
// therefore redundant if the log has more records since the first snapshot than there are keys.
func (s *Store) HoldsRedundant() bool {
	return s.first != nil && s.end-s.first.snapshotOffset > ids.Offset(len(s.byKey))
}

// SnapshotOld returns a new snapshot record for each state whose last snapshot was written before the
// given time. Without new snapshots, the old snapshot of an unchanged state would prevent the deletion
// of all later records.
func (s *Store) SnapshotOld(before, now int64) []runtime.Record {
	var out []runtime.Record
	for x := s.first; x != nil && x.written < before; x = x.following {
		out = append(out, x.snapshot(x.state, x.created, now))
	}
	return out
}

// AddEpochs returns a snapshot for each state that has offsets without epochs, as Apache Kafka and earlier releases write
// them. Their stored leader epoch may be older than an administrator's reset, so they get the partition's present one.
func (s *Store) AddEpochs(current func(Key) ids.LeaderEpoch, now int64) (out []runtime.Record) {
	for x := s.first; x != nil; x = x.following {
		if len(x.state.Epochs) > 0 || x.state.StartOffset == ids.NoOffset {
			continue
		}
		if leader := current(x.key); leader != ids.NoEpoch {
			next := x.state
			next.Epochs = onlyEpoch(max(leader, next.LeaderEpoch))
			out = append(out, x.snapshot(next, x.created, now))
		}
	}
	return out
}

// DeleteTopics returns the records that delete all states of topics that no longer exist.
func (s *Store) DeleteTopics(exists func(ids.TopicID) bool) []runtime.Record {
	gone, keys := map[ids.TopicID]bool{}, 0
	for id, n := range s.perTopic {
		if !exists(id) {
			gone[id], keys = true, keys+n
		}
	}
	var out []runtime.Record
	for x := s.first; len(out) < keys; x = x.following {
		if gone[x.key.TopicID] {
			out = append(out, tombstone(x.key))
		}
	}
	return out
}
