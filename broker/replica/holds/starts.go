package holds

import (
	"maps"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// noJobs is the start of a queue that does not read a topic.
const noJobs ids.Offset = math.MaxInt64

// Answer is what the coordinator of one partition of __share_group_state has reported. The zero value means no answer.
type Answer struct {
	AskedAt int64 // ms since 1970
	Starts  []extensions.QueueStart
}

// Starts contains the start offsets of the queues. It is immutable. The zero value has no answer.
type Starts struct {
	askedAt []int64 // by partition of __share_group_state
	byTopic map[ids.TopicID]map[string]partitionStarts
}

// partitionStarts has the start offsets of one queue in one topic.
type partitionStarts map[int32]queueStart

type queueStart struct {
	offset ids.Offset
	epochs deliverystate.Epochs // empty if the offset refers to the present log
}

// NewStarts needs an element for each partition of __share_group_state.
func NewStarts(answers []Answer) *Starts {
	s := &Starts{byTopic: map[ids.TopicID]map[string]partitionStarts{}}
	for _, a := range answers {
		s.askedAt = append(s.askedAt, a.AskedAt)
		for _, start := range a.Starts {
			s.add(start)
		}
	}
	return s
}

func (s *Starts) add(q extensions.QueueStart) {
	if s.byTopic[q.TopicID] == nil {
		s.byTopic[q.TopicID] = map[string]partitionStarts{}
	}
	queues := s.byTopic[q.TopicID]
	if queues[q.Group] == nil {
		queues[q.Group] = partitionStarts{}
	}
	start := queueStart{offset: max(q.Offset, 0)}
	for _, e := range q.Epochs {
		start.epochs = append(start.epochs, deliverystate.Epoch{Leader: e.Epoch, Start: e.Offset})
	}
	queues[q.Group][q.Partition] = start
}

// IsComplete reports whether each coordinator has answered.
func (s *Starts) IsComplete() bool { return len(s.askedAt) > 0 && slices.Min(s.askedAt) > 0 }

// Queues returns the queues that have a state in a topic, sorted.
func (s *Starts) Queues(topic ids.TopicID) []string {
	return slices.Sorted(maps.Keys(s.byTopic[topic]))
}

// find returns the first offset that a queue needs, and the time of that answer, or 0.
func (s *Starts) find(queue string, p ids.TopicIDPartition, history func() []epochs.Entry) (from ids.Offset, knownAt int64) {
	if len(s.askedAt) == 0 {
		return 0, 0
	}
	key := deliverystate.Key{Group: queue, TopicID: p.Topic, Partition: p.Partition}
	knownAt = s.askedAt[staterecords.PartitionFor(key.CoordinatorKey(), int32(len(s.askedAt)))]
	starts, reads := s.byTopic[p.Topic][queue]
	if !reads {
		return noJobs, knownAt
	}
	return starts[p.Partition].in(history), knownAt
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
