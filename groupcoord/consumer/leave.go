package consumer

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
)

// leave removes a member, or marks a static member as temporarily away.
func (gs *Groups) leave(g *Group, b *HeartbeatRequest, ctx modern.DecisionContext) (Reply, Decision, *modern.Refusal) {
	r := b.Req
	m, bad := g.leaver(r.MemberID, r.InstanceID)
	if bad != nil {
		return Reply{}, Decision{}, bad
	}
	out := Reply{MemberID: r.MemberID, Epoch: r.MemberEpoch}
	if r.InstanceID != nil && r.MemberEpoch == epochLeaveStatic {
		away := m.MemberState
		away.Epoch, away.Revoking, away.Assigned = epochLeaveStatic, nil, away.Assigned.withEpoch(0)
		out.MemberID = m.ID
		d := Decision{Events: []LogEvent{{Group: g.ID, Epoch: g.epoch, Text: "static member " + m.ID + " left temporarily"}}}
		d.Records = append(d.Records, currentAssignmentRecord(g.ID, m.ID, &away))
		return out, d, nil
	}
	g.history.AddReason("member " + m.ID + " left")
	d := gs.fence(g, []*Member{m}, ctx)
	d.left = m
	return out, d, nil
}

// leaver returns the member that leaves.
func (g *Group) leaver(id string, instance *string) (*Member, *modern.Refusal) {
	if instance == nil {
		if m := g.members[id]; m != nil {
			return m, nil
		}
		return nil, g.unknown(id)
	}
	m := g.statics[*instance]
	if m == nil {
		return nil, newRefusal(kerr.UnknownMemberID, fmt.Sprintf("Instance id %s is unknown.", *instance))
	}
	if m.ID != id {
		return nil, fenced(id, *instance, m)
	}
	return m, nil
}

// fence removes members. The group begins a new epoch, or becomes a classic group if only
// classic members remain.
func (gs *Groups) fence(g *Group, out []*Member, ctx modern.DecisionContext) Decision {
	c := &change{gs: gs, g: g, ctx: ctx}
	if gs.downgrades(g, out) {
		return c.downgrade(out, nil, true)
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
	hash := gs.subscriptions.Hash(g.namesWithout(sets, regexes, modern.NoTopics), ctx.Image)
	c.put(epochRecord(g.ID, g.epoch+1, hash))
	c.gs.rebalances++
	g.history.Begin(g.assignmentEpoch, g.epoch+1, "", ctx.Now)
	d := c.decision()
	d.Split = false
	return d
}
