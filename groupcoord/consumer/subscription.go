package consumer

import (
	"iter"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// subscription has the topics that a member names, and those that its regular expression has matched. It is immutable, and
// usually equal for all members of a group.
type subscription struct{ named, matched *modern.Set }

func (g *Group) subscriptionOf(m *MemberMetadata) subscription {
	if r, ok := g.resolved[m.regex()]; ok {
		return subscription{m.Topics, r.topics}
	}
	return subscription{m.Topics, modern.NoTopics}
}

func (s subscription) has(topic string) bool { return s.named.Has(topic) || s.matched.Has(topic) }

// SubscribedTopics returns the topics that the members name or match, in order.
func (g *Group) SubscribedTopics() []string {
	all := slices.Collect(maps.Keys(g.names))
	for _, r := range g.resolved {
		all = append(all, r.topics.Names()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Subscribers yields the members.
func (g *Group) Subscribers() iter.Seq[starts.Member] {
	return func(yield func(starts.Member) bool) {
		for _, m := range g.List {
			topics := func() []string {
				s := g.subscriptionOf(&m.MemberMetadata)
				return slices.Concat(s.named.Names(), s.matched.Names())
			}
			if !yield(starts.Member{JoinedAt: m.joinedAt, Topics: topics}) {
				return
			}
		}
	}
}

// Assignments returns a function that returns the epoch since which a partition's owner has it, and 0 if it has no owner.
func (g *Group) Assignments() func(modern.Topic, int32) int32 {
	return func(t modern.Topic, partition int32) int32 {
		m := g.owner(t.ID, partition)
		if m == nil {
			return 0
		}
		assigned, _ := m.Assigned.epoch(t.ID, partition)
		revoking, _ := m.Revoking.epoch(t.ID, partition)
		return max(assigned, revoking)
	}
}

// Reads returns a function that reports whether a running member owns a partition, and was not told to revoke it.
func (g *Group) Reads(memberID string) func(modern.Topic, int32) bool {
	m := g.Member(memberID)
	return func(t modern.Topic, partition int32) bool {
		if m == nil || m.Epoch <= 0 {
			return false
		}
		_, isAssigned := m.Assigned.epoch(t.ID, partition)
		return isAssigned
	}
}

// MemberWritten must be called after this coordinator has written and replayed a member's metadata. `at` is the version of
// the current metadata image. A member without an epoch has just joined. A classic member may instead come from a
// converted group, so its time remains unknown.
func (gs *Groups) MemberWritten(group, member string, at ids.Offset) {
	if m := gs.Get(group).Member(member); m.Epoch == modern.EpochJoin && m.Classic == nil {
		m.joinedAt = at
	}
}

// topicIDs returns the ids of the topics that exist, in order.
func (s subscription) topicIDs(image modern.Image) []ids.TopicID {
	var out []ids.TopicID
	for _, name := range slices.Concat(s.named.Names(), s.matched.Names()) {
		if t, ok := image.Topic(name); ok {
			out = append(out, t.ID)
		}
	}
	slices.SortFunc(out, compareTopics)
	return slices.Compact(out)
}

// countPartitions returns about the number of partitions that the group reads, with those of a member that joins. It stops
// at the limit. A topic that does not exist counts as one partition, and one in several subscriptions may count twice.
func (c *change) countPartitions(d *draft, limit int) (n int) {
	count := func(names []string) {
		for i := 0; i < len(names) && n < limit; i++ {
			t, _ := c.ctx.Image.Topic(names[i])
			n += max(int(t.Partitions), 1)
		}
	}
	if d != nil && c.g.sets[d.Topics] == 0 {
		count(d.Topics.Names())
	}
	for name := range c.g.names { // the order does not matter for the comparison with the limit
		if n >= limit {
			break
		}
		count([]string{name})
	}
	for _, r := range c.g.resolved {
		count(r.topics.Names())
	}
	return n
}
