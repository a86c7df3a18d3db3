package classic

import (
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/baseline"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// SubscribedTopics returns the topics of the current generation, in order. It returns none if the members are not consumers.
func (g *Group) SubscribedTopics() []string { return g.topics }

// Subscribers yields the members. It is nil unless they are consumers.
func (g *Group) Subscribers() iter.Seq[baseline.Member] {
	if g.protocolType != consumerType || g.protocol == nil {
		return nil
	}
	return func(yield func(baseline.Member) bool) {
		for m := g.members.first; m != nil; m = m.next {
			topics := func() []string {
				all := map[string]struct{}{}
				subscribedTopics(m.metadata(*g.protocol), all)
				return slices.Collect(maps.Keys(all))
			}
			if !yield(baseline.Member{JoinedAt: m.joinedAt, Topics: topics}) {
				return
			}
		}
	}
}

// AssignedSince reports whether a consumer owns one of the partitions, and the group's state has changed since a time in ms.
func (g *Group) AssignedSince(partitions map[ids.TopicPartition]bool, since int64) bool {
	if g.protocolType != consumerType || g.stateSince < since {
		return false
	}
	for m := g.members.first; m != nil; m = m.next {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(m.Assignment) != nil {
			continue
		}
		for _, t := range a.Topics {
			if slices.ContainsFunc(t.Partitions, func(p int32) bool { return partitions[ids.TopicPartition{Topic: t.Topic, Partition: p}] }) {
				return true
			}
		}
	}
	return false
}

// TopicCount returns the number of topics that a joining consumer subscribes to, and 0 for other members.
func TopicCount(req *kmsg.JoinGroupRequest) int {
	topics := map[string]struct{}{}
	if req.ProtocolType == consumerType && len(req.Protocols) > 0 {
		subscribedTopics(req.Protocols[0].Metadata, topics)
	}
	return len(topics)
}
