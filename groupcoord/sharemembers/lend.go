package sharemembers

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// In a large group with options, all members of a partition may be busy while others are idle. The coordinator then lends
// the partition to idle members. That changes no epoch and is not stored: members may share partitions, and the leader
// asks again if a member has not got the partition.

// maxLent limits the partitions that one member has borrowed. It keeps them until it is idle and needed elsewhere, because
// a client may drop its answers for a partition that it loses.
const maxLent = 8

// Gone returns those of some members that are not in the group. g may be nil.
func (g *Group) Gone(members []string) []string {
	return slices.DeleteFunc(slices.Clone(members), func(id string) bool { return g != nil && g.Member(id) != nil })
}

// Lend divides idle members among the partitions whose jobs wait. They learn of it with their next heartbeats.
func (gs *Groups) Lend(w *extensions.Workers, ctx modern.DecisionContext) {
	g := gs.Get(w.Group)
	if g == nil || g.overlap != assignor.Wide {
		return
	}
	c := &change{gs: gs, g: g, ctx: ctx}
	idle := slices.Clone(w.Idle)
	for i, u := range w.Unserved {
		left := len(w.Unserved) - i
		// A member that looks idle may work for another broker, so each job gets two.
		wanted := min(2*u.Jobs, int64((len(idle)+left-1)/left))
		for j := len(idle) - 1; j >= 0 && wanted > 0; j-- {
			if c.lend(g.Member(idle[j]), ids.TopicIDPartition{Topic: u.TopicID, Partition: u.Partition}) {
				idle = slices.Delete(idle, j, j+1)
				wanted--
			}
		}
	}
}

// lend gives a partition to a member that may read it and does not have it yet. m may be nil.
func (c *change) lend(m *Member, tp ids.TopicIDPartition) bool {
	t, exists := c.ctx.Image.TopicByID(tp.Topic)
	mayRead := m != nil && exists && m.Topics.Has(t.Name)
	if !mayRead || m.Assigned.Has(tp) || slices.Contains(m.lent, tp) {
		return false
	}
	if c.gs.cfg.RackAware && m.Rack != nil && *m.Rack != preferredRack(c.ctx.Image, tp.Topic, tp.Partition) {
		return false
	}
	m.lent = append(m.lent[max(0, len(m.lent)+1-maxLent):], tp)
	m.lentUnsent = true
	return true
}

// assignmentToSend returns the partitions of a member, with those that it has borrowed.
func (c *change) assignmentToSend(d *draft) assignor.Assignment {
	if d.old == nil || len(d.old.lent) == 0 {
		return d.Assigned
	}
	d.old.lentUnsent = false
	return c.onlySubscribed(d.Assigned.With(d.old.lent), d.Topics)
}
