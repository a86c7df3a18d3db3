package api

import (
	"hash/maphash"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/usage"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

var commitSeed = maphash.MakeSeed()

// countCommit adds a commit to the usage of its client. The hash does not depend on the order of the partitions.
func countCommit(c *conn.Call, r *kmsg.OffsetCommitRequest) {
	partitions, offsets := maphash.String(commitSeed, r.Group), int64(0)
	for i := range r.Topics {
		t := &r.Topics[i]
		topic := maphash.String(commitSeed, t.Topic) + maphash.Bytes(commitSeed, t.TopicID[:])
		for j := range t.Partitions {
			partitions += maphash.Comparable(commitSeed, topic+uint64(t.Partitions[j].Partition))
			offsets += t.Partitions[j].Offset
		}
	}
	c.Conn.Usage.Committed(c.Received, r.Group, partitions, offsets)
}

// countProducer adds a new producer to the usage of its client. A producer that only wants another epoch is not new.
func countProducer(c *conn.Call, req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	if req.ProducerID < 0 && resp.ErrorCode == 0 {
		c.Conn.Usage.Count(time.Now(), extensions.NewProducers)
	}
}

// countJoin adds a new member to the usage of its client, unless the response's code refuses the member. Healthy
// clients repeat their requests while a coordinator loads.
func countJoin(c *conn.Call, group string, isNew bool, code int16) {
	if isNew && (code == 0 || code == kerr.MemberIDRequired.Code) {
		c.Conn.Usage.Joined(time.Now(), group)
	}
}

// countUsage adds the records of a response to the usage of its receiver.
func (f *fetchCall) countUsage() {
	switch {
	case f.follower != nil:
		f.countReplication(f.follower.ID)
	case f.repairs:
		f.countReplication(fetcherNode(f.c.Header.ClientID))
	default:
		f.countConsumption()
	}
}

func (f *fetchCall) countReplication(to ids.NodeID) {
	bytes := 0
	for i := range f.reads {
		bytes += f.reads[i].res.Slice.Len
	}
	if bytes == 0 {
		return
	}
	rack := usage.Rack{IsOfBroker: true}
	if b := f.h.replicas.Image().Cluster.Broker(to); b != nil && b.Rack != nil {
		rack.Name = *b.Rack
	}
	f.c.Conn.Usage.SetRack(rack)
	f.c.Conn.Usage.Replicated(bytes)
}

func (f *fetchCall) countConsumption() {
	m := &f.c.Conn.Usage
	m.SetRack(usage.Rack{Name: f.req.Rack, IsOfBroker: f.req.Rack == f.h.config.Rack})
	bytes, counted := 0, ""
	for i := range f.reads {
		r := &f.reads[i]
		if r.part == nil || r.unknown {
			continue
		}
		// One idle partition is enough to show that the client reads a topic.
		if topic, size := r.part.TP().Topic, r.res.Slice.Len; size > 0 || topic != counted {
			m.Transferred(f.c.Received, topic, 0, size)
			bytes, counted = bytes+size, topic
		}
	}
	if bytes > 0 && f.req.Rack == "" {
		m.Add(f.c.Received, extensions.BytesWithoutRack, bytes)
	}
}
