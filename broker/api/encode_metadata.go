package api

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/conn/refusal"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
)

// metadataWriter encodes Metadata responses directly from an image. A response with all
// topics is large and requested often: by each client every few minutes, and by all of
// them when a cluster restarts. Building it from structs would cost three allocations
// per partition.
//
//	throttle   int32                        v3+
//	brokers    [id, host, port int32, rack v1+]
//	cluster id nullable string              v2+
//	controller int32                        v1+
//	topics     [error int16, name, id v10+, internal v1+, partitions, operations int32 v8+]
//	  partition: error int16, index, leader, epoch v7+, replicas, isr, offline v5+
//	operations int32                        v8 to v10
//	error      int16                        v13
//
// Since v9 strings and arrays are compact, and every struct ends with an empty list of
// tagged fields.
type metadataWriter struct {
	b        []byte
	version  int16
	flexible bool
	view     *view
	withOps  bool // the response has the authorized operations on topics
	access   *access
	// call counts the error of each denied or missing topic. A list of all topics has none.
	call *conn.Call
}

func newMetadataWriter(version int16, v *view, withOps bool, a *access) *metadataWriter {
	return &metadataWriter{version: version, flexible: version >= 9, view: v, withOps: withOps, access: a}
}

// reserve grows the buffer once for the given number of topics, whose names have nameBytes bytes in total. The
// space is enough if the topics have no partitions, which is the case if they do not exist.
func (w *metadataWriter) reserve(topics, nameBytes int) {
	perTopic := 13 // the error code, the lengths, the internal flag and the operations
	if w.version >= 10 {
		perTopic += len(ids.TopicID{})
	}
	w.b = slices.Grow(w.b, (topics+1)*perTopic+nameBytes) // one more, for the fields before and after the topics
}

func (w *metadataWriter) int32(n int32) { w.b = kbin.AppendInt32(w.b, n) }

func (w *metadataWriter) arrayLen(n int) {
	if w.flexible {
		w.b = kbin.AppendCompactArrayLen(w.b, n)
	} else {
		w.b = kbin.AppendArrayLen(w.b, n)
	}
}

func (w *metadataWriter) string(s string) {
	if w.flexible {
		w.b = kbin.AppendCompactString(w.b, s)
	} else {
		w.b = kbin.AppendString(w.b, s)
	}
}

func (w *metadataWriter) nullableString(s *string) {
	if w.flexible {
		w.b = kbin.AppendCompactNullableString(w.b, s)
	} else {
		w.b = kbin.AppendNullableString(w.b, s)
	}
}

func (w *metadataWriter) noTags() {
	if w.flexible {
		w.b = append(w.b, 0)
	}
}

// brokers() writes all fields before the controller id.
func (w *metadataWriter) brokers(clusterID string) {
	if w.version >= 3 {
		w.int32(0)
	}
	w.arrayLen(len(w.view.alive))
	for _, n := range w.view.alive {
		w.int32(int32(n.ID))
		w.string(n.endpoint.Host)
		w.int32(int32(n.endpoint.Port))
		if w.version >= 1 {
			w.nullableString(n.Rack)
		}
		w.noTags()
	}
	if w.version >= 2 {
		w.nullableString(&clusterID)
	}
}

// controller writes the controller id, which differs from response to response.
func (w *metadataWriter) controller(id ids.NodeID) {
	if w.version >= 1 {
		w.int32(int32(id))
	}
}

// end() writes the fields after the topics.
func (w *metadataWriter) end(clusterOps int32) {
	if w.version >= 8 && w.version <= 10 {
		w.int32(clusterOps)
	}
	if w.version >= 13 {
		w.b = append(w.b, 0, 0)
	}
	w.noTags()
}

func (w *metadataWriter) topicHead(code int16, name *string, id ids.TopicID, internal bool, partitions int) {
	w.b = kbin.AppendInt16(w.b, code)
	switch {
	case w.version >= 12:
		w.nullableString(name)
	case name != nil:
		w.string(*name)
	default:
		w.string("")
	}
	if w.version >= 10 {
		w.b = append(w.b, id[:]...)
	}
	if w.version >= 1 {
		w.b = kbin.AppendBool(w.b, internal)
	}
	w.arrayLen(partitions)
}

func (w *metadataWriter) topicTail(ops int32) {
	if w.version >= 8 {
		w.int32(ops)
	}
	w.noTags()
}

func (w *metadataWriter) topic(t *image.Topic, isInternal bool) {
	w.topicHead(0, &t.Name, t.ID, isInternal, len(t.Partitions))
	for i, p := range w.view.topic(t).Partitions {
		w.partition(int32(i), p)
	}
	w.topicTail(w.operations(t.Name))
}

func (w *metadataWriter) operations(topic string) int32 {
	if !w.withOps {
		return noOperations
	}
	return w.access.operations(topicType, topic)
}

// marksLetterTopics reports whether the list of all topics calls the dead-letter topics of groups internal, so that the
// patterns of consumers leave them out. A request that names such a topic gets an ordinary one. So do gregor's commands,
// because those of the last release would neither back it up nor mirror it.
func marksLetterTopics(c *conn.Call) bool { return !strings.HasPrefix(c.Header.ClientID, "gregor-") }

// visibleTopics writes all topics that the client may describe. See marksLetterTopics for marksLetters.
func (w *metadataWriter) visibleTopics(img *image.Image, marksLetters bool) {
	var list []*image.Topic
	partitions := 0
	img.Topics.Each(func(t *image.Topic) bool {
		if w.access.topic(opDescribe, t.Name) {
			list = append(list, t)
			partitions += len(t.Partitions)
		}
		return true
	})
	w.b = slices.Grow(w.b, 64*(len(list)+partitions))
	w.arrayLen(len(list))
	for _, t := range list {
		w.topic(t, t.Internal() || marksLetters && extensions.IsQueueLetterTopic(t.Name))
	}
}

// denied adds a refused topic to the response. The client may not describe or create this topic.
func (w *metadataWriter) denied(name *string, id ids.TopicID) {
	w.call.CountError(kerr.TopicAuthorizationFailed.Code)
	w.topicHead(kerr.TopicAuthorizationFailed.Code, name, id, false, 0)
	w.topicTail(noOperations)
}

// missing adds a topic to the response, with an error code and without partitions.
func (w *metadataWriter) missing(code int16, name *string, id ids.TopicID) {
	w.call.CountError(code)
	if name != nil {
		w.call.NameObject(code, refusal.Object{Kind: refusal.Topic, Name: *name})
	}
	w.topicHead(code, name, id, name != nil && image.IsInternalTopic(*name), 0)
	if name == nil { // the client has sent an unknown topic id; the response is the same as in Kafka
		w.topicTail(noOperations)
		return
	}
	w.topicTail(w.operations(*name))
}

func (w *metadataWriter) partition(index int32, p *image.Partition) {
	leader := w.view.leader(p)
	w.b = kbin.AppendInt16(w.b, w.partitionError(p, leader))
	w.int32(index)
	w.int32(int32(leader))
	if w.version >= 7 {
		w.int32(int32(p.LeaderEpoch))
	}
	w.replicas(p.Replicas)
	w.replicas(p.ISR)
	if w.version >= 5 {
		w.offline(p)
	}
	w.noTags()
}

// partitionError returns the error code of a partition. In version 0 a replica that is not alive
// causes an error, and the lists of replicas omit it. Before version 6 the error is
// LEADER_NOT_AVAILABLE if the leader does not have the listener.
func (w *metadataWriter) partitionError(p *image.Partition, leader ids.NodeID) int16 {
	if leader == ids.NoNode {
		if w.view.node(p.Leader) != nil && w.version >= 6 {
			return kerr.ListenerNotFound.Code
		}
		return kerr.LeaderNotAvailable.Code
	}
	if w.version == 0 && (w.countAlive(p.Replicas) < len(p.Replicas) || w.countAlive(p.ISR) < len(p.ISR)) {
		return kerr.ReplicaNotAvailable.Code
	}
	return 0
}

func (w *metadataWriter) countAlive(nodes []ids.NodeID) (n int) {
	for _, id := range nodes {
		if w.view.aliveNode(id) != nil {
			n++
		}
	}
	return n
}

func (w *metadataWriter) replicas(nodes []ids.NodeID) {
	if w.version == 0 {
		w.arrayLen(w.countAlive(nodes))
	} else {
		w.arrayLen(len(nodes))
	}
	for _, id := range nodes {
		if w.version > 0 || w.view.aliveNode(id) != nil {
			w.int32(int32(id))
		}
	}
}

func (w *metadataWriter) offline(p *image.Partition) {
	var few [8]ids.NodeID
	off := few[:0]
	for i, id := range p.Replicas {
		if w.view.offline(p, i) {
			off = append(off, id)
		}
	}
	w.arrayLen(len(off))
	for _, id := range off {
		w.int32(int32(id))
	}
}
