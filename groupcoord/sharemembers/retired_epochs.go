package sharemembers

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// The leader of a partition may still write a deleted group's state. The share coordinator rejects that write only if
// the state of a new group with the same id has a higher epoch. So a new group begins above the epochs of all deleted
// groups of its shard. One record for the whole shard needs no expiry, and so no clock.
//
// The group epoch itself begins there, not only the state epoch. Apache Kafka uses the group epoch as the next state
// epoch, and could otherwise not reset the group's offsets.

// maxRetiredEpoch leaves half of the epochs to a new group. Above it, groups begin at modern.FirstEpoch as in Kafka,
// because an overflow would stop all new groups of the shard.
const maxRetiredEpoch = 1 << 30

// retiredEpochs has upper bounds of the epochs of a shard's deleted groups. Both are 0 before the first deletion.
type retiredEpochs struct {
	stored int32
	// decided includes records that are not replayed yet. Deletions of several groups can share a batch, and compaction
	// keeps only the last record, so that one must not have a lower epoch.
	decided int32
}

// retire returns the records that must precede the tombstones of a group with this epoch.
func (r *retiredEpochs) retire(epoch int32) []runtime.Record {
	if epoch <= r.stored {
		return nil
	}
	r.decided = max(r.decided, epoch)
	value := &records.RetiredShareEpochValue{Epoch: r.decided}
	return []runtime.Record{modern.Put(&records.RetiredShareEpochKey{}, value)}
}

// ReplayRetiredEpoch applies the record that belongs to no group. A nil value has no effect.
func (gs *Groups) ReplayRetiredEpoch(v *records.RetiredShareEpochValue) {
	if v != nil {
		gs.retired.stored = max(gs.retired.stored, v.Epoch)
	}
}

// createGroup is like newGroup, for a group that a request creates. The decision must store the group's epoch.
func (gs *Groups) createGroup(id string) *Group {
	g := gs.newGroup(id)
	if gs.retired.stored <= maxRetiredEpoch {
		g.Epoch = max(g.Epoch, gs.retired.stored+1)
	}
	return g
}
