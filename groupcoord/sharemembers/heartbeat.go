package sharemembers

import (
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
}

// Reply is the answer to a heartbeat.
type Reply struct {
	modern.Reply
	Assigned assignor.Assignment
}

// maxMemberID is the largest length of a member id. A UUID in text form has this length.
const maxMemberID = 36

// Check validates a request independently of its group.
func Check(r *kmsg.ShareGroupHeartbeatRequest) *modern.Refusal {
	switch {
	case r.MemberID == "" || utf8.RuneCountInString(r.MemberID) > maxMemberID:
		return &modern.Refusal{Error: kerr.InvalidRequest}
	case modern.Blank(r.MemberID):
		return modern.Refuse(kerr.InvalidRequest, "MemberId can't be empty.")
	case modern.Blank(r.GroupID):
		return modern.Refuse(kerr.InvalidRequest, "GroupId can't be empty.")
	case r.RackID != nil && modern.Blank(*r.RackID):
		return modern.Refuse(kerr.InvalidRequest, "RackId can't be empty.")
	case r.MemberEpoch == modern.EpochJoin && len(r.SubscribedTopicNames) == 0:
		return modern.Refuse(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case r.MemberEpoch < modern.EpochLeave:
		return modern.Refuse(kerr.InvalidRequest, "MemberEpoch is invalid.")
	}
	return nil
}

// Heartbeat handles a ShareGroupHeartbeat that Check has accepted. If the group does not exist, the
// first member that joins creates the group.
func (gs *Groups) Heartbeat(b *HeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	r := b.Req
	g := gs.Get(r.GroupID)
	switch {
	case g == nil && r.MemberEpoch != modern.EpochJoin:
		return Reply{}, Decision{}, modern.UnknownMember(r.GroupID, r.MemberID)
	case r.MemberEpoch == modern.EpochLeave:
		return gs.leave(g, r, ctx)
	case g == nil:
		g = gs.createGroup(r.GroupID)
	}
	m := g.Member(r.MemberID)
	if bad := g.admit(r); bad != nil {
		return Reply{}, Decision{}, bad
	}
	if m != nil {
		m.RestartSession(ctx.Now)
		g.heard(m, ctx.Now)
	}
	if m != nil && g.idle(m, b) {
		return Reply{Reply: modern.Reply{MemberID: m.ID, Epoch: m.Epoch, Interval: g.interval(g.Epoch)}}, Decision{}, nil
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	d := c.draft(m, b)
	out := c.heartbeat(d, r)
	return out, c.decision(), nil
}

// admit returns an error if the member may not join the group, or if the request has a wrong member
// epoch.
func (g *Group) admit(r *kmsg.ShareGroupHeartbeatRequest) *modern.Refusal {
	if bad := g.CheckSize(r.MemberID, nil); bad != nil || r.MemberEpoch == modern.EpochJoin {
		return bad
	}
	switch m, bad := g.Sender(r.MemberID, nil); {
	case bad != nil || r.MemberEpoch == m.Epoch:
		return bad
	case r.MemberEpoch > m.Epoch:
		return g.Fenced(r.MemberEpoch, m.Epoch)
	case r.MemberEpoch == m.Previous: // accepted, because the response with the new epoch may have been lost
		return nil
	default:
		return modern.Refuse(kerr.FencedMemberEpoch, "The share group member has a smaller member epoch (%d) than the one known by the group coordinator (%d), "+
			"and it does not match the previous member epoch (%d). The member must abandon all its partitions and rejoin.", r.MemberEpoch, m.Epoch, m.Previous)
	}
}

// idle() returns true if the heartbeat changes nothing and the member has the latest assignment.
func (g *Group) idle(m *Member, b *HeartbeatRequest) bool {
	r := b.Req
	isCurrent := !m.absent && !m.lentUnsent && r.MemberEpoch == m.Epoch && m.Epoch == g.AssignmentEpoch
	sameRack := r.RackID == nil || modern.Same(r.RackID, m.Rack)
	sameClient := b.ClientID == m.ClientID && b.Host == m.Host
	return isCurrent && r.SubscribedTopicNames == nil && sameRack && sameClient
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
		d.Topics = c.gs.Subscriptions.SetOf(r.SubscribedTopicNames)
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
	missed := r.MemberEpoch != d.Epoch // the answer with its epoch was lost
	movedRack := c.gs.cfg.RackAware && d.old != nil && !modern.Same(d.old.Rack, d.Rack)
	to := c.advance(d, subscribed || movedRack || d.old.absent)
	c.reconcile(d, to)
	c.initializeStates(to, nil)
	out := Reply{Reply: modern.Reply{MemberID: d.ID, Epoch: d.Epoch, Interval: c.g.interval(to.groupEpoch)}}
	if c.initialize != nil {
		out.Interval = c.g.RebalanceInterval()
	}
	asked := r.MemberEpoch == modern.EpochJoin || missed || r.SubscribedTopicNames != nil
	changed := !d.Assigned.Equal(before) || d.old != nil && d.old.lentUnsent
	if asked || changed {
		out.Assigned, out.Assignment = c.assignmentToSend(d), true
	}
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
	if epoch > g.AssignmentEpoch || len(g.states.requested) > 0 {
		return g.RebalanceInterval()
	}
	return g.Settings().HeartbeatInterval
}

// leave removes a member from its group.
func (gs *Groups) leave(g *Group, r *kmsg.ShareGroupHeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	m, bad := g.Sender(r.MemberID, nil)
	if bad != nil {
		return Reply{}, Decision{}, bad
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	c.log("member %s left", m.ID)
	c.fence([]*Member{m})
	d := c.decision()
	d.Left = &m.Member
	return Reply{Reply: modern.Reply{MemberID: m.ID, Epoch: modern.EpochLeave}}, d, nil
}
