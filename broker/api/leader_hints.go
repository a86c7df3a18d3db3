package api

import (
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// leaderHints looks up the current leader of a partition for clients that asked another
// broker, so that they need not request metadata first (KIP-951).
type leaderHints struct {
	node     ids.NodeID
	replicas *replica.Manager
}

// forClient is of() for a producer or a consumer. A broker without a lease does not name itself: librdkafka would treat
// the hint as the result of a lookup, and would not ask another broker (see referrals).
func (h leaderHints) forClient(name string, id ids.TopicID, partition int32) ids.LeaderAndEpoch {
	l := h.of(name, id, partition)
	if l.Leader == h.node && !h.replicas.HasLease() {
		return ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch}
	}
	return l
}

// of() returns the leader of a partition. The topic is identified by id, or by name if the id is zero.
func (h leaderHints) of(name string, id ids.TopicID, partition int32) ids.LeaderAndEpoch {
	topics := h.replicas.Image().Topics
	t := topics.ByID(id)
	if t == nil && id.IsZero() {
		t = topics.ByName(name)
	}
	if t == nil || t.Partition(partition) == nil {
		return ids.LeaderAndEpoch{Leader: ids.NoNode, Epoch: ids.NoEpoch}
	}
	p := t.Partition(partition)
	return ids.LeaderAndEpoch{Leader: p.Leader, Epoch: p.LeaderEpoch}
}

// hintedPartitions is the set of partitions whose leaders a response to Produce names. The leaders are looked up only when
// the response is complete, because they may change until then.
type hintedPartitions struct {
	mu  sync.Mutex // the appends of one request can fail on different goroutines
	set map[*kmsg.ProduceResponseTopicPartition]bool
}

// noteError adds a partition if its error means that it may have a new leader.
func (h *hintedPartitions) noteError(out *kmsg.ProduceResponseTopicPartition, err error) {
	if Code(err) != kerr.NotLeaderForPartition.Code && !errors.Is(err, errMayBeStored) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.set == nil {
		h.set = map[*kmsg.ProduceResponseTopicPartition]bool{}
	}
	h.set[out] = true
}

// endpoint returns the address of an unfenced broker on the given listener.
func (h leaderHints) endpoint(node ids.NodeID, listener string) (e image.Endpoint, rack *string, ok bool) {
	b := h.replicas.Image().Cluster.Broker(node)
	if b == nil || b.Fenced {
		return e, nil, false
	}
	e, ok = b.Endpoint(listener)
	return e, b.Rack, ok
}

// nodeEndpoint is the address of a broker in a response.
type nodeEndpoint struct {
	id   ids.NodeID
	at   image.Endpoint
	rack *string
}

// endpoints returns the addresses of brokers, each of them once.
func (h leaderHints) endpoints(nodes []ids.NodeID, listener string) (known []nodeEndpoint) {
	seen := map[ids.NodeID]bool{}
	for _, id := range nodes {
		if at, rack, ok := h.endpoint(id, listener); ok && !seen[id] {
			seen[id] = true
			known = append(known, nodeEndpoint{id, at, rack})
		}
	}
	return known
}

// appendEndpoints encodes addresses as an array of a flexible version.
func appendEndpoints(b []byte, list []nodeEndpoint) []byte {
	b = wire.AppendCount(b, len(list), true)
	for _, n := range list {
		b = wire.AppendInt32(b, int32(n.id))
		b = wire.AppendCompactString(b, n.at.Host)
		b = wire.AppendInt32(b, int32(n.at.Port))
		b = append(wire.AppendCompactNullableString(b, n.rack), 0)
	}
	return b
}
