package consumer

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HeartbeatRequest is one ConsumerGroupHeartbeat that the method Config.Check has accepted.
type HeartbeatRequest struct {
	Req        *kmsg.ConsumerGroupHeartbeatRequest
	ClientID   string
	Host       string
	Connection uint32 // later connections have higher numbers
	// NewID is the new member id for a client that sends no member id.
	NewID string
	// Describes reports whether the client may describe a topic; nil = all topics.
	Describes func(topic string) bool
}

// Reply is the answer to a heartbeat.
type Reply struct {
	modern.Reply
	Assigned Ownership
}

// Check validates a request independently of its group.
func (cfg *Config) Check(r *kmsg.ConsumerGroupHeartbeatRequest) *modern.Refusal {
	invalid := func(text string) *modern.Refusal { return newRefusal(kerr.InvalidRequest, text) }
	switch {
	case (r.Version >= 1 || r.MemberEpoch > 0 || r.MemberEpoch == modern.EpochLeave) && blank(&r.MemberID):
		return invalid("MemberId can't be empty.")
	case blank(&r.Group):
		return invalid("GroupId can't be empty.")
	case blank(r.InstanceID):
		return invalid("InstanceId can't be empty.")
	case blank(r.RackID):
		return invalid("RackId can't be empty.")
	case r.MemberEpoch == modern.EpochJoin && r.RebalanceTimeoutMillis == -1:
		return invalid("RebalanceTimeoutMs must be provided in first request.")
	case r.MemberEpoch == modern.EpochJoin && (r.Topics == nil || len(r.Topics) > 0):
		return invalid("TopicPartitions must be empty when (re-)joining.")
	case r.MemberEpoch == modern.EpochJoin && r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
		return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case r.MemberEpoch == modern.EpochLeaveStatic && r.InstanceID == nil:
		return invalid("InstanceId can't be null.")
	case r.MemberEpoch < modern.EpochLeaveStatic:
		return invalid("MemberEpoch is invalid.")
	case r.ServerAssignor != nil && !slices.Contains(cfg.Assignors, *r.ServerAssignor):
		return newRefusal(kerr.UnsupportedAssignor, "ServerAssignor "+*r.ServerAssignor+" is not supported. Supported assignors: "+
			strings.Join(cfg.Assignors, ", ")+".")
	}
	return nil
}

// blank reports whether an optional text is set, but contains no visible characters.
func blank(s *string) bool { return s != nil && modern.Blank(*s) }

// Heartbeat handles a ConsumerGroupHeartbeat that the method Config.Check has accepted. If the group
// is new, the caller got the group g from Create or Upgrade. The parameter `before` contains the
// records that Upgrade returned, or is nil. These records are appended in one batch with the records
// of the heartbeat.
func (gs *Groups) Heartbeat(g *Group, b *HeartbeatRequest, before []runtime.Record, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	if b.Req.MemberEpoch == modern.EpochLeave || b.Req.MemberEpoch == modern.EpochLeaveStatic {
		return gs.leave(g, b, ctx)
	}
	r := b.Req
	m := g.Member(r.MemberID)
	if m != nil {
		revoked := m.Status == MemberUnrevoked && !b.reported().intersects(m.Revoking)
		if bad := m.reports.Admit(b.Connection, revoked || r.MemberEpoch == modern.EpochJoin); bad != nil {
			return Reply{}, Decision{}, bad
		}
	}
	missed := m != nil && m.mayLackAssignment(b)
	if m != nil && !missed && idle(g, m, b, ctx.Now) {
		m.RestartSession(ctx.Now)
		m.recordReport(b)
		g.setDescribes(m.regex(), b, ctx.Now)
		return g.nothingNew(m, ctx.Now), Decision{}, nil
	}
	c := &change{gs: gs, g: g, ctx: ctx, out: before}
	var was MemberState
	d, bad := c.admit(b)
	if bad == nil {
		was = d.MemberState
		if d.old != nil && d.replaces == nil {
			d.old.RestartSession(ctx.Now)
		}
		bad = c.heartbeat(b, d)
	}
	if bad != nil {
		delete(gs.unwritten, g.ID)
		return Reply{}, Decision{}, bad
	}
	g.setDescribes(d.regex(), b, ctx.Now)
	out := c.decision()
	out.Split = len(before) == 0
	d.remind = d.remind || missed
	return c.reply(d, &was, r), out, nil
}

// mayLackAssignment reports whether the answer with the member's assignment may have been lost. franz-go and
// librdkafka then repeat the same heartbeat on a new connection, without asking for the assignment.
func (m *Member) mayLackAssignment(b *HeartbeatRequest) bool {
	confirmed := m.reports.Started && m.Status != MemberUnrevoked
	return b.Req.MemberEpoch != m.Epoch || !confirmed && m.sentOn != b.Connection
}

// AssignmentSent must be called when an answer with a member's assignment is sent.
func (gs *Groups) AssignmentSent(group, member string, connection uint32) {
	if g := gs.Get(group); g != nil && g.Member(member) != nil {
		g.Member(member).sentOn = connection
	}
}

// reported returns the partitions that the member reports.
func (b *HeartbeatRequest) reported() ReportedPartitions { return b.Req.Topics }

// recordReport updates m.reports.
func (m *Member) recordReport(b *HeartbeatRequest) {
	switch r := b.reported(); {
	case b.Req.MemberEpoch == modern.EpochJoin:
		m.reports.Joined()
	case r == nil || m.reports.Started:
	case r.covers(m.Assigned) && r.covers(m.Revoking):
		m.reports.Complete()
	default:
		m.reports.Incomplete(min(r.countIn(m.Assigned), m.Assigned.count()))
	}
}

// draft is a copy of a member with the changes of the current decision.
type draft struct {
	ID string
	MemberMetadata
	MemberState
	old      *Member // nil: the member is new
	replaces *Member // the static member that this member replaces
	starting bool    // see step.starting
	delayed  bool    // a revocation waits for a newer report
	remind   bool    // the reply repeats the assignment
}

// change collects the records, reasons and log event of one decision about a group.
type change struct {
	gs       *Groups
	g        *Group
	ctx      modern.DecisionContext
	out      []runtime.Record
	reasons  []string // for a new group epoch
	event    modern.LogEvent
	together int // see modern.Decision.Together
}

func (c *change) put(r runtime.Record) { c.out = append(c.out, r) }

// addReason adds a reason for a new group epoch.
func (c *change) addReason(format string, args ...any) {
	c.reasons = append(c.reasons, fmt.Sprintf(format, args...))
}

func (c *change) decision() Decision {
	d := Decision{Decision: modern.Decision{Group: c.g.ID, Records: c.out, Split: true, Together: c.together}}
	if c.event.Text != "" {
		d.Events = []modern.LogEvent{c.event}
	}
	return d
}

// idle reports whether the heartbeat and its answer contain nothing new. Nearly all
// heartbeats are idle.
func idle(g *Group, m *Member, b *HeartbeatRequest, now int64) bool {
	r := b.Req
	return r.MemberEpoch == m.Epoch && m.Epoch > 0 && m.Classic == nil &&
		(r.InstanceID == nil || modern.Same(r.InstanceID, m.Instance)) && r.RackID == nil && r.RebalanceTimeoutMillis == -1 &&
		r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil && r.ServerAssignor == nil &&
		m.ClientID == b.ClientID && m.Host == b.Host && (g.isCurrent(m) || g.skipsEpoch(m, now))
}

// isCurrent reports whether the group needs no assignment, and the member can take no step.
func (g *Group) isCurrent(m *Member) bool {
	return g.Epoch == g.AssignmentEpoch && g.hashKnown() && (m.reconciledTo(g.AssignmentEpoch) || m.settled)
}

// skipsEpoch reports whether a member of a very large group has its target, and may wait for the next assignment. During a
// rolling deployment, every member would otherwise write a record for every assignment.
func (g *Group) skipsEpoch(m *Member, now int64) bool {
	sameTopic := func(has OwnedTopic, target assignor.TopicPartitions) bool {
		return has.Topic == target.Topic && slices.Equal(has.Partitions, target.Partitions)
	}
	if !g.IsVeryLarge() || m.Status != MemberStable {
		return false
	}
	mayWait := g.Epoch > g.AssignmentEpoch || g.awaitsTurn(m, now)
	return mayWait && slices.EqualFunc(m.Assigned, g.targets[m.ID].assignment, sameTopic)
}

// awaitsTurn spreads the records with a new epoch over the group's own heartbeat interval. All at once, they would delay
// the members whose partitions move.
func (g *Group) awaitsTurn(m *Member, now int64) bool {
	index, _ := g.IndexOf(m.ID)
	delay := int64(g.Settings().HeartbeatInterval) * int64(index) / int64(len(g.List))
	return m.Epoch < g.AssignmentEpoch && now >= g.AssignedAt && now < g.AssignedAt+delay
}

// admit returns a draft of the member, or of a new member, and checks the member's epoch.
func (c *change) admit(b *HeartbeatRequest) (*draft, *modern.Refusal) {
	r, g := b.Req, c.g
	id := r.MemberID
	if bad := g.CheckSize(id, r.InstanceID); bad != nil {
		return nil, bad
	}
	if id == "" {
		id = b.NewID
	}
	if r.MemberEpoch == modern.EpochJoin {
		return c.join(id, r.InstanceID, false)
	}
	m, bad := g.Sender(id, r.InstanceID)
	if bad != nil {
		return nil, bad
	}
	// The member may send its previous epoch if the answer with the new epoch was lost. All partitions
	// that it reports must then still be assigned to it. Without a report, it has what it had when the epoch began.
	lost := r.MemberEpoch < m.Epoch && r.MemberEpoch == m.Previous && ReportedPartitions(r.Topics).subsetOf(m.Assigned)
	if r.MemberEpoch != m.Epoch && !lost {
		return nil, g.Fenced(r.MemberEpoch, m.Epoch)
	}
	return draftOf(id, m), nil
}

// draftOf returns a draft of m, or of a new member if m is nil.
func draftOf(id string, m *Member) *draft {
	if m == nil {
		return &draft{ID: id, MemberMetadata: MemberMetadata{Topics: modern.NoTopics, Regex: new(""), RebalanceTimeout: -1}, MemberState: MemberState{Previous: -1}}
	}
	return &draft{ID: id, MemberMetadata: m.MemberMetadata, MemberState: m.MemberState, old: m}
}

// join returns a draft of a member that joins. A static member replaces the previous member with its
// instance id. If both members use the consumer protocol, the previous member must have left. A join with that
// member's own id comes from the same client, which has missed the answer or was fenced.
func (c *change) join(id string, instance *string, classic bool) (*draft, *modern.Refusal) {
	if instance == nil || c.g.Static(*instance) == nil {
		return draftOf(id, c.g.Member(id)), nil
	}
	m := c.g.Static(*instance)
	switch {
	case classic || m.Classic != nil || m.Epoch == modern.EpochLeaveStatic:
		return c.replace(m, id), nil
	case m.ID == id:
		return draftOf(id, m), nil
	}
	return nil, m.Unreleased(id, c.ctx.Now)
}

// replace returns a draft for a client that has rejoined with the instance id of the static member m.
// The draft has the state of m and the new member id of the client.
func (c *change) replace(m *Member, id string) *draft {
	d := draftOf(id, m)
	d.replaces = m
	d.Epoch, d.Previous = 0, 0
	c.out = memberTombstones(c.out, c.g.ID, m.ID)
	c.put(memberMetadataRecord(c.g.ID, id, &d.MemberMetadata))
	c.put(targetRecord(c.g.ID, id, c.g.targets[m.ID].assignment))
	c.put(currentAssignmentRecord(c.g.ID, id, &d.MemberState))
	return d
}

// heartbeat applies the request to the draft, and lets the member take the next step towards its
// target assignment.
func (c *change) heartbeat(b *HeartbeatRequest, d *draft) *modern.Refusal {
	r := b.Req
	before := d.MemberMetadata
	if r.MemberEpoch == modern.EpochJoin {
		d.clearSubscription()
	}
	if r.InstanceID != nil {
		d.Instance = r.InstanceID
	}
	if r.RackID != nil {
		d.Rack = r.RackID
	}
	if r.RebalanceTimeoutMillis != -1 {
		d.RebalanceTimeout = r.RebalanceTimeoutMillis
	}
	if r.ServerAssignor != nil {
		d.Assignor = r.ServerAssignor
	}
	if r.SubscribedTopicNames != nil {
		d.Topics = c.gs.Subscriptions.SetOf(r.SubscribedTopicNames)
	}
	if r.SubscribedTopicRegex != nil {
		d.Regex = r.SubscribedTopicRegex
	}
	d.ClientID, d.Host, d.Classic = b.ClientID, b.Host, nil
	names := c.subscribe(d, &before)
	pattern, bad := c.updateRegex(d, &before)
	if bad != nil {
		return bad
	}
	bump := names || pattern == regexResolved || c.g.needsOwnAssignment || c.placementChanged(d, &before)
	epoch := c.advance(func() int64 { return c.hashWith(d, &before) }, bump)
	goal := c.retarget(d, &before, epoch)
	if d.old != nil {
		d.old.recordReport(b)
		d.starting = !d.old.reports.Started && r.MemberEpoch != modern.EpochJoin
	}
	return c.reconcile(d, goal, names || pattern != regexUnchanged, b.reported())
}

// clearSubscription is called for a join, in which a missing field means "none" and not "unchanged". A static member
// would otherwise inherit the settings that its new version has dropped.
func (d *draft) clearSubscription() {
	d.Topics = modern.NoTopics
	d.Regex = new("")
	d.Rack = nil
	d.Assignor = nil
}

// placementChanged reports whether the decision changes an input of the assignor other than the topics. These inputs only
// choose between members, so they do not matter in a group with one member.
func (c *change) placementChanged(d *draft, before *MemberMetadata) bool {
	others := len(c.g.List)
	if d.old != nil {
		others--
	}
	switch {
	case others == 0:
		return false
	case d.old != nil && !modern.Same(d.Rack, before.Rack):
		c.addReason("member %s is in another rack", d.ID)
	case !modern.Same(d.Assignor, before.Assignor) && c.g.assignorWith(d, before) != c.g.Assignor():
		c.addReason("the assignor changed to %s", c.g.assignorWith(d, before))
	default:
		return false
	}
	return true
}

// subscribe writes the member's metadata if it has changed. It reports whether the subscribed topic
// names have changed.
func (c *change) subscribe(d *draft, before *MemberMetadata) bool {
	isNew := d.old == nil
	if !isNew && d.MemberMetadata.equal(before) {
		return false
	}
	c.put(memberMetadataRecord(c.g.ID, d.ID, &d.MemberMetadata))
	changed := !d.Topics.Equal(before.Topics)
	switch {
	case isNew:
		c.addReason("member %s joined", d.ID)
	case d.replaces != nil:
		c.addReason("static member %s came back as %s", d.replaces.ID, d.ID)
	case changed:
		c.addReason("member %s subscribes to other topics", d.ID)
	}
	return changed
}

// goal is a target assignment and its epoch.
type goal struct {
	epoch      int32
	assignment assignor.Assignment
}

// reconcile lets the member take one step towards the goal.
func (c *change) reconcile(d *draft, to goal, changed bool, reported ReportedPartitions) *modern.Refusal {
	if !changed && d.reconciledTo(to.epoch) {
		return nil
	}
	if m := d.old; !changed && d.replaces == nil && m != nil && m.settled && to.epoch == c.g.AssignmentEpoch {
		return nil
	}
	s := step{
		group: c.g, from: d.MemberState, subscription: c.g.subscriptionOf(&d.MemberMetadata),
		epoch: to.epoch, target: to.assignment, changed: changed, reported: reported, starting: d.starting, image: c.ctx.Image,
	}
	next, bad := s.take()
	if bad != nil {
		return bad
	}
	if !next.equal(&d.MemberState) {
		if d.old != nil && !d.mayTake(&s, &next, c.ctx.Now) {
			return nil
		}
		d.MemberState = next
		c.put(currentAssignmentRecord(c.g.ID, d.ID, &d.MemberState))
		return nil
	}
	if d.old != nil && d.replaces == nil && d.Status == MemberUnreleased {
		d.old.settled = true // until a partition is released, or its target changes
	}
	return nil
}

// mayTake reports whether the member may take the step to the next state now, and records the step in its reports.
func (d *draft) mayTake(s *step, next *MemberState, now int64) bool {
	reports := &d.old.reports
	if d.Status == MemberUnrevoked {
		if s.acknowledges(&s.from) {
			reports.Complete()
		}
	} else if d.starting && slices.ContainsFunc(next.Revoking, func(w OwnedTopic) bool { return s.subscribes(w.Topic) }) {
		if d.delayed, d.remind = reports.Delays(next.Assigned.count(), now, d.RebalanceTimeout); d.delayed {
			return false
		}
	}
	if !d.Assigned.contains(next.Assigned) {
		reports.Gained(d.Assigned.count())
	}
	return true
}

// intervalOf returns a member's heartbeat interval in ms. The members that wait for partitions have a short one also in a very
// large group.
func (g *Group) intervalOf(id string, m *MemberState, now int64) int32 {
	if g.State() == Stable {
		return g.Interval(true, now)
	}
	if _, hasTarget := g.targets[id]; hasTarget && m.Status != MemberUnreleased {
		return g.Interval(false, now)
	}
	return g.WaitInterval(g.unreleased + max(len(g.List)-len(g.targets), 0))
}

// nothingNew answers an idle heartbeat.
func (g *Group) nothingNew(m *Member, now int64) Reply {
	return Reply{Reply: modern.Reply{MemberID: m.ID, Epoch: m.Epoch, Interval: g.intervalOf(m.ID, &m.MemberState, now)}}
}

// reply returns the answer to a heartbeat. The answer contains the member's state after the decision.
// It includes the assignment if the member joins, if the request has all fields set, or if the
// assignment has changed.
func (c *change) reply(d *draft, was *MemberState, r *kmsg.ConsumerGroupHeartbeatRequest) Reply {
	full := r.RebalanceTimeoutMillis != -1 && (r.SubscribedTopicNames != nil || r.SubscribedTopicRegex != nil) && r.Topics != nil
	out := Reply{Reply: modern.Reply{MemberID: d.ID, Epoch: d.Epoch, Interval: c.g.intervalOf(d.ID, &d.MemberState, c.ctx.Now)}}
	if r.MemberEpoch == modern.EpochJoin || full || d.remind || !d.Assigned.equal(was.Assigned) {
		out.Assigned, out.Assignment = d.Assigned, true
	}
	return out
}
