package groupcoord

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// metadataLagMs is how long after a rebalance an OffsetFetch is refused for an assigned partition that this broker does not
// know. By default, a broker that lags longer is fenced. The limit is needed because the topic may instead be deleted.
const metadataLagMs = 10_000

// beforeFetch returns the records that must be stored before an OffsetFetch is answered.
func (n *newPartitions) beforeFetch(req *kmsg.OffsetFetchRequestGroup) (out []runtime.Record) {
	_, g := n.sh.find(req.Group)
	if g == nil {
		return nil
	}
	if n.stale[req.Group] {
		out, _ = n.update(req.Group)
	}
	image := n.sh.image()
	v := n.view(req.Group, g, image)
	for _, asked := range req.Topics {
		t, exists := image.Topic(asked.Topic)
		if asked.Topic == "" { // since version 10, a request has only the id
			t, exists = image.TopicByID(asked.TopicID)
		}
		if exists {
			out = append(out, v.Fetch(t, asked.Partitions)...)
		}
	}
	return out
}

// lookForRecords is called after a heartbeat. In a group without offsets, it finds out which of the member's new partitions
// have records. At the end of the assignment that would be too late: the member stops reading before the coordinator knows it.
func (n *newPartitions) lookForRecords(id, member string) {
	if !n.Has(id) || n.sh.offsets.Has(id) {
		return
	}
	awaiting := n.AwaitingRecords(id)
	_, g := n.sh.find(id)
	c, ok := g.(consumers)
	if !ok || len(awaiting) == 0 {
		return
	}
	var asked []deliverystate.Backlog
	s, image, reads := n.sh.s, n.sh.image(), c.Reads(member)
	for _, tp := range awaiting {
		if t, exists := image.TopicByID(tp.Topic); exists && reads(t, tp.Partition) {
			asked = append(asked, deliverystate.Backlog{Key: stateKey(id, tp)})
		}
	}
	if len(asked) == 0 {
		return
	}
	s.logEnds(asked, func(ends []LogEnd) {
		filled := map[ids.TopicID]map[int32]bool{}
		for i, b := range asked {
			if ends[i].Err == nil && ends[i].Offset > 0 {
				if filled[b.TopicID] == nil {
					filled[b.TopicID] = map[int32]bool{}
				}
				filled[b.TopicID][b.Partition] = true
			}
		}
		s.resume(id, func(sh *shard, _ int64) runtime.Outcome {
			return runtime.Outcome{Records: sh.newPartitions.recordsFound(id, member, filled), Split: true}
		}, func(error) {}) // the next heartbeat tries again
	})
}

// recordsFound stores the result of lookForRecords, except for the partitions that the member has lost meanwhile.
func (n *newPartitions) recordsFound(id, member string, filled map[ids.TopicID]map[int32]bool) (out []runtime.Record) {
	_, g := n.sh.find(id)
	c, ok := g.(consumers)
	if !ok || len(filled) == 0 {
		return nil
	}
	image, reads := n.sh.image(), c.Reads(member)
	v := n.view(id, g, image)
	for topic, partitions := range filled {
		if t, exists := image.TopicByID(topic); exists {
			out = append(out, v.HasRecords(t, func(p int32) bool { return partitions[p] && reads(t, p) })...)
		}
	}
	return out
}

// startAtZero gives the offset 0 to the new partitions in an answer.
func startAtZero(answer *kmsg.OffsetFetchResponseGroup, v *starts.View, image modern.Image) {
	hasNoOffset := func(p kmsg.OffsetFetchResponseGroupTopicPartition) bool { return p.Offset < 0 }
	for _, asked := range answer.Topics {
		t, exists := image.Topic(asked.Topic)
		if !exists || !slices.ContainsFunc(asked.Partitions, hasNoOffset) {
			continue
		}
		list := v.NewIn(t)
		for i := range asked.Partitions {
			p := &asked.Partitions[i]
			if _, isNew := slices.BinarySearch(list, p.Partition); isNew && p.ErrorCode == 0 {
				p.Offset, p.LeaderEpoch = 0, int32(ids.NoEpoch)
			}
		}
	}
}

// addTo adds the new partitions to an answer with all offsets of a group, so that a copy of the group starts where the group
// would. A group that runs without commits gets none: it may want only the tail, and a copied offset would stay.
func (n *newPartitions) addTo(answer *kmsg.OffsetFetchResponseGroup, v *starts.View, image modern.Image, stable bool) {
	if len(answer.Topics) == 0 && v.Members != nil {
		return
	}
	req := kmsg.OffsetFetchRequestGroup{Group: answer.Group}
	for _, name := range n.Topics(answer.Group) {
		if t, exists := image.Topic(name); exists {
			if list := v.NewIn(t); len(list) > 0 {
				req.Topics = append(req.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: name, TopicID: t.ID, Partitions: list})
			}
		}
	}
	if len(req.Topics) == 0 {
		return
	}
	added := n.sh.offsets.Fetch(&req, true, stable)
	startAtZero(&added, v, image)
	for _, t := range added.Topics {
		answer.Topics = mergeTopic(answer.Topics, t)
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

// skipDeleted raises the offsets in an answer to the starts of their logs, and then calls done. A lower offset would be out of
// range, and the consumer would jump to the end. The leader epoch becomes unknown, because no record was read there.
func (s *Service) skipDeleted(answer *kmsg.OffsetFetchResponseGroup, done func()) {
	var partitions []ids.TopicPartition
	var answers []*kmsg.OffsetFetchResponseGroupTopicPartition
	for _, t := range answer.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.Offset >= 0 {
				partitions = append(partitions, ids.TopicPartition{Topic: t.Topic, Partition: p.Partition})
				answers = append(answers, p)
			}
		}
	}
	if len(partitions) == 0 || s.logStarts == nil {
		done()
		return
	}
	s.logStarts(partitions, func(found map[ids.TopicPartition]ids.Offset) {
		skipped := map[gap]int64{}
		for i, p := range answers {
			if start := int64(found[partitions[i]]); p.Offset < start {
				skipped[gap{answer.Group, partitions[i], p.Offset}] = start - p.Offset
				p.Offset, p.LeaderEpoch = start, int32(ids.NoEpoch)
			}
		}
		if len(skipped) > 0 {
			s.resume(answer.Group, func(sh *shard, now int64) runtime.Outcome {
				sh.logGaps(skipped, now)
				return runtime.Outcome{}
			}, func(error) {})
		}
		done()
	})
}

// gap is an offset of a group whose record was deleted.
type gap struct {
	group string
	ids.TopicPartition
	offset int64
}

// A shard remembers at most maxLoggedGaps gaps, and forgets them at most once in loggedGapsMs. That limits the rate of warnings.
const maxLoggedGaps, loggedGapsMs = 200, 600_000

// logGaps warns once about each gap and its number of records. It leaves out topics without a subscriber: the request is then
// probably from a monitor, and the gap may still grow.
func (sh *shard) logGaps(skipped map[gap]int64, now int64) {
	for at, count := range skipped {
		if _, g := sh.find(at.group); sh.loggedGaps[at] || g == nil || g.IsEmpty() || !g.Subscribed(at.Topic) {
			continue
		}
		if len(sh.loggedGaps) >= maxLoggedGaps && now < sh.loggedGapsSince+loggedGapsMs {
			return
		}
		if sh.loggedGaps == nil || len(sh.loggedGaps) >= maxLoggedGaps {
			sh.loggedGaps, sh.loggedGapsSince = map[gap]bool{}, now
		}
		sh.loggedGaps[at] = true
		sh.logger.Warn("a group skips records that were deleted before it committed them", zap.String("group", at.group),
			zap.String("topic", at.Topic), zap.Int32("partition", at.Partition), zap.Int64("offset", at.offset), zap.Int64("records", count))
	}
}

// awaitsMetadata reports whether a request names a partition that a classic group has just assigned, and that the image
// lacks. The group's leader may have newer metadata than this broker. The coordinator assigns the partitions of other groups.
func (n *newPartitions) awaitsMetadata(req *kmsg.OffsetFetchRequestGroup, image modern.Image, now int64) bool {
	g := n.sh.classic.Get(req.Group)
	if g == nil || !g.ChangedSince(now-metadataLagMs) {
		return false
	}
	assignedIn := g.Assignments()
	for _, asked := range req.Topics {
		t, _ := image.Topic(asked.Topic)
		t.Name = asked.Topic
		if slices.ContainsFunc(asked.Partitions, func(p int32) bool { return p >= t.Partitions && assignedIn(t, p) != 0 }) {
			return true
		}
	}
	return false
}
