package deliverystate

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// snapshot returns the record that replaces the state of x.
func (x *stored) snapshot(s State, created, written int64) runtime.Record {
	v := s.snapshotValue()
	v.SnapshotEpoch, v.CreateTimestamp, v.WriteTimestamp = x.snapshotEpoch+1, created, written
	return runtime.Record{Key: snapshotKey(x.key), Value: v.AppendTo(wire.AppendInt16(nil, 0), 0)}
}

func (s *State) snapshotValue() staterecords.ShareSnapshotValue {
	v := staterecords.ShareSnapshotValue{
		StateEpoch: s.StateEpoch, LeaderEpoch: s.LeaderEpoch, StartOffset: s.StartOffset, DeliveryCompleteCount: s.DeliveryCompleteCount,
		StateBatches: make([]staterecords.SnapshotBatch, len(s.Batches)), Checkpoint: s.Checkpoint.Encode(),
		LogEpochs: s.Epochs.encode(), Failures: s.Failures.Encode(),
	}
	for i, b := range s.Batches {
		v.StateBatches[i] = staterecords.SnapshotBatch{FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.DeliveryState), DeliveryCount: b.DeliveryCount}
	}
	return v
}

// stateOf is the inverse of snapshotValue. Invalid epochs and failures count as unknown.
func stateOf(v *staterecords.ShareSnapshotValue) State {
	s := State{
		StateEpoch: v.StateEpoch, LeaderEpoch: v.LeaderEpoch, StartOffset: v.StartOffset, DeliveryCompleteCount: v.DeliveryCompleteCount,
		Checkpoint: DecodeCheckpoint(v.Checkpoint),
	}
	if len(v.StateBatches) > 0 {
		s.Batches = make([]Batch, len(v.StateBatches))
		for i, b := range v.StateBatches {
			s.Batches[i] = Batch{b.FirstOffset, b.LastOffset, DeliveryState(b.DeliveryState), b.DeliveryCount}
		}
	}
	s.Epochs, _ = decodeEpochs(v.LogEpochs)
	s.Failures, _ = failures.Decode(v.Failures)
	return s
}

// update returns the record that merges u into the state of x.
func (x *stored) update(u State) runtime.Record {
	k := staterecords.ShareUpdateKey{GroupID: x.key.Group, TopicID: x.key.TopicID, Partition: x.key.Partition}
	v := staterecords.ShareUpdateValue{
		SnapshotEpoch: x.snapshotEpoch, LeaderEpoch: u.LeaderEpoch, StartOffset: u.StartOffset, DeliveryCompleteCount: u.DeliveryCompleteCount,
		StateBatches: make([]staterecords.UpdateBatch, len(u.Batches)), Checkpoint: u.Checkpoint.Encode(), Failures: u.Failures.Encode(),
	}
	for i, b := range u.Batches {
		v.StateBatches[i] = staterecords.UpdateBatch{FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.DeliveryState), DeliveryCount: b.DeliveryCount}
	}
	return runtime.Record{Key: k.AppendTo(wire.AppendInt16(nil, k.ApiKey()), 0), Value: v.AppendTo(wire.AppendInt16(nil, 0), 0)}
}

// tombstone returns the record that deletes the state of a key.
func tombstone(k Key) runtime.Record { return runtime.Record{Key: snapshotKey(k)} }

func snapshotKey(k Key) []byte {
	r := staterecords.ShareSnapshotKey{GroupID: k.Group, TopicID: k.TopicID, Partition: k.Partition}
	return r.AppendTo(wire.AppendInt16(nil, r.ApiKey()), 0)
}
