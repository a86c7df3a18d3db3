package replica

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// Counter is one of the counters that a broker has for each topic. They are those of Kafka's BrokerTopicMetrics.
type Counter int

// The counters of a topic. A request counts once for each of its partitions.
const (
	ProduceRequests Counter = iota
	BytesIn
	MessagesIn
	FailedProduceRequests
	BytesRejected
	FetchRequests
	BytesOut
	FailedFetchRequests
	ReplicationBytesIn
	ReplicationBytesOut
	ReassignmentBytesIn
	ReassignmentBytesOut
	Counters // the number of counters
)

// Throughput has the values of the counters.
type Throughput [Counters]int64

// topicCounters counts for a topic until it is deleted, also if its last replica has left this broker meanwhile.
type topicCounters [Counters]atomic.Int64

func (c *topicCounters) addTo(t *Throughput) {
	for i := range c {
		t[i] += c[i].Load()
	}
}

// TopicThroughput is the throughput of one topic on this broker.
type TopicThroughput struct {
	Topic string
	Throughput
}

// Throughput returns the counters of each topic, and their sums. The sums include the deleted topics.
func (m *Manager) Throughput() (topics []TopicThroughput, total Throughput) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	img := m.Image()
	topics, total = make([]TopicThroughput, 0, len(m.throughput)), m.deletedThroughput
	for id, c := range m.throughput {
		c.addTo(&total)
		if t := img.Topics.ByID(id); t != nil {
			topics = append(topics, TopicThroughput{Topic: t.Name})
			c.addTo(&topics[len(topics)-1].Throughput)
		}
	}
	return topics, total
}

// countersLocked returns the counters of a topic. The caller holds m.mu.
func (m *Manager) countersLocked(id ids.TopicID) *topicCounters {
	c := m.throughput[id]
	if c == nil {
		c = new(topicCounters)
		if m.Image().Topics.ByID(id) != nil { // a step that a disk has delayed may run after the topic's deletion
			m.throughput[id] = c
		}
	}
	return c
}

func (m *Manager) dropCounters(deleted []*image.Topic) {
	if len(deleted) == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range deleted {
		if c := m.throughput[t.ID]; c != nil {
			c.addTo(&m.deletedThroughput)
			delete(m.throughput, t.ID)
		}
	}
}

// countAppend counts an append of `size` bytes to the leader. As in Kafka, a duplicate counts again.
func (c *topicCounters) countAppend(size int, info *partlog.AppendInfo, err error) {
	switch {
	case err == nil:
		c[BytesIn].Add(int64(size))
		c[MessagesIn].Add(int64(info.LastOffset - info.FirstOffset + 1))
	case errors.Is(err, ErrUnconfirmed): // the append is repeated when the coordinator has answered
		return
	case errors.Is(err, partlog.ErrMessageTooLarge):
		c[BytesRejected].Add(int64(size))
	case !isRoutine(err) && !errors.Is(err, partlog.ErrCorrupt) && !errors.Is(err, partlog.ErrSegmentTooSmall):
		c[FailedProduceRequests].Add(1)
	}
	c[ProduceRequests].Add(1)
}

// CountFetch counts the partition in a response with `size` bytes of its records. The follower is nil for a consumer.
// Read cannot count, because a fetch that waits for more bytes reads the same records again.
func (p *Partition) CountFetch(size int, follower *FollowerFetch, failed bool) {
	c := p.topic.counters
	c[FetchRequests].Add(1)
	switch {
	case failed:
		c[FailedFetchRequests].Add(1)
	case size == 0:
	case follower == nil:
		c[BytesOut].Add(int64(size))
	default:
		c[ReplicationBytesOut].Add(int64(size))
		if p.isAdding(follower.ID) {
			c[ReassignmentBytesOut].Add(int64(size))
		}
	}
}

// countReplicated counts bytes that this follower has copied.
func (p *Partition) countReplicated(size int) {
	if size == 0 {
		return
	}
	p.topic.counters[ReplicationBytesIn].Add(int64(size))
	if p.isAdding(p.m.opts.Node) {
		p.topic.counters[ReassignmentBytesIn].Add(int64(size))
	}
}

// isAdding reports whether a reassignment is adding the replica on a broker.
func (p *Partition) isAdding(broker ids.NodeID) bool {
	adding := p.adding.Load()
	return adding != nil && slices.Contains(*adding, broker)
}

// routineErrors are the errors of a change of the leader and of a failed disk. Kafka counts neither as a failed request.
var routineErrors = []error{ErrNotLeader, ErrStopped, ErrFencedEpoch, ErrUnknownEpoch, ErrOffline, logdir.ErrOffline,
	partlog.ErrClosed, partlog.ErrFailed, partlog.ErrDiskFull, partlog.ErrFileUnavailable}

func isRoutine(err error) bool {
	return slices.ContainsFunc(routineErrors, func(e error) bool { return errors.Is(err, e) })
}
