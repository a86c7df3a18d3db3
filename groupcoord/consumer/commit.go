package consumer

import (
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/twmb/franz-go/pkg/kerr"
)

// fromVersionEpochs is the first version of OffsetCommit whose responses may contain
// STALE_MEMBER_EPOCH. Members of the consumer protocol must use this version or a later one.
const fromVersionEpochs = 9

// CheckCommit returns an error if c may not commit offsets.
//
// A commit with an older epoch may have been sent before the member entered its current epoch. Such a
// commit is valid for partitions that the member has owned since the older epoch.
func (g *Group) CheckCommit(c offsets.Committer) *kerr.Error {
	if c.Epoch < 0 && len(g.List) == 0 ||
		c.Transactional && c.Epoch == -1 && c.MemberID == "" && c.InstanceID == nil {
		return nil
	}
	m := g.Member(c.MemberID)
	switch {
	case m == nil:
		return kerr.UnknownMemberID
	case !c.Transactional && m.Classic == nil && c.Version < fromVersionEpochs:
		return kerr.UnsupportedVersion
	case c.Epoch == m.Epoch:
		return nil
	case c.Epoch > m.Epoch:
		return m.stale()
	}
	for topic, partition := range c.Partitions {
		since, ok := m.Assigned.epoch(topic, partition)
		if !ok {
			since, ok = m.Revoking.epoch(topic, partition)
		}
		if !ok || c.Epoch < since {
			return m.stale()
		}
	}
	return nil
}

// CheckOffsetDelete returns nil, because OffsetDelete is allowed in every state of the group.
// OffsetDelete does not delete the offsets of subscribed topics, see Subscribed.
func (g *Group) CheckOffsetDelete() *kerr.Error { return nil }

// Retention returns the rule by which the group's offsets expire.
func (g *Group) Retention() offsets.Retention { return offsets.Retention{Since: g.ChangedAt} }

// stale returns the error for an outdated epoch. The error depends on the member's protocol.
func (m *Member) stale() *kerr.Error {
	if m.Classic != nil {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// CheckFetch returns an error if a member fetches offsets in another epoch than its own. Any other client may fetch
// them, even a member that has expired: Java would throw UNKNOWN_MEMBER_ID out of poll, instead of joining again.
func (g *Group) CheckFetch(memberID string, epoch int32) *kerr.Error {
	if m := g.Member(memberID); m != nil && m.Epoch != epoch {
		return m.stale()
	}
	return nil
}
