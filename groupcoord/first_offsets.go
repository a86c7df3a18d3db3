package groupcoord

import (
	"cmp"
	"maps"
	"slices"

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
	isAwaited  bool // the request names the partitions, as a consumer does that is about to read them
}

// addTo adds the new partitions to an answer with all offsets of a group, so that a copy of the group starts where the group
// would. A group that runs without commits gets none: it may want only the tail, and a copied offset would stay.
func (n *newPartitions) addTo(answer *kmsg.OffsetFetchResponseGroup, image modern.Image, stable bool) {
	if _, g := n.sh.find(answer.Group); g == nil || len(answer.Topics) == 0 && !g.IsEmpty() {
		return
	}
	req := kmsg.OffsetFetchRequestGroup{Group: answer.Group}
	for _, name := range n.Topics(answer.Group) {
		t, _ := image.Topic(name)
		if list := n.NewIn(answer.Group, t, committedOffsets{n.sh.offsets, answer.Group}); len(list) > 0 {
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: t.ID, Partitions: list})
		}
	}
	if len(req.Topics) == 0 {
		return
	}
	for _, added := range n.sh.offsets.Fetch(&req, true, stable).Topics {
		answer.Topics = mergeTopic(answer.Topics, added)
	}
}

// mergeTopic keeps topics and partitions in order. An added partition replaces the offset of an earlier topic with that name.
func mergeTopic(topics []kmsg.OffsetFetchResponseGroupTopic, added kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	type partition = kmsg.OffsetFetchResponseGroupTopicPartition
	i, found := slices.BinarySearchFunc(topics, added.Topic, func(t kmsg.OffsetFetchResponseGroupTopic, name string) int {
		return cmp.Compare(t.Topic, name)
	})
	if !found {
		return slices.Insert(topics, i, added)
	}
	all := slices.Concat(added.Partitions, topics[i].Partitions)
	slices.SortStableFunc(all, func(a, b partition) int { return cmp.Compare(a.Partition, b.Partition) })
	topics[i].Partitions = slices.CompactFunc(all, func(a, b partition) bool { return a.Partition == b.Partition })
	return topics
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

// fillFirstOffsets sets the offsets to the present starts of the logs, and then calls done. Offset 0 would be out of range after
// retention, and the consumer would then jump to the end. The leader epochs remain unknown, because no record was read.
func (s *Service) fillFirstOffsets(groups []firstOffsets, done func()) {
	partitions, isAwaited := map[ids.TopicPartition]bool{}, false
	for _, f := range groups {
		for _, tp := range f.partitions {
			partitions[tp] = true
			isAwaited = isAwaited || f.isAwaited
		}
	}
	if len(partitions) == 0 {
		done()
		return
	}
	ask := s.logStarts
	if isAwaited {
		ask = s.awaitLogStarts
	}
	ask(slices.Collect(maps.Keys(partitions)), func(starts map[ids.TopicPartition]ids.Offset) {
		for _, f := range groups {
			for i, p := range f.answers {
				p.Offset = int64(starts[f.partitions[i]]) // 0 if the leader has not answered
			}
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
