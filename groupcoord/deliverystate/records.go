package deliverystate

import (
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// snapshot returns the record that replaces the state of x.
func (x *stored) snapshot(s State, created, written int64) runtime.Record {
	v := staterecords.ShareSnapshotValue{
		SnapshotEpoch: x.snapshotEpoch + 1, StateEpoch: s.StateEpoch, LeaderEpoch: s.LeaderEpoch, StartOffset: s.StartOffset,
		DeliveryCompleteCount: s.DeliveryCompleteCount, CreateTimestamp: created, WriteTimestamp: written,
		StateBatches: make([]staterecords.SnapshotBatch, len(s.Batches)), Checkpoint: s.Checkpoint.Encode(),
		LogEpochs: s.Epochs.encode(),
	}
	for i, b := range s.Batches {
		v.StateBatches[i] = staterecords.SnapshotBatch{FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.DeliveryState), DeliveryCount: b.DeliveryCount}
	}
	return runtime.Record{Key: snapshotKey(x.key), Value: v.AppendTo(wire.AppendInt16(nil, 0), 0)}
}

// update returns the record that merges u into the state of x.
func (x *stored) update(u State) runtime.Record {
	k := staterecords.ShareUpdateKey{GroupID: x.key.Group, TopicID: x.key.TopicID, Partition: x.key.Partition}
	v := staterecords.ShareUpdateValue{
		SnapshotEpoch: x.snapshotEpoch, LeaderEpoch: u.LeaderEpoch, StartOffset: u.StartOffset, DeliveryCompleteCount: u.DeliveryCompleteCount,
		StateBatches: make([]staterecords.UpdateBatch, len(u.Batches)), Checkpoint: u.Checkpoint.Encode(),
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
