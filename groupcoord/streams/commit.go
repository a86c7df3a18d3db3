package streams

import (
	"iter"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/gregorbroker/gregor/groupcoord/starts"
	"github.com/twmb/franz-go/pkg/kerr"
)

// fromVersionEpochs is the first version of OffsetCommit that members may use.
const fromVersionEpochs = 9

// CheckCommit returns an error if c may not commit offsets.
//
// A commit with an older epoch may have been sent before the member entered its current epoch. Such a
// commit is valid for the partitions of tasks that have been active on the member since the older epoch.
func (g *Group) CheckCommit(c offsets.Committer) *kerr.Error {
	if c.Epoch < 0 && g.IsEmpty() || c.Transactional && c.Epoch == -1 && c.MemberID == "" && c.InstanceID == nil {
		return nil
	}
	m := g.Member(c.MemberID)
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case !c.Transactional && c.Version < fromVersionEpochs:
		return kerr.UnsupportedVersion
	case c.Epoch == m.epoch:
		return nil
	case c.Epoch > m.epoch:
		return kerr.StaleMemberEpoch
	}
	for i := range c.Topics {
		subtopology, read := g.topology.readBy[c.Topics[i].Topic]
		for _, p := range c.Topics[i].Partitions {
			if !offsets.TooLarge(p.Metadata, c.MaxMetadata) && !(read && m.activeSince(task{subtopology, p.Partition}, c.Epoch)) {
				return kerr.StaleMemberEpoch
			}
		}
	}
	return nil
}

// activeSince reports whether a task has been active on the member since the epoch.
func (m *Member) activeSince(t task, epoch int32) bool {
	h, ok := m.revoking.find(t)
	if !ok {
		h, ok = m.assigned.find(t)
	}
	return ok && h.role == active && h.since <= epoch
}

// CheckFetch returns an error if a member fetches offsets in another epoch than its own, as in a consumer group.
func (g *Group) CheckFetch(memberID string, epoch int32) *kerr.Error {
	if m := g.Member(memberID); m != nil && m.epoch != epoch {
		return kerr.StaleMemberEpoch
	}
	return nil
}

// CheckOffsetDelete returns nil, because OffsetDelete is allowed in every state of the group.
func (g *Group) CheckOffsetDelete() *kerr.Error { return nil }

// Subscribed reports whether the group has members that read the topic.
func (g *Group) Subscribed(topic string) bool {
	_, read := g.topology.readBy[topic]
	return read && !g.IsEmpty()
}

// SubscribedTopics returns the source and repartition topics of a group with members, in order.
func (g *Group) SubscribedTopics() []string {
	if g.IsEmpty() {
		return nil
	}
	return slices.Sorted(maps.Keys(g.topology.readBy))
}

// Subscribers yields one member for all, because they have the same topology. The time of its join is unknown.
func (g *Group) Subscribers() iter.Seq[starts.Member] {
	return slices.Values([]starts.Member{{Topics: g.SubscribedTopics}})
}

// Retention returns the rule by which the group's offsets expire.
func (g *Group) Retention() offsets.Retention { return offsets.Retention{Since: g.ChangedAt} }
