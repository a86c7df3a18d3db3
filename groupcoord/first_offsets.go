package groupcoord

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// metadataLagMs is how long after a rebalance an OffsetFetch is refused for an assigned partition that this broker does not
// know. By default, a broker that lags longer is fenced. The limit is needed because the topic may instead be deleted.
const metadataLagMs = 10_000

// firstOffsets are the new partitions in the answer to an OffsetFetch. Both slices have the same order.
type firstOffsets struct {
	partitions []ids.TopicPartition
	answers    []*kmsg.OffsetFetchResponseGroupTopicPartition
}

// findIn returns the partitions of an answer that have no offset and are new to the group.
func (n *newPartitions) findIn(answer *kmsg.OffsetFetchResponseGroup, image modern.Image) (out firstOffsets) {
	if !n.Has(answer.Group) {
		return out
	}
	for _, asked := range answer.Topics {
		t, _ := image.Topic(asked.Topic)
		for i := range asked.Partitions {
			p := &asked.Partitions[i]
			if p.Offset < 0 && p.ErrorCode == 0 && n.IsNew(answer.Group, t, p.Partition) && !n.sh.offsets.HasCommitted(answer.Group, t.Name, t.ID, p.Partition) {
				out.partitions = append(out.partitions, ids.TopicPartition{Topic: t.Name, Partition: p.Partition})
				out.answers = append(out.answers, p)
			}
		}
	}
	return out
}

// fill sets the offsets to the present starts of the logs, and then calls done. Offset 0 would be out of range after
// retention, and the consumer would then jump to the end. The leader epochs remain unknown, because no record was read.
func (f firstOffsets) fill(s *Service, done func()) {
	if len(f.partitions) == 0 {
		done()
		return
	}
	s.logStarts(f.partitions, func(starts map[ids.TopicPartition]ids.Offset) {
		for i, p := range f.answers {
			p.Offset = int64(starts[f.partitions[i]]) // 0 if the leader has not answered
		}
		done()
	})
}

// awaitsMetadata reports whether a request names a partition that a classic group has just assigned, and that the image
// lacks. The group's leader may have newer metadata than this broker. The coordinator assigns the partitions of other groups.
func (n *newPartitions) awaitsMetadata(req *kmsg.OffsetFetchRequestGroup, image modern.Image, now int64) bool {
	g := n.sh.classic.Get(req.Group)
	if g == nil || g.IsEmpty() {
		return false
	}
	unknown := map[ids.TopicPartition]bool{}
	for _, asked := range req.Topics {
		t, _ := image.Topic(asked.Topic)
		for _, p := range asked.Partitions {
			if p >= t.Partitions {
				unknown[ids.TopicPartition{Topic: asked.Topic, Partition: p}] = true
			}
		}
	}
	return len(unknown) > 0 && g.AssignedSince(unknown, now-metadataLagMs)
}
