package streams

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/streams/topology"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// HeartbeatRequest is one StreamsGroupHeartbeat that Check has accepted.
type HeartbeatRequest struct {
	Req        *kmsg.StreamsGroupHeartbeatRequest
	ClientID   string
	Host       string
	Connection uint32 // later connections have higher numbers
}

// Heartbeat handles a StreamsGroupHeartbeat. If the group does not exist, a member that joins creates it.
// The records in `before` are appended in one batch with those of the heartbeat.
func (gs *Groups) Heartbeat(b *HeartbeatRequest, before []runtime.Record, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	r := b.Req
	g := gs.Get(r.Group)
	switch {
	case g == nil && r.MemberEpoch != modern.EpochJoin:
		return Reply{}, Decision{}, modern.UnknownMember(r.Group, r.MemberID)
	case g == nil:
		g = gs.newGroup(r.Group)
	}
	c := &change{gs: gs, g: g, ctx: ctx, out: before, topology: g.topology}
	if r.MemberEpoch < 0 {
		return c.leave(r)
	}
	if bad := c.admit(b); bad != nil {
		return Reply{}, Decision{}, bad
	}
	reply, bad := c.heartbeat(b)
	if bad != nil {
		return Reply{}, Decision{}, bad
	}
	d := c.decision()
	d.Split = len(before) == 0 && c.replaced == nil
	return reply, d, nil
}

// admit finds the member, makes its draft, and checks its epoch.
func (c *change) admit(b *HeartbeatRequest) (bad *modern.Refusal) {
	r, g := b.Req, c.g
	if r.MemberEpoch == modern.EpochJoin {
		if m := g.Member(r.MemberID); m != nil {
			if bad = m.reports.Admit(b.Connection, true); bad != nil {
				return bad
			}
		}
		return c.join(r)
	}
	if c.old, bad = g.Sender(r.MemberID, r.InstanceID); bad != nil {
		return bad
	}
	m := c.old
	if bad = m.reports.Admit(b.Connection, m.status == unrevoked && !reportedBy(r).mayHold(m.revoking)); bad != nil {
		return bad
	}
	// The member may send its previous epoch if the answer with the new epoch was lost. All tasks that it
	// reports must then still be assigned to it.
	lost := r.MemberEpoch < m.epoch && r.MemberEpoch == m.previous && reportedBy(r).subsetOf(m.assigned)
	if r.MemberEpoch != m.epoch && !lost {
		return g.Fenced(r.MemberEpoch, m.epoch)
	}
	if g.topology == noTopology { // the append of its record has failed
		return modern.Refuse(kerr.UnknownMemberID, "Group %s has no topology. The member must rejoin.", g.ID)
	}
	c.draft = draftOf(m.ID, m)
	return nil
}

// join admits a member that joins. A static member takes over the tasks of the previous member with its
// instance id, which must have left. A join with that member's own id comes from the same client, which has
// missed the answer or was fenced.
func (c *change) join(r *kmsg.StreamsGroupHeartbeatRequest) *modern.Refusal {
	g := c.g
	var m *Member
	if r.InstanceID != nil {
		m = g.Static(*r.InstanceID)
	}
	if m == nil || m.ID == r.MemberID && m.epoch != modern.EpochLeaveStatic {
		c.old = g.Member(r.MemberID)
		c.draft = draftOf(r.MemberID, c.old)
		return g.CheckSize(r.MemberID, r.InstanceID)
	}
	if other := g.Member(r.MemberID); m.epoch != modern.EpochLeaveStatic || other != nil && other != m {
		return m.Unreleased(r.MemberID, c.ctx.Now)
	}
	c.old, c.replaced, c.draft = m, m, draftOf(r.MemberID, m)
	d := c.draft
	d.epoch, d.previous, d.memberMemory = 0, 0, memberMemory{}
	c.out = append(memberTombstones(c.out, g.ID, m.ID),
		memberRecord(g.ID, d), targetRecord(g.ID, d.ID, g.targets[m.ID]), currentAssignmentRecord(g.ID, d))
	return nil
}

// heartbeat applies the request to the draft, and lets the member take the next step towards its goal.
func (c *change) heartbeat(b *HeartbeatRequest) (Reply, *modern.Refusal) {
	r, g, d := b.Req, c.g, c.draft
	was := d.assigned
	reported := reportedBy(r)
	if bad := c.accept(b, reported); bad != nil {
		return Reply{}, bad
	}
	if reported != nil && r.MemberEpoch == d.epoch && d.status != unrevoked && !reported.differsFrom(was) {
		d.confirmed = true
	}
	c.delayed = g.delayTimer.IsSet() || g.IsEmpty() && g.ownSettings().InitialDelay > 0
	c.advance()
	if bad := c.reconcile(b, reported); bad != nil {
		return Reply{}, bad
	}
	c.recordRebalance()
	if r.ShutdownApplication {
		g.requestShutdown(d.ID)
	}
	reply := c.reply(b, was)
	if c.old == nil || c.replaced != nil {
		c.gs.joining[g.ID] = joiner{g, d.ID, d.memberMemory, g.IsEmpty()}
		return reply, nil
	}
	c.old.RestartSession(c.ctx.Now)
	learned := d.noWarmups != c.old.noWarmups
	c.old.memberMemory = d.memberMemory
	if learned || r.TaskOffsets != nil || r.TaskEndOffsets != nil {
		g.reviewPlan(c.old, learned, c.ctx.Now)
	}
	return reply, nil
}

// accept applies the member's metadata, topology and offsets.
func (c *change) accept(b *HeartbeatRequest, reported *reportedTasks) (bad *modern.Refusal) {
	r, d := b.Req, c.draft
	if bad = c.acceptMetadata(b); bad != nil {
		return bad
	}
	if r.Topology != nil {
		if bad = c.acceptTopology(topology.FromRequest(r.Topology)); bad != nil {
			return bad
		}
	}
	if bad = c.currentLayout().bad; bad != nil {
		return bad
	}
	if bad = c.currentLayout().checkTasks(reported); bad != nil {
		return bad
	}
	d.noWarmups = r.Version == 0
	if d.offsets, bad = offsetsOf(r.TaskOffsets, d.offsets); bad != nil {
		return bad
	}
	d.endOffsets, bad = offsetsOf(r.TaskEndOffsets, d.endOffsets)
	return bad
}

// acceptMetadata writes the member's metadata if it has changed. For a static member, only the parts that
// an assignment depends on begin a new epoch.
func (c *change) acceptMetadata(b *HeartbeatRequest) *modern.Refusal {
	r, d := b.Req, c.draft
	was, is := d.metadata, &d.metadata
	is.ClientID, is.ClientHost = b.ClientID, b.Host
	is.InstanceID, is.RackID = cmp.Or(r.InstanceID, is.InstanceID), cmp.Or(r.RackID, is.RackID)
	is.ProcessID = *cmp.Or(r.ProcessID, &is.ProcessID)
	if r.RebalanceTimeoutMillis != -1 {
		is.RebalanceTimeoutMs = r.RebalanceTimeoutMillis
	}
	if r.Topology != nil {
		is.TopologyEpoch, is.UserEndpoint = r.Topology.Epoch, nil
	}
	if e := r.UserEndpoint; e != nil {
		is.UserEndpoint = &records.Endpoint{Host: e.Host, Port: e.Port}
	}
	if r.ClientTags != nil {
		var bad *modern.Refusal
		if is.ClientTags, bad = tagsOf(r.ClientTags); bad != nil {
			return bad
		}
	}
	placed := was.TopologyEpoch == is.TopologyEpoch && modern.Same(was.RackID, is.RackID) && was.ProcessID == is.ProcessID && slices.Equal(was.ClientTags, is.ClientTags)
	if c.old != nil && placed && modern.Same(was.InstanceID, is.InstanceID) && was.ClientID == is.ClientID && was.ClientHost == is.ClientHost &&
		was.RebalanceTimeoutMs == is.RebalanceTimeoutMs && modern.Same(was.UserEndpoint, is.UserEndpoint) {
		return nil
	}
	c.out = append(c.out, memberRecord(c.g.ID, d))
	switch {
	case c.old == nil:
		c.addReason("member " + d.ID + " joined")
	case r.InstanceID == nil || !placed:
		c.addReason("member " + d.ID + " has changed")
	}
	return nil
}

// tagsOf returns client tags in the order of their keys.
func tagsOf(list []kmsg.StreamsGroupHeartbeatRequestClientTag) ([]records.KeyValue, *modern.Refusal) {
	out := make([]records.KeyValue, len(list))
	for i := range list {
		out[i] = records.KeyValue{Key: list[i].Key, Value: list[i].Value}
	}
	slices.SortFunc(out, func(a, b records.KeyValue) int { return strings.Compare(a.Key, b.Key) })
	for i := 1; i < len(out); i++ {
		if out[i].Key == out[i-1].Key {
			return nil, invalid("ClientTags contain the key " + out[i].Key + " twice.")
		}
	}
	return out, nil
}

// acceptTopology stores the first topology of a group. Unlike Kafka, it also accepts a changed topology
// if the group is empty, so that a new release of an application keeps its offsets.
func (c *change) acceptTopology(t *topology.Topology) *modern.Refusal {
	switch own := c.g.topology; {
	case own == noTopology:
	case t.Epoch < own.Epoch || topology.Equal(t, own.Topology):
		return nil
	case !c.g.IsEmpty():
		return modern.Refuse(kerr.InvalidRequest, "Topology updates are not supported while the group has members, and group %s has %d. "+
			"Stop all instances, wait until the group is empty, and start them with the new topology.", c.g.ID, c.g.Members())
	default:
		c.addReason("the topology has changed")
		c.log("accepted a changed topology from member " + c.draft.ID)
	}
	c.topology = c.gs.indexTopology(t)
	c.out = append(c.out, modern.Put(&records.StreamsGroupTopologyKey{GroupID: c.g.ID}, t))
	return nil
}

// requestShutdown tells all members to end their processes, until the group is empty.
func (g *Group) requestShutdown(member string) {
	if g.shutdownBy == "" {
		g.shutdownBy = member
	}
}

// leave removes a member, or marks a static member as temporarily away.
func (c *change) leave(r *kmsg.StreamsGroupHeartbeatRequest) (Reply, Decision, *modern.Refusal) {
	g := c.g
	if r.ShutdownApplication && !g.IsEmpty() { // also from a member that was fenced meanwhile
		g.requestShutdown(r.MemberID)
	}
	m, bad := g.Sender(r.MemberID, r.InstanceID)
	if bad != nil {
		return Reply{}, Decision{}, bad
	}
	reply := Reply{Reply: modern.Reply{MemberID: m.ID, Epoch: r.MemberEpoch}}
	if r.MemberEpoch == modern.EpochLeaveStatic {
		away := draftOf(m.ID, m)
		away.epoch, away.revoking, away.assigned = modern.EpochLeaveStatic, nil, slices.Clone(m.assigned)
		for i := range away.assigned {
			away.assigned[i].since = 0
		}
		c.out = append(c.out, currentAssignmentRecord(g.ID, away))
		c.log("static member " + m.ID + " left temporarily")
		return reply, c.decision(), nil
	}
	g.History.AddReason("member " + m.ID + " left")
	d := c.fence([]*Member{m})
	d.Left = &m.Member
	return reply, d, nil
}
