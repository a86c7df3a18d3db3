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

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// None is the offset of a partition in which no record is held.
const None ids.Offset = math.MaxInt64

// Table has the start offsets of the queues. It is immutable. The zero value holds no record.
type Table struct {
	isIncomplete bool
	topics       map[ids.TopicID]map[string]partitionStarts
}

// partitionStarts has the start offsets of one queue in one topic.
type partitionStarts map[int32]ids.Offset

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
	queues[s.Group][s.Partition] = max(s.Offset, 0)
}

// Find returns the first offset that must be kept, or None, and the reason. Of several queues it names the slowest.
func (t *Table) Find(p ids.TopicIDPartition) (from ids.Offset, why extensions.Hold) {
	if t.isIncomplete {
		return 0, extensions.Hold{Reason: extensions.HoldsUnknown}
	}
	from = None
	for group, starts := range t.topics[p.Topic] {
		start := starts[p.Partition]
		if start < from || start == from && group < why.Group {
			from, why = start, extensions.Hold{Reason: extensions.HoldsJobs, Group: group}
		}
	}
	return from, why
}
