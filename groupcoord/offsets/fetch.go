package offsets

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Fetch answers an OffsetFetch for one group, in the form of version 8 and later. The request must
// contain topic names. If its list of topics is nil, Fetch returns all offsets of the group. If
// `exists` is false, the group does not exist and has no offsets. If `stable` is true, partitions with
// a pending transactional offset are answered with UNSTABLE_OFFSET_COMMIT.
func (s *Store) Fetch(req *kmsg.OffsetFetchRequestGroup, exists, stable bool) kmsg.OffsetFetchResponseGroup {
	out := kmsg.NewOffsetFetchResponseGroup()
	out.Group = req.Group
	if req.Topics == nil {
		if exists {
			out.Topics = s.fetchAll(req.Group, stable)
		}
		return out
	}
	out.Topics = make([]kmsg.OffsetFetchResponseGroupTopic, len(req.Topics))
	for i := range req.Topics {
		t, r := &req.Topics[i], &out.Topics[i]
		*r = kmsg.NewOffsetFetchResponseGroupTopic()
		r.Topic, r.TopicID = t.Topic, t.TopicID
		r.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(t.Partitions))
		for _, n := range t.Partitions {
			c, ok := s.Get(req.Group, t.Topic, n)
			ok = ok && exists && sameTopic(c.TopicID, ids.TopicID(t.TopicID))
			unstable := stable && s.unstable(offsetKey{req.Group, t.Topic, n})
			r.Partitions = append(r.Partitions, fetched(n, c, ok, unstable))
		}
	}
	return out
}

func (s *Store) fetchAll(group string, stable bool) []kmsg.OffsetFetchResponseGroupTopic {
	out := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(s.groups[group]))
	for _, topic := range s.TopicsOf(group) {
		parts := s.groups[group][topic]
		r := kmsg.NewOffsetFetchResponseGroupTopic()
		r.Topic = topic
		r.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(parts))
		for _, n := range parts.sorted() {
			r.Partitions = append(r.Partitions, fetched(n, *parts[n], true, stable && s.unstable(offsetKey{group, topic, n})))
		}
		out = append(out, r)
	}
	return out
}

// noMetadata is shared by all answers, so that an offset needs no allocation. It is never changed.
var noMetadata = new(string)

// fetched returns the answer for one partition.
func fetched(partition int32, c Committed, ok, unstable bool) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = partition, -1, -1, noMetadata
	switch {
	case unstable:
		p.ErrorCode = kerr.UnstableOffsetCommit.Code
	case ok:
		p.Offset, p.LeaderEpoch = int64(c.Offset), int32(c.LeaderEpoch)
		if c.Metadata != "" {
			p.Metadata = new(c.Metadata)
		}
	}
	return p
}

// sameTopic reports whether a committed offset belongs to the requested topic. A topic that was
// deleted and created again has a new id, and begins without offsets.
func sameTopic(committed, asked ids.TopicID) bool {
	return committed.IsZero() || asked.IsZero() || committed == asked
}
