// Package holds says which records of a partition queues still need. It is pure.
//
// Each replica applies retention by itself, so each broker needs the start offsets of all queues. It asks their
// coordinators regularly (broker/coord/queue_starts.go), and keeps the last answer for each partition of
// __share_group_state. An outdated offset is too low, unless an administrator has moved it back since.
//
// # Invariants
//
//   - Until each partition of __share_group_state has answered once, all records are held.
//   - A queue that has a state for one partition of a topic holds all records of the partitions without a state,
//     because it will start them at their beginning.
package holds

import (
	"math"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// None is the offset of a partition in which no record is held.
const None ids.Offset = math.MaxInt64

// Table has the start offsets of the queues. It is immutable. The zero value holds no record.
type Table struct {
	isIncomplete bool
	topics       map[ids.TopicID]map[string]partitionStarts
}

// partitionStarts has the start offsets of one queue in one topic.
type partitionStarts map[int32]queueStart

type queueStart struct {
	offset ids.Offset
	epochs deliverystate.Epochs // empty if the offset refers to the present log
}

// Incomplete is the Table that holds all records.
var Incomplete = &Table{isIncomplete: true}

// New returns the Table for the last answers about the partitions of __share_group_state. It leaves out the groups
// that are no longer queues.
func New(answers extensions.QueueStarts, statePartitions int, isQueue func(group string) bool) *Table {
	t := &Table{topics: map[ids.TopicID]map[string]partitionStarts{}}
	for p := range int32(statePartitions) {
		starts, isKnown := answers[p]
		if !isKnown {
			return Incomplete
		}
		for _, s := range starts {
			if isQueue(s.Group) {
				t.add(s)
			}
		}
	}
	return t
}

func (t *Table) add(s extensions.QueueStart) {
	if t.topics[s.TopicID] == nil {
		t.topics[s.TopicID] = map[string]partitionStarts{}
	}
	queues := t.topics[s.TopicID]
	if queues[s.Group] == nil {
		queues[s.Group] = partitionStarts{}
	}
	start := queueStart{offset: max(s.Offset, 0)}
	for _, e := range s.Epochs {
		start.epochs = append(start.epochs, deliverystate.Epoch{Leader: e.Epoch, Start: e.Offset})
	}
	queues[s.Group][s.Partition] = start
}

// Find returns the first offset that must be kept, or None, and the reason. Of several queues it names the slowest.
// It calls history for the leader epochs of the partition's log.
func (t *Table) Find(p ids.TopicIDPartition, history func() []epochs.Entry) (from ids.Offset, why extensions.Hold) {
	if t.isIncomplete {
		return 0, extensions.Hold{Reason: extensions.HoldsUnknown}
	}
	from = None
	for group, starts := range t.topics[p.Topic] {
		start := starts[p.Partition].in(history)
		if start < from || start == from && group < why.Group {
			from, why = start, extensions.Hold{Reason: extensions.HoldsJobs, Group: group}
		}
	}
	return from, why
}

// in returns the offset in a log that may have lost its end since the queue has read it.
func (s queueStart) in(history func() []epochs.Entry) ids.Offset {
	if len(s.epochs) == 0 {
		return s.offset
	}
	var log deliverystate.Epochs
	for _, e := range history() {
		log = append(log, deliverystate.Epoch{Leader: e.Epoch, Start: e.Start})
	}
	return min(s.offset, s.epochs.Divergence(log))
}
