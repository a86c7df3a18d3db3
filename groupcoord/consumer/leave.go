package consumer

import (
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// leave removes a member, or marks a static member as temporarily away.
func (gs *Groups) leave(g *Group, b *HeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	r := b.Req
	m, bad := g.Sender(r.MemberID, r.InstanceID)
	if bad != nil {
		return Reply{}, Decision{}, bad
	}
	out := Reply{Reply: modern.Reply{MemberID: m.ID, Epoch: r.MemberEpoch}}
	if r.InstanceID != nil && r.MemberEpoch == modern.EpochLeaveStatic {
		away := m.MemberState
		away.Epoch, away.Revoking, away.Assigned = modern.EpochLeaveStatic, nil, away.Assigned.withEpoch(0)
		d := Decision{Decision: modern.Decision{
			Records: []runtime.Record{currentAssignmentRecord(g.ID, m.ID, &away)},
			Events:  []modern.LogEvent{{Group: g.ID, Epoch: g.Epoch, Text: "static member " + m.ID + " left temporarily"}},
		}}
		return out, d, nil
	}
	g.History.AddReason("member " + m.ID + " left")
	d := gs.fence(g, []*Member{m}, ctx)
	d.Left = &m.Member
	return out, d, nil
}

// fence removes members. The group begins a new epoch, or becomes a classic group if only
// classic members remain.
func (gs *Groups) fence(g *Group, out []*Member, ctx modern.DecisionContext) Decision {
	c := &change{gs: gs, g: g, ctx: ctx}
	if gs.downgrades(g, out) {
		return c.downgrade(out, nil)
	}
	sets, regexes := map[*modern.Set]int{}, map[string]int{}
	for _, m := range out {
		c.out = memberTombstones(c.out, g.ID, m.ID)
		sets[m.Topics]++
		if r := m.regex(); r != "" {
			regexes[r]++
		}
	}
	for _, re := range sortedKeys(regexes) {
		if g.regexes[re] == regexes[re] {
			c.put(regexTombstone(g.ID, re))
		}
	}
	hash := c.hashWithout(sets, regexes, modern.NoTopics)
	c.put(epochRecord(g.ID, g.Epoch+1, hash))
	c.gs.CountRebalance()
	g.History.Begin(g.AssignmentEpoch, g.Epoch+1, "", ctx.Now)
	d := c.decision()
	d.Split = false
	return d
}
