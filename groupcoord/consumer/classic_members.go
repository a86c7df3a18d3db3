package consumer

import (
	"bytes"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A member with the classic protocol rejoins for each step towards its target assignment. As long as a
// step remains, the member's heartbeats are answered with REBALANCE_IN_PROGRESS. JoinGroup performs
// the step and returns the epoch as generation. SyncGroup returns the assignment. Neither request
// waits for other members.
//
// The coordinator assigns the partitions, so the members need no common assignor. Only a downgrade does.

// fromVersionMemberID is the first version of JoinGroup in which a dynamic member receives
// an id before it joins (KIP-394).
const fromVersionMemberID = 4

// JoinClassic is one JoinGroup. The caller has checked the group id and the session
// timeout.
type JoinClassic struct {
	Req      *kmsg.JoinGroupRequest
	ClientID string
	Host     string
	NewID    string // new member id for a client that sends no member id
}

// Joined is the answer to a JoinClassic. If Code is MEMBER_ID_REQUIRED, only MemberID is valid.
type Joined struct {
	MemberID   string
	Generation int32
	Protocol   string
	Code       *kerr.Error
	// rebalance is the member's rebalance timeout in ms. The member has to send SyncGroup within this
	// time. 0 means that there is no limit.
	rebalance int32
}

// JoinClassic handles a JoinGroup to a group with members.
func (gs *Groups) JoinClassic(g *Group, j *JoinClassic, ctx modern.DecisionContext) (Joined, Decision, *modern.Refusal) {
	r := j.Req
	id := r.MemberID
	if id == "" {
		id = j.NewID
	}
	switch full := g.CheckSize(id, r.InstanceID); {
	case !gs.cfg.Upgrade && !gs.cfg.Downgrade:
		return Joined{}, Decision{}, newRefusal(kerr.InconsistentGroupProtocol, "")
	case full != nil:
		return Joined{}, Decision{}, full
	case r.ProtocolType != ProtocolType || len(r.Protocols) == 0:
		return Joined{}, Decision{}, newRefusal(kerr.InconsistentGroupProtocol, "")
	case r.MemberID == "" && r.InstanceID == nil && r.Version >= fromVersionMemberID:
		return Joined{MemberID: id, Code: kerr.MemberIDRequired, Generation: -1}, Decision{}, nil
	}
	sub, ok := subscriptionOf(r.Protocols[0].Metadata)
	if !ok {
		return Joined{}, Decision{}, newRefusal(kerr.InconsistentGroupProtocol, "")
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	d, bad := c.admitClassic(id, r)
	if bad != nil {
		return Joined{}, Decision{}, bad
	}
	replaced := d.replaces
	if r.InstanceID != nil && replaced == nil {
		replaced = g.Static(*r.InstanceID)
	}
	before := d.MemberMetadata
	d.takeClassic(j, sub, gs)
	names := c.subscribe(d, &before)
	pattern, bad := c.updateRegex(d, &before)
	if bad != nil {
		return Joined{}, Decision{}, bad
	}
	changed := names || pattern != regexUnchanged
	epoch := c.advance(func() int64 { return c.hashWith(d, &before) }, changed || c.placementChanged(d, &before))
	out, bad := c.joinClassic(d, replaced, &before, epoch, changed, reportedBy(sub, ctx.Image))
	if bad != nil {
		return Joined{}, Decision{}, bad
	}
	joined := Joined{MemberID: d.ID, Generation: d.Epoch, Protocol: d.Classic.SupportedProtocols[0].Name}
	if !out.Downgraded {
		joined.rebalance = r.RebalanceTimeoutMillis
	}
	return joined, out, nil
}

// joinClassic lets the member take the next step towards its target assignment. If this member
// replaces the last member that uses the consumer protocol, joinClassic converts the group to the
// classic protocol.
func (c *change) joinClassic(d *draft, replaced *Member, before *MemberMetadata, epoch int32, changed bool, reported ReportedPartitions) (Decision, *modern.Refusal) {
	g := c.g
	if replaced == nil || replaced.Classic != nil || !c.gs.downgradesTo(g, d) {
		to := c.retarget(d, before, epoch)
		bad := c.reconcile(d, to, changed, reported)
		return c.decision(), bad
	}
	d.replaces = replaced
	if bad := c.reconcile(d, goal{g.AssignmentEpoch, g.targetOf(d)}, changed, reported); bad != nil {
		return Decision{}, bad
	}
	return c.downgrade(nil, d), nil
}

// downgradesTo reports whether the group can be converted to a classic group when the classic member d
// replaces a member that uses the consumer protocol. The replaced member must be the last one with
// this protocol.
func (gs *Groups) downgradesTo(g *Group, d *draft) bool {
	allSupport := func(p records.ClassicProtocol) bool { return g.protocols[p.Name] == g.classic }
	return gs.cfg.Downgrade && g.classic == len(g.List)-1 && len(g.List) <= gs.cfg.ClassicMaxSize &&
		slices.ContainsFunc(d.Classic.SupportedProtocols, allSupport)
}

// admitClassic returns a draft of the member with this id. If the group does not have this member, the
// draft contains a new member. Unlike a classic group, a consumer group accepts any member id.
func (c *change) admitClassic(id string, r *kmsg.JoinGroupRequest) (*draft, *modern.Refusal) {
	if r.InstanceID == nil || r.MemberID == "" {
		return c.join(id, r.InstanceID, true)
	}
	m, bad := c.g.Sender(id, r.InstanceID)
	if bad != nil {
		return nil, bad
	}
	return draftOf(id, m), nil
}

// takeClassic applies a JoinGroup to the draft.
func (d *draft) takeClassic(j *JoinClassic, sub *kmsg.ConsumerMemberMetadata, gs *Groups) {
	r := j.Req
	d.clearSubscription()
	if r.InstanceID != nil {
		d.Instance = r.InstanceID
	}
	if sub.Rack != nil && *sub.Rack != "" {
		d.Rack = sub.Rack
	}
	if r.RebalanceTimeoutMillis != -1 {
		d.RebalanceTimeout = r.RebalanceTimeoutMillis
	}
	d.Topics = gs.Subscriptions.SetOf(sub.Topics)
	d.ClientID, d.Host = j.ClientID, j.Host
	d.Classic = &records.ClassicMemberMetadata{SessionTimeoutMs: r.SessionTimeoutMillis}
	for i := range r.Protocols {
		d.Classic.SupportedProtocols = append(d.Classic.SupportedProtocols,
			records.ClassicProtocol{Name: r.Protocols[i].Name, Metadata: bytes.Clone(r.Protocols[i].Metadata)})
	}
}

// reportedBy returns the partitions that the member owns according to its metadata.
func reportedBy(sub *kmsg.ConsumerMemberMetadata, img modern.Image) ReportedPartitions {
	out := ReportedPartitions{}
	for i := range sub.OwnedPartitions {
		o := &sub.OwnedPartitions[i]
		if t, ok := img.Topic(o.Topic); ok {
			out = append(out, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.ID, Partitions: o.Partitions})
		}
	}
	return out
}

// ExpectSync starts the timer for the SyncGroup of a member that has joined.
func (gs *Groups) ExpectSync(group string, j Joined, now int64) {
	g := gs.Get(group)
	if g == nil || j.Code != nil || j.rebalance == 0 {
		return
	}
	m := g.Member(j.MemberID)
	if m == nil || m.Classic == nil {
		return
	}
	m.Did(modern.Join)
	m.RestartSession(now)
	m.Expect(modern.Sync, j.rebalance, now)
}

// classicMember returns the member that sent a classic request.
func (g *Group) classicMember(id string, instance *string) (*Member, *kerr.Error) {
	m := g.Member(id)
	if instance != nil {
		m = g.Static(*instance)
	}
	switch {
	case m == nil || id == "": // a static member that has dropped its id must join again
		return nil, kerr.UnknownMemberID
	case m.ID != id:
		return nil, kerr.FencedInstanceID
	case m.Classic == nil:
		return nil, kerr.UnknownMemberID
	default:
		return m, nil
	}
}

// SyncClassic handles a SyncGroup. The answer is the member's current assignment.
func (gs *Groups) SyncClassic(g *Group, r *kmsg.SyncGroupRequest, ctx modern.DecisionContext) ([]byte, *kerr.Error) {
	m, bad := g.classicMember(r.MemberID, r.InstanceID)
	switch {
	case bad != nil:
		return nil, bad
	case r.Generation != m.Epoch:
		return nil, kerr.IllegalGeneration
	case r.ProtocolType != nil && *r.ProtocolType != ProtocolType:
		return nil, kerr.InconsistentGroupProtocol
	case g.AssignmentEpoch > m.Epoch && m.Status != MemberUnrevoked:
		m.expectJoin(ctx.Now)
		return nil, kerr.RebalanceInProgress
	}
	m.Did(modern.Sync)
	m.RestartSession(ctx.Now)
	return classicAssignment(m.Assigned.assignment(), m.Classic.SupportedProtocols[0].Metadata, ctx.Image), nil
}

// heartbeatSender returns the member that sent a Heartbeat in the current generation.
func (g *Group) heartbeatSender(r *kmsg.HeartbeatRequest) (*Member, *kerr.Error) {
	m, bad := g.classicMember(r.MemberID, r.InstanceID)
	if bad == nil && r.Generation != m.Epoch {
		return nil, kerr.IllegalGeneration
	}
	return m, bad
}

// HeartbeatClassic handles a Heartbeat. The member has to rejoin if there is a new target
// assignment, if it has to revoke partitions, or if a partition that it waits for is free.
func (gs *Groups) HeartbeatClassic(g *Group, r *kmsg.HeartbeatRequest, now int64) *kerr.Error {
	m, bad := g.heartbeatSender(r)
	if bad != nil {
		return bad
	}
	m.RestartSession(now)
	return gs.checkRejoin(g, m, now)
}

// checkRejoin returns REBALANCE_IN_PROGRESS if the member has to rejoin.
func (gs *Groups) checkRejoin(g *Group, m *Member, now int64) *kerr.Error {
	if m.Epoch < g.AssignmentEpoch || m.Status == MemberUnrevoked || m.Status == MemberUnreleased && !g.waits(m) {
		m.expectJoin(now)
		return kerr.RebalanceInProgress
	}
	return nil
}

// waits returns true if other members own partitions of the member's target assignment.
func (g *Group) waits(m *Member) bool {
	for _, t := range g.targets[m.ID].assignment {
		for _, p := range t.Partitions {
			if !m.Assigned.has(t.Topic, p) && g.owner(t.Topic, p) != nil {
				return true
			}
		}
	}
	return false
}

// expectJoin starts the rebalance timeout of a member that has to rejoin.
func (m *Member) expectJoin(now int64) {
	if !m.Expects(modern.Join) {
		m.Expect(modern.Join, m.RebalanceTimeout, now)
	}
}

// LeaveClassic handles a LeaveGroup in the form of version 3 and later. The request may also remove
// members that use the consumer protocol, because administrators remove static members with
// LeaveGroup.
func (gs *Groups) LeaveClassic(g *Group, members []kmsg.LeaveGroupRequestMember, ctx modern.DecisionContext) ([]kmsg.LeaveGroupResponseMember, Decision) {
	out := make([]kmsg.LeaveGroupResponseMember, len(members))
	var leaving []*Member
	seen := map[*Member]bool{}
	for i := range members {
		r := &members[i]
		out[i] = kmsg.NewLeaveGroupResponseMember()
		out[i].MemberID, out[i].InstanceID = r.MemberID, r.InstanceID
		m := g.Member(r.MemberID)
		if r.InstanceID != nil {
			m = g.Static(*r.InstanceID)
		}
		switch {
		case m == nil:
			out[i].ErrorCode = kerr.UnknownMemberID.Code
		case r.InstanceID != nil && r.MemberID != "" && m.ID != r.MemberID:
			out[i].ErrorCode = kerr.FencedInstanceID.Code
		case !seen[m]:
			seen[m] = true
			leaving = append(leaving, m)
			g.History.AddReason("member " + m.ID + " left" + reasonOf(r.Reason))
		}
	}
	if len(leaving) == 0 {
		return out, Decision{}
	}
	return out, gs.fence(g, leaving, ctx)
}

func reasonOf(text *string) string {
	if text == nil || *text == "" {
		return ""
	}
	return " (" + *text + ")"
}
