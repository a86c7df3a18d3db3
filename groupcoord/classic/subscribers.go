package classic

import (
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// SubscribedTopics returns the topics of the current generation, in order. It returns none if the members are not consumers.
func (g *Group) SubscribedTopics() []string { return g.topics }

// Subscribers yields the members. It is nil unless they are consumers.
func (g *Group) Subscribers() iter.Seq[starts.Member] {
	if g.protocolType != consumerType || g.protocol == nil {
		return nil
	}
	return func(yield func(starts.Member) bool) {
		for m := g.members.first; m != nil; m = m.next {
			topics := func() []string {
				all := map[string]struct{}{}
				subscribedTopics(m.metadata(*g.protocol), all)
				return slices.Collect(maps.Keys(all))
			}
			if !yield(starts.Member{JoinedAt: m.joinedAt, Topics: topics}) {
				return
			}
		}
	}
}

// ChangedSince reports whether the group's state has changed since a time in ms.
func (g *Group) ChangedSince(ms int64) bool { return g.stateSince >= ms }

// Assignments returns a function that returns the generation if a consumer owns a partition, and otherwise 0. Its first
// call decodes the assignments of all members.
func (g *Group) Assignments() func(modern.Topic, int32) int32 {
	var generations map[ids.TopicPartition]int32
	return func(t modern.Topic, partition int32) int32 {
		if generations == nil {
			generations = g.ownedPartitions()
		}
		return generations[ids.TopicPartition{Topic: t.Name, Partition: partition}]
	}
}

// Reads returns a function that reports whether a member owns a partition. No member does during a rebalance.
func (g *Group) Reads(memberID string) func(modern.Topic, int32) bool {
	var a kmsg.ConsumerMemberAssignment
	if m := g.members.byID[memberID]; m == nil || g.state != Stable || a.ReadFrom(m.Assignment) != nil {
		a.Topics = nil
	}
	owned := map[ids.TopicPartition]bool{}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			owned[ids.TopicPartition{Topic: t.Topic, Partition: p}] = true
		}
	}
	return func(t modern.Topic, partition int32) bool {
		return owned[ids.TopicPartition{Topic: t.Name, Partition: partition}]
	}
}

func (g *Group) ownedPartitions() map[ids.TopicPartition]int32 {
	owned := map[ids.TopicPartition]int32{}
	for m := g.members.first; m != nil && g.protocolType == consumerType; m = m.next {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(m.Assignment) != nil {
			continue
		}
		for _, t := range a.Topics {
			for _, p := range t.Partitions {
				owned[ids.TopicPartition{Topic: t.Topic, Partition: p}] = g.generation
			}
		}
	}
	return owned
}
