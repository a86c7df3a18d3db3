package deliverystate

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Decision is the result of a request.
type Decision struct {
	Err *kerr.Error // nil is success
	// State is the result of Read and ReadSummary.
	State State
	// Records must be committed before the reply is sent.
	Records []runtime.Record
	// Truncated has the offsets that Load has removed from the state.
	Truncated Range
}

func invalid(message string) Decision {
	return Decision{Err: &kerr.Error{Message: kerr.InvalidRequest.Message, Code: kerr.InvalidRequest.Code, Description: message}}
}

var (
	negativePartition  = invalid("The partition id cannot be a negative number.")
	readUninitialized  = invalid("Read operation on uninitialized share partition not allowed.")
	writeUninitialized = invalid("Write operation on uninitialized share partition not allowed.")
	notARange          = invalid("A state batch is not a range of offsets.")
)

// Initialize returns the decision for a call of Persister.Initialize. The new state keeps the stored
// leader epoch. Apache Kafka resets the leader epoch to 0, so a Kafka broker that has loaded the new
// state from the log accepts writes of former leaders.
//
// `current` is the partition's leader epoch in the metadata, or -1. The start offset refers to the log of that epoch.
func (s *Store) Initialize(k Key, first State, current ids.LeaderEpoch, now int64) Decision {
	if k.Partition < 0 {
		return negativePartition
	}
	state := State{StateEpoch: first.StateEpoch, StartOffset: first.StartOffset}
	if first.Replaces {
		state = first
	}
	next := stored{key: k, snapshotEpoch: -1}
	if x := s.byKey[k]; x != nil {
		if first.StateEpoch != -1 && x.state.StateEpoch > first.StateEpoch {
			return Decision{Err: kerr.FencedStateEpoch}
		}
		next.snapshotEpoch, state.LeaderEpoch = x.snapshotEpoch, x.state.LeaderEpoch
		if !first.Replaces {
			state.Failures = x.state.Failures // a reset sends no letter again
			state.Failures.Reset(first.StartOffset)
		}
	}
	if first.StartOffset == ids.NoOffset {
		state.DeliveryCompleteCount = -1
	} else {
		state.Epochs = onlyEpoch(max(current, state.LeaderEpoch))
	}
	return Decision{Records: []runtime.Record{next.snapshot(state, now, now)}}
}

// Read returns the decision for a call of Persister.Read. If the leader epoch is -1, writes of earlier
// leaders are still accepted.
func (s *Store) Read(k Key, leader ids.LeaderEpoch, now int64) Decision {
	if k.Partition < 0 {
		return negativePartition
	}
	x := s.byKey[k]
	switch {
	case x == nil:
		return readUninitialized
	case leader != ids.NoEpoch && x.state.LeaderEpoch > leader:
		return Decision{Err: kerr.FencedLeaderEpoch}
	}
	d := Decision{State: x.state.Clone()}
	if leader != ids.NoEpoch && leader != x.state.LeaderEpoch {
		u := State{LeaderEpoch: leader, StartOffset: x.state.StartOffset, DeliveryCompleteCount: x.state.DeliveryCompleteCount}
		d.Records = []runtime.Record{s.change(x, u, now)}
		d.State.LeaderEpoch = leader
	}
	return d
}

// Load returns the decision for a call of Persister.Load.
func (s *Store) Load(k Key, leader ids.LeaderEpoch, log Epochs, now int64) Decision {
	d := s.Read(k, leader, now)
	if d.Err != nil || leader == ids.NoEpoch || len(log) == 0 {
		return d
	}
	x := s.byKey[k]
	known := x.state.Epochs
	if known.Latest() == log.Latest() || known.Latest().Leader > leader { // in the second case, a newer leader will load the state
		return d
	}
	if end := x.state.End(); d.State.truncate(known.Divergence(log)) {
		d.Truncated = Range{d.State.End(), end}
	}
	d.State.Epochs = slices.Clone(log.last(maxStoredEpochs))
	d.Records = []runtime.Record{x.snapshot(d.State, now, now)}
	return d
}

// Write returns the decision for a call of Persister.Write. An epoch of -1 is not checked.
func (s *Store) Write(k Key, u State, now int64) Decision {
	if k.Partition < 0 {
		return negativePartition
	}
	x := s.byKey[k]
	switch {
	case x == nil:
		return writeUninitialized
	case u.LeaderEpoch != ids.NoEpoch && x.state.LeaderEpoch > u.LeaderEpoch:
		return Decision{Err: kerr.FencedLeaderEpoch}
	case u.StateEpoch != -1 && x.state.StateEpoch > u.StateEpoch, x.state.hasOvertaken(&u):
		return Decision{Err: kerr.FencedStateEpoch}
	case slices.ContainsFunc(u.Batches, func(b Batch) bool { return !b.isRange() }):
		return notARange
	}
	u.LeaderEpoch = x.state.LeaderEpoch // only Read and Load raise the leader epoch
	return Decision{Records: []runtime.Record{s.change(x, u, now)}}
}

// hasOvertaken reports whether a later write of the same leader is stored. A write from before a redrive would finish its
// jobs again. Apache Kafka numbers no write, but has not led in the epoch of a redrive.
func (s *State) hasOvertaken(u *State) bool {
	isBeforeRedrive := s.Failures.Redrive != 0 && u.LeaderEpoch == s.Failures.RedrivenIn
	return s.Checkpoint.Sequence > u.Checkpoint.Sequence && (u.Checkpoint.Sequence != 0 || isBeforeRedrive)
}

// change returns the record that merges u into a state: a snapshot if there have been
// enough updates or u replaces the batches, otherwise an update.
func (s *Store) change(x *stored, u State, now int64) runtime.Record {
	if x.updates < s.maxUpdates && !u.replacesBatches() {
		u.Batches = Combine(nil, u.Batches, u.StartOffset)
		return x.update(u)
	}
	next := x.state.Clone()
	next.Apply(u)
	return x.snapshot(next, now, now)
}

// Delete returns the decision for a call of Persister.Delete.
func (s *Store) Delete(k Key) Decision {
	switch {
	case k.Partition < 0:
		return negativePartition
	case s.byKey[k] == nil:
		return Decision{}
	}
	return Decision{Records: []runtime.Record{tombstone(k)}}
}

// ReadSummary returns the decision for a call of Persister.ReadSummary.
func (s *Store) ReadSummary(k Key) Decision {
	if k.Partition < 0 {
		return negativePartition
	}
	x := s.byKey[k]
	if x == nil {
		return Decision{State: State{StartOffset: ids.NoOffset, DeliveryCompleteCount: -1}}
	}
	d := Decision{State: x.state}
	d.State.Batches, d.State.Checkpoint = nil, Checkpoint{} // a checkpoint is wrong without the batches
	d.State.Failures = failures.State{}
	return d
}
