package share

import (
	"fmt"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HeartbeatRequest is one ShareGroupHeartbeat that Check has accepted.
type HeartbeatRequest struct {
	Req      *kmsg.ShareGroupHeartbeatRequest
	ClientID string
	Host     string
	// WasHeld is true if the heartbeat was held and is now handled a second time. In this case, the
	// member's session is not restarted, because it was already restarted when the heartbeat arrived.
	WasHeld bool
}

// Reply is the answer to a heartbeat.
type Reply struct {
	Epoch      int32
	Interval   int32 // ms until the next heartbeat; 0 for a member that left
	Assigned   assignor.Assignment
	Assignment bool // the answer includes the assignment from the field Assigned
	// Idle says that the answer contains nothing new. Only such an answer may be held.
	Idle bool
}

func refuse(code *kerr.Error, format string, args ...any) *modern.Refusal {
	return &modern.Refusal{Error: code, Message: fmt.Sprintf(format, args...)}
}

// maxMemberID is the largest length of a member id. A UUID in text form has this length.
const maxMemberID = 36

// Check validates a request independently of its group.
func Check(r *kmsg.ShareGroupHeartbeatRequest) *modern.Refusal {
	switch {
	case r.MemberID == "" || utf8.RuneCountInString(r.MemberID) > maxMemberID:
		return &modern.Refusal{Error: kerr.InvalidRequest}
	case modern.Blank(r.MemberID):
		return refuse(kerr.InvalidRequest, "MemberId can't be empty.")
	case modern.Blank(r.GroupID):
		return refuse(kerr.InvalidRequest, "GroupId can't be empty.")
	case r.RackID != nil && modern.Blank(*r.RackID):
		return refuse(kerr.InvalidRequest, "RackId can't be empty.")
	case r.MemberEpoch == epochJoin && len(r.SubscribedTopicNames) == 0:
		return refuse(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case r.MemberEpoch < epochLeave:
		return refuse(kerr.InvalidRequest, "MemberEpoch is invalid.")
	}
	return nil
}

// Heartbeat handles a ShareGroupHeartbeat that Check has accepted. If the group does not exist, the
// first member that joins creates the group.
func (gs *Groups) Heartbeat(b *HeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	r := b.Req
	g := gs.byID[r.GroupID]
	switch {
	case r.MemberEpoch == epochLeave:
		return gs.leave(g, r, ctx)
	case g == nil && r.MemberEpoch != epochJoin:
		return Reply{}, Decision{}, refuse(kerr.GroupIDNotFound, "Share group %s not found.", r.GroupID)
	case g == nil:
		g = gs.newGroup(r.GroupID)
	}
	m := g.members[r.MemberID]
	if bad := g.admit(m, r); bad != nil {
		return Reply{}, Decision{}, bad
	}
	if m != nil && !b.WasHeld {
		gs.restartSession(m, ctx.Now)
		gs.heard(m, ctx.Now)
	}
	if m != nil && m.idle(b) {
		return Reply{Epoch: m.Epoch, Interval: g.interval(g.epoch), Idle: true}, Decision{}, nil
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	d := c.draft(m, b)
	out := c.heartbeat(d, r)
	return out, c.decision(), nil
}

// admit returns an error if the member may not join the group, or if the request has a wrong member
// epoch.
func (g *Group) admit(m *Member, r *kmsg.ShareGroupHeartbeatRequest) *modern.Refusal {
	switch limit := g.groups.cfg.MaxSize; {
	case m == nil && len(g.list) >= limit:
		return refuse(kerr.GroupMaxSizeReached, "The share group has reached its maximum capacity of %d members.", limit)
	case m == nil && r.MemberEpoch != epochJoin:
		return unknownMember(g.ID, r.MemberID)
	case m == nil || r.MemberEpoch == epochJoin || r.MemberEpoch == m.Epoch:
		return nil
	case r.MemberEpoch > m.Epoch:
		return refuse(kerr.FencedMemberEpoch, "The share group member has a greater member epoch (%d) than the one known by the group coordinator (%d). "+
			"The member must abandon all its partitions and rejoin.", r.MemberEpoch, m.Epoch)
	case r.MemberEpoch == m.Previous: // accepted, because the response with the new epoch may have been lost
		return nil
	default:
		return refuse(kerr.FencedMemberEpoch, "The share group member has a smaller member epoch (%d) than the one known by the group coordinator (%d), "+
			"and it does not match the previous member epoch (%d). The member must abandon all its partitions and rejoin.", r.MemberEpoch, m.Epoch, m.Previous)
	}
}

func unknownMember(group, member string) *modern.Refusal {
	return refuse(kerr.UnknownMemberID, "Member %s is not a member of group %s.", member, group)
}

// idle() returns true if the heartbeat changes nothing and the member has the latest assignment.
func (m *Member) idle(b *HeartbeatRequest) bool {
	r := b.Req
	return !m.absent && r.MemberEpoch == m.Epoch && m.Epoch == m.group.assignmentEpoch && r.SubscribedTopicNames == nil &&
		(r.RackID == nil || sameText(r.RackID, m.Rack)) && b.ClientID == m.ClientID && b.Host == m.Host
}

// draft is a copy of a member with the changes of the current decision.
type draft struct {
	ID string
	Metadata
	MemberState
	old *Member // nil: the member is new
}

// draft returns the member with the metadata from the request. If the metadata has changed, draft also
// writes a record.
func (c *change) draft(m *Member, b *HeartbeatRequest) *draft {
	r := b.Req
	d := &draft{ID: r.MemberID, old: m, Metadata: Metadata{Topics: modern.NoTopics}, MemberState: MemberState{Previous: -1}}
	if m != nil {
		d.Metadata, d.MemberState = m.Metadata, m.MemberState
	}
	if r.RackID != nil {
		d.Rack = r.RackID
	}
	if r.SubscribedTopicNames != nil {
		d.Topics = c.gs.subscriptions.SetOf(r.SubscribedTopicNames)
	}
	d.ClientID, d.Host = b.ClientID, b.Host
	if m == nil || !m.Metadata.equal(&d.Metadata) {
		c.out = append(c.out, memberMetadataRecord(c.g.ID, d.ID, &d.Metadata))
	}
	return d
}

// heartbeat() moves the group and the member to new epochs if necessary. It also requests missing
// partition states, and returns the reply.
func (c *change) heartbeat(d *draft, r *kmsg.ShareGroupHeartbeatRequest) Reply {
	subscribed := d.old == nil || !d.old.Topics.Equal(d.Topics)
	if d.old == nil {
		c.log("member %s joined", d.ID)
	} else if subscribed {
		c.log("member %s subscribes to other topics", d.ID)
	}
	before := d.Assigned
	movedRack := c.gs.cfg.RackAware && d.old != nil && !sameText(d.old.Rack, d.Rack)
	to := c.advance(d, subscribed || movedRack || d.old.absent)
	c.reconcile(d, to)
	c.initializeStates(to)
	out := Reply{Epoch: d.Epoch, Interval: c.g.interval(to.groupEpoch)}
	if c.initialize != nil {
		out.Interval = c.g.rebalanceInterval()
	}
	if r.MemberEpoch == epochJoin || r.SubscribedTopicNames != nil || !d.Assigned.Equal(before) {
		out.Assigned, out.Assignment = d.Assigned, true
	}
	out.Idle = len(c.out) == 0 && !out.Assignment && r.MemberEpoch == d.Epoch
	return out
}

// reconcile gives the member its target assignment.
func (c *change) reconcile(d *draft, to goal) {
	if !to.changed && d.Epoch == to.epoch {
		return
	}
	next := d.MemberState
	if next.Assigned = c.onlySubscribed(to.assignment, d.Topics); d.Epoch != to.epoch {
		next.Previous, next.Epoch = d.Epoch, to.epoch
	} else if next.Assigned.Equal(d.Assigned) {
		return
	}
	d.MemberState = next
	c.out = append(c.out, currentAssignmentRecord(c.g.ID, d.ID, &next))
}

// interval returns the heartbeat interval in ms. The interval is shorter while a new assignment is
// expected.
func (g *Group) interval(epoch int32) int32 {
	if epoch > g.assignmentEpoch || len(g.states.requested) > 0 {
		return g.rebalanceInterval()
	}
	return g.currentSettings().HeartbeatInterval
}

func (g *Group) rebalanceInterval() int32 {
	own := g.currentSettings().HeartbeatInterval
	if g.groups.cfg.RebalanceInterval <= 0 {
		return own
	}
	return min(own, g.groups.cfg.RebalanceInterval)
}

// MaxHold returns how long a heartbeat to the group may be held, in ms: the member's
// heartbeat interval, but at most a third of its session timeout.
func (gs *Groups) MaxHold(group string) int64 {
	g := gs.byID[group]
	if g == nil {
		return 0
	}
	return int64(min(g.currentSettings().HeartbeatInterval, g.currentSettings().SessionTimeout/3))
}

// leave removes a member from its group.
func (gs *Groups) leave(g *Group, r *kmsg.ShareGroupHeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	if g == nil {
		return Reply{}, Decision{}, refuse(kerr.GroupIDNotFound, "Group %s not found.", r.GroupID)
	}
	m := g.members[r.MemberID]
	if m == nil {
		return Reply{}, Decision{}, unknownMember(g.ID, r.MemberID)
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	c.log("member %s left", m.ID)
	c.fence([]*Member{m})
	d := c.decision()
	d.left = m
	return Reply{Epoch: epochLeave}, d, nil
}
