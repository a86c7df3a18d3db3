package consumer

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// retarget computes the target assignment for the group epoch if the assignment interval has passed.
// One member is being changed: d contains its new metadata, and `before` contains its old metadata.
// retarget returns this member's latest target assignment and the epoch of this assignment.
func (c *change) retarget(d *draft, before *MemberMetadata, epoch int32) goal {
	if c.g.AssignmentEpoch >= epoch || c.ctx.Now < c.g.EarliestAssignment(c.ctx.Now) || !c.assignsInline(d) {
		return goal{c.g.AssignmentEpoch, c.g.targetOf(d)}
	}
	a := c.assign(d, before, epoch)
	return goal{epoch, a.targets[a.changing]}
}

// assign computes and writes the target assignment within this decision. The arguments are those of newAssignment.
func (c *change) assign(d *draft, before *MemberMetadata, epoch int32) *assignment {
	a := c.newAssignment(d, before, epoch)
	a.compute()
	c.write(a, func(i int) (string, bool) { return a.members[i].ID, true })
	return a
}

func (c *change) assignsInline(d *draft) bool {
	return c.g.AssignsInline(func(limit int) int { return c.countPartitions(d, limit) })
}

// targetOf returns the member's current target assignment.
func (g *Group) targetOf(d *draft) assignor.Assignment {
	if d.Instance != nil {
		if m := g.Static(*d.Instance); m != nil {
			return g.targets[m.ID].assignment
		}
		return nil
	}
	return g.targets[d.ID].assignment
}

// assignorWith returns the assignor that most members request, or the broker's default if no member
// requests one. If d is not nil, one member is being changed: d contains its new metadata, and
// `before` contains its old metadata. For this member, the assignor in the new metadata is counted. If
// several assignors are requested equally often, Kafka takes the first one in the order of a hash
// table. byHash reproduces this order.
func (g *Group) assignorWith(d *draft, before *MemberMetadata) string {
	best, most := "", 0
	for _, name := range byHash(g.groups.cfg.Assignors) {
		n := g.assignors[name]
		if d != nil {
			if d.old != nil && before.Assignor != nil && *before.Assignor == name {
				n--
			}
			if d.Assignor != nil && *d.Assignor == name {
				n++
			}
		}
		if n > most {
			best, most = name, n
		}
	}
	if best == "" {
		return g.groups.cfg.Assignors[0]
	}
	return best
}

// byHash returns the names in the order of a small Java hash table.
func byHash(names []string) []string {
	bucket := func(s string) uint32 {
		var h uint32
		for i := range len(s) { // names of assignors are ASCII
			h = 31*h + uint32(s[i])
		}
		return (h ^ h>>16) & 15
	}
	out := slices.Clone(names)
	slices.SortStableFunc(out, func(a, b string) int { return int(bucket(a)) - int(bucket(b)) })
	return out
}

// Assignor returns the name of the group's assignor.
func (g *Group) Assignor() string { return g.assignorWith(nil, nil) }

func (g *Group) needsAssignment() bool {
	return len(g.List) > 0 && (g.Epoch > g.AssignmentEpoch || !g.hashKnown())
}

// scheduleAssignment sets a timer if a new target assignment has to be computed, or if changed topics
// have to be examined.
func (g *Group) scheduleAssignment(now int64) {
	if g.needsAssignment() {
		g.Wake(max(now, g.EarliestAssignment(now)))
	}
}

// advanceGroup begins a new epoch and computes a new assignment if necessary, as a heartbeat does. The
// group then need not wait for the next heartbeat.
func (gs *Groups) advanceGroup(g *Group, ctx modern.DecisionContext) Decision {
	c := &change{gs: gs, g: g, ctx: ctx}
	if len(g.List) == 0 {
		return Decision{}
	}
	epoch := c.advance(func() int64 { return c.hashWithout(nil, nil, modern.NoTopics) }, false)
	switch {
	case epoch <= g.AssignmentEpoch || g.HasJob():
	case ctx.Now < g.EarliestAssignment(ctx.Now):
		g.scheduleAssignment(ctx.Now) // necessary if no new epoch has begun; for a new epoch, the replay of the epoch record also sets the timer
	case c.assignsInline(nil):
		c.assign(nil, nil, epoch)
	case len(c.out) == 0: // otherwise the replay of these records sets the timer again
		return Decision{Decision: modern.Decision{Job: c.startJob()}}
	}
	return c.decision()
}

func (c *change) startJob() *modern.Job {
	gs, g := c.gs, c.g
	a := c.newAssignment(nil, nil, g.Epoch)
	return g.StartJob(a.compute, func(ctx modern.DecisionContext) modern.Decision {
		c := &change{gs: gs, g: g, ctx: ctx}
		c.write(a, func(i int) (string, bool) { return g.Successor(a.members[i].ID, a.members[i].Instance) })
		return c.decision().Decision
	})
}
