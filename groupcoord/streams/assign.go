package streams

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/streams/sticky"
)

// assignment is one run of the assignor. Its input is a snapshot, so compute may run on another goroutine.
type assignment struct {
	epoch  int32
	layout *layout
	input  sticky.Group

	targets []holdings // by member
}

// assign computes the targets of all members, and writes those that have changed. While the topics are
// not ready, all targets are empty.
func (c *change) assign() {
	c.members = c.assignees()
	a := c.newAssignment(c.members)
	a.compute()
	c.targets = make(map[string]holdings, len(c.members))
	for i, m := range c.members {
		c.targets[m.ID] = a.targets[i]
	}
	c.write(a, c.members)
}

func (c *change) assignsInline() bool {
	return c.g.AssignsInline(func(int) (tasks int) {
		for _, s := range c.currentLayout().Subtopologies {
			tasks += int(s.Tasks)
		}
		return tasks
	})
}

func (c *change) startJob() *modern.Job {
	gs, g := c.gs, c.g
	a := c.newAssignment(g.List)
	members := slices.Clone(g.List)
	return g.StartJob(a.compute, func(ctx modern.DecisionContext) modern.Decision {
		for i, m := range members {
			id, _ := g.Successor(m.ID, m.metadata.InstanceID)
			members[i] = g.Member(id)
		}
		c := &change{gs: gs, g: g, ctx: ctx, epoch: a.epoch}
		c.write(a, members)
		return c.decision().Decision
	})
}

func (c *change) newAssignment(members []*Member) *assignment {
	a := &assignment{epoch: c.epoch, layout: c.currentLayout()}
	a.input = sticky.Group{Standbys: int(c.g.ownSettings().Standbys), Members: make([]sticky.Member, len(members))}
	index := make(map[string]int32, len(a.layout.Subtopologies))
	for i, s := range a.layout.Subtopologies {
		index[s.ID] = int32(i)
		a.input.Subtopologies = append(a.input.Subtopologies, sticky.Subtopology{Tasks: s.Tasks, Stateful: s.Stateful})
	}
	for i, m := range members {
		a.input.Members[i] = c.assignee(m, index)
	}
	return a
}

func (a *assignment) compute() {
	for _, tasks := range sticky.Assign(a.input) {
		a.targets = append(a.targets, a.layout.holdingsOf(tasks))
	}
}

// write adds the targets that have changed. The members are in the order of the snapshot, and nil if they have left.
func (c *change) write(a *assignment, members []*Member) {
	g, changed := c.g, 0
	for i, m := range members {
		if m == nil {
			continue
		}
		if old, known := c.lastTarget(m); !known || !old.sameRoles(a.targets[i]) {
			c.out = append(c.out, targetRecord(g.ID, m.ID, a.targets[i]))
			changed++
		}
	}
	c.assignmentEpoch = a.epoch
	c.out = append(c.out, assignmentRecord(g.ID, a.epoch, c.ctx.Now))
	if a.layout.Status != nil {
		c.log("is not ready: " + a.layout.Status.Detail)
	} else {
		c.log(fmt.Sprintf("has a new assignment: %d of %d targets have changed", changed, len(members)))
	}
}

// assignees returns the members that the group has after the decision, ordered by id.
func (c *change) assignees() []*Member {
	if c.draft == nil {
		return c.g.List
	}
	out := slices.DeleteFunc(slices.Clone(c.g.List), func(m *Member) bool { return m == c.old })
	at, _ := slices.BinarySearchFunc(out, c.draft.ID, func(m *Member, id string) int { return strings.Compare(m.ID, id) })
	return slices.Insert(out, at, c.draft)
}

// lastTarget returns a member's stored target. A static member that returns has that of its predecessor.
func (c *change) lastTarget(m *Member) (holdings, bool) {
	if m == c.draft && c.replaced != nil {
		m = c.replaced
	}
	target, ok := c.g.targets[m.ID]
	return target, ok
}

// assignee describes a member to the assignor. Subtopologies that no longer exist are left out.
func (c *change) assignee(m *Member, index map[string]int32) sticky.Member {
	out := sticky.Member{Process: m.metadata.ProcessID}
	for _, key := range c.g.ownSettings().RackTags {
		value, _ := m.tag(key)
		out.Tags = append(out.Tags, value)
	}
	indexed := func(t task) (sticky.Task, bool) {
		i, ok := index[t.subtopology]
		return sticky.Task{Subtopology: i, Partition: t.partition}, ok && t.partition >= 0
	}
	target, _ := c.lastTarget(m)
	for _, h := range target {
		if t, ok := indexed(h.task); ok && h.role == active {
			out.Active = append(out.Active, t)
		} else if ok {
			out.Standby = append(out.Standby, t)
		}
	}
	for _, h := range m.assigned {
		if t, ok := indexed(h.task); ok && h.role == active {
			out.Offsets = append(out.Offsets, sticky.Offset{Task: t, Offset: math.MaxInt64})
		}
	}
	for _, o := range m.offsets {
		if t, ok := indexed(taskOf(o)); ok && known(o.Offset) && !m.assigned.has(taskOf(o), active) {
			out.Offsets = append(out.Offsets, sticky.Offset{Task: t, Offset: o.Offset})
		}
	}
	return out
}

func (l *layout) holdingsOf(a sticky.Assignment) holdings {
	out := make(holdings, 0, len(a.Active)+len(a.Standby))
	for as, list := range [][]sticky.Task{active: a.Active, standby: a.Standby} {
		for _, t := range list {
			out = append(out, holding{task: task{l.Subtopologies[t.Subtopology].ID, t.Partition}, role: role(as)})
		}
	}
	return sorted(out)
}
