package classic

import (
	"github.com/gregorbroker/gregor/groupcoord/offsets"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the group's entry for DescribeGroups. The entry contains each member's metadata for
// the selected protocol, but only if the group is stable. In other states no protocol is selected.
func (g *Group) Describe() kmsg.DescribeGroupsResponseGroup {
	r := kmsg.NewDescribeGroupsResponseGroup()
	r.Group, r.State, r.ProtocolType = g.ID, g.state.String(), g.protocolType
	r.Members = make([]kmsg.DescribeGroupsResponseGroupMember, 0, g.members.len())
	protocol := ""
	if g.state == Stable && g.protocol != nil {
		protocol = *g.protocol
		r.Protocol = protocol
	}
	for m := g.members.first; m != nil; m = m.next {
		e := kmsg.NewDescribeGroupsResponseGroupMember()
		e.MemberID, e.InstanceID, e.ClientID, e.ClientHost = m.ID, m.InstanceID, m.ClientID, m.Host
		e.MemberAssignment, e.ProtocolMetadata = m.Assignment, []byte{}
		if g.state == Stable {
			e.ProtocolMetadata = m.metadata(protocol)
		}
		r.Members = append(r.Members, e)
	}
	return r
}

// Listed returns the group's entry for ListGroups.
func (g *Group) Listed() kmsg.ListGroupsResponseGroup {
	r := kmsg.NewListGroupsResponseGroup()
	r.Group, r.ProtocolType, r.GroupState, r.GroupType = g.ID, g.protocolType, g.state.String(), "classic"
	return r
}

// CheckDelete returns an error if the group may not be deleted.
func (g *Group) CheckDelete() *kerr.Error {
	if g.state != Empty {
		return kerr.NonEmptyGroup
	}
	return nil
}

// CheckOffsetDelete returns an error if the group is not empty and its members are not consumers. If
// the members are consumers, only offsets of topics without subscribers are deleted.
func (g *Group) CheckOffsetDelete() *kerr.Error {
	if g.state != Empty && g.protocolType != consumerType {
		return kerr.NonEmptyGroup
	}
	return nil
}

// CheckCommit returns an error if c may not commit offsets.
func (g *Group) CheckCommit(c offsets.Committer) *kerr.Error {
	if c.Epoch < 0 && g.state == Empty {
		return nil // an administrator, or a consumer without group membership
	}
	if c.Epoch >= 0 || c.MemberID != "" || c.InstanceID != nil {
		if err := g.check(c.MemberID, c.InstanceID); err != nil {
			return err
		}
		mayBeZombie := c.Transactional && c.Epoch != g.generation // an abort duplicates nothing
		if mayBeZombie || !g.isCurrent(c.Epoch) {
			return kerr.IllegalGeneration
		}
	} else if !c.Transactional && g.state != Empty {
		return kerr.UnknownMemberID
	}
	if !c.Transactional && g.state == CompletingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// CheckFetch returns nil: any client may fetch offsets of a classic group.
func (g *Group) CheckFetch(string, int32) *kerr.Error { return nil }

// RefreshSession restarts the session of a member that committed offsets: a commit counts
// as a heartbeat.
func (gs *Groups) RefreshSession(g *Group, memberID string, now int64) {
	if m := g.members.byID[memberID]; m != nil && g.is(Stable, PreparingRebalance) {
		gs.restartSession(g, m, now)
	}
}

// Retention returns the rule by which the group's offsets expire (KIP-211).
func (g *Group) Retention() offsets.Retention {
	knowsTopics := g.protocolType == consumerType && g.topics != nil && g.state == Stable
	expires := g.protocolType == "" || g.state == Empty || knowsTopics
	return offsets.Retention{Unlimited: !expires, Since: g.stateSince}
}

// IsEmpty reports whether the group has no members and does not wait for members to join.
func (g *Group) IsEmpty() bool { return g.state == Empty }
