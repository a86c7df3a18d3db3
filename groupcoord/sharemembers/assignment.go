package sharemembers

import (
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// assignment is one run of the assignor that group.share.assignors names. Its input is a snapshot, so compute may run on
// another goroutine.
type assignment struct {
	epoch      int32
	rackAware  bool
	overlap    assignor.Overlap
	image      modern.Image
	members    []assignor.Member // ordered by id
	assignable map[ids.TopicID][]int32

	targets []assignor.Assignment // by member
}

func (g *Group) assignsInline() bool {
	return g.AssignsInline(func(limit int) (n int) {
		for _, t := range g.states.initialized { // the order does not matter for the comparison with the limit
			if n += len(t.partitions); n >= limit {
				break
			}
		}
		return n
	})
}

// newAssignment takes a snapshot of the group. If d is not nil, it uses the new subscription of d.
func (c *change) newAssignment(d *draft, epoch int32) *assignment {
	g := c.g
	a := &assignment{epoch: epoch, rackAware: c.gs.cfg.RackAware, overlap: g.wantedOverlap(), image: c.ctx.Image,
		assignable: map[ids.TopicID][]int32{}}
	known := map[*modern.Set][]ids.TopicID{}
	add := func(id string, names *modern.Set, rack *string) {
		if _, ok := known[names]; !ok {
			list := []ids.TopicID{}
			for _, t := range c.existing(names) {
				list = append(list, t.ID)
				a.assignable[t.ID] = slices.Clone(g.states.assignable(t))
			}
			known[names] = list
		}
		a.members = append(a.members, assignor.Member{ID: id, Topics: known[names], Owned: g.targets[id], Rack: rack})
	}
	for _, m := range g.List {
		if (d == nil || m != d.old) && !m.absent {
			add(m.ID, m.Topics, m.Rack)
		}
	}
	if d != nil {
		add(d.ID, d.Topics, d.Rack)
		slices.SortFunc(a.members, func(x, y assignor.Member) int { return strings.Compare(x.ID, y.ID) })
	}
	return a
}

func (a *assignment) compute() {
	assignable := func(id ids.TopicID) []int32 { return a.assignable[id] }
	if !a.rackAware {
		a.targets = assignor.Simple(a.members, assignable, a.overlap)
		return
	}
	rackOf := func(id ids.TopicID, partition int32) string { return preferredRack(a.image, id, partition) }
	a.targets = assignor.RackAware(a.members, assignable, rackOf, a.overlap)
}

// preferredRack returns the first rack among a partition's replicas, or "". If all brokers have racks,
// this is the rack of the preferred leader. Share groups read only from leaders.
func preferredRack(image modern.Image, id ids.TopicID, partition int32) string {
	t, _ := image.TopicByID(id)
	if racks := image.Racks(t.Name, partition); len(racks) > 0 {
		return racks[0]
	}
	return ""
}

// targetOf returns the new target of the member that the decision changes, or nil if d is nil.
func (a *assignment) targetOf(d *draft) assignor.Assignment {
	if d == nil {
		return nil
	}
	return a.targets[slices.IndexFunc(a.members, func(m assignor.Member) bool { return m.ID == d.ID })]
}

// write adds the targets that have changed, of the present members and of d, which may be nil.
func (c *change) write(a *assignment, d *draft) {
	g, changed := c.g, 0
	for i, m := range a.members {
		hasLeft := g.Member(m.ID) == nil && (d == nil || d.ID != m.ID)
		if old, known := g.targets[m.ID]; !hasLeft && (!known || !old.Equal(a.targets[i])) {
			c.out = append(c.out, targetRecord(g.ID, m.ID, a.targets[i]))
			changed++
		}
	}
	c.out = append(c.out, assignmentRecord(g.ID, a.epoch, c.ctx.Now))
	c.log("assigned: %d members, %d of them otherwise than before", len(a.members), changed)
	g.overlap, c.regrouped = a.overlap, true
}

func (c *change) startJob() *modern.Job {
	gs, g := c.gs, c.g
	a := c.newAssignment(nil, g.Epoch)
	return g.StartJob(a.compute, func(ctx modern.DecisionContext) modern.Decision {
		c := &change{gs: gs, g: g, ctx: ctx}
		c.write(a, nil)
		return c.decision().Decision
	})
}
