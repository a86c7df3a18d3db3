package consumer

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// assignment is one run of the assignor. Its input is a snapshot, so compute may run on another goroutine.
type assignment struct {
	epoch         int32
	assignor      string
	image         modern.Image
	members       []assignor.Member // ordered by id
	subscriptions []subscription    // by member
	hasTarget     []bool            // by member: the group stores a target, which may be empty
	changing      int               // the index of the member that the decision changes

	targets []assignor.Assignment // by member
	changed []int                 // the members whose targets must be written
}

// newAssignment takes a snapshot of the group. If d is not nil, one member is being changed: d contains its new
// metadata, and `before` contains its old metadata.
func (c *change) newAssignment(d *draft, before *MemberMetadata, epoch int32) *assignment {
	g, n := c.g, len(c.g.List)+1
	a := &assignment{epoch: epoch, assignor: g.assignorWith(d, before), image: c.ctx.Image,
		members: make([]assignor.Member, 0, n), subscriptions: make([]subscription, 0, n), hasTarget: make([]bool, 0, n)}
	add := func(id string, m *MemberMetadata) {
		old, known := g.targets[id]
		a.members = append(a.members, assignor.Member{ID: id, Instance: m.Instance, Rack: m.Rack, Owned: old.assignment})
		a.subscriptions = append(a.subscriptions, g.subscriptionOf(m))
		a.hasTarget = append(a.hasTarget, known)
	}
	addOthers := func(members []*Member) {
		for _, m := range members {
			if d == nil || m != d.old && m.ID != d.ID {
				add(m.ID, &m.MemberMetadata)
			}
		}
	}
	if d == nil {
		addOthers(g.List)
		return a
	}
	at, _ := g.IndexOf(d.ID)
	addOthers(g.List[:at])
	a.changing = len(a.members)
	add(d.ID, &d.MemberMetadata)
	if d.replaces != nil {
		a.members[a.changing].Owned = g.targets[d.replaces.ID].assignment
	}
	addOthers(g.List[at:])
	return a
}

func (a *assignment) compute() {
	topics := map[subscription][]ids.TopicID{}
	for i, s := range a.subscriptions {
		list, known := topics[s]
		if !known {
			list = s.topicIDs(a.image)
			topics[s] = list
		}
		a.members[i].Topics = list
	}
	a.targets = assignor.ByName(a.assignor)(assignor.Group{Members: a.members, Partitions: a.partitions, Racks: a.racks})
	for i, m := range a.members {
		if !a.hasTarget[i] || !m.Owned.Equal(a.targets[i]) {
			a.changed = append(a.changed, i)
		}
	}
}

func (a *assignment) racks(id ids.TopicID, partition int32) []string {
	t, ok := a.image.TopicByID(id)
	if !ok {
		return nil
	}
	return a.image.Racks(t.Name, partition)
}

func (a *assignment) partitions(id ids.TopicID) int32 {
	t, _ := a.image.TopicByID(id)
	return t.Partitions
}

// write adds the targets that have changed. The function idOf returns the present id of a member, or false if it has left.
func (c *change) write(a *assignment, idOf func(i int) (string, bool)) {
	g := c.g
	for _, i := range a.changed {
		if id, isMember := idOf(i); isMember {
			c.put(targetRecord(g.ID, id, a.targets[i]))
		}
	}
	c.put(assignmentRecord(g.ID, a.epoch, c.ctx.Now))
	text := fmt.Sprintf("assigned by %s: %d members, %d of them otherwise than before", a.assignor, len(a.members), len(a.changed))
	c.event = modern.LogEvent{Group: g.ID, Epoch: a.epoch, Text: text}
}

// assignorKeepsTargets reports whether a new assignment would equal the current target assignment.
func (c *change) assignorKeepsTargets() bool {
	a := c.newAssignment(nil, nil, c.g.Epoch)
	a.compute()
	for i, m := range a.members {
		if !m.Owned.Equal(a.targets[i]) {
			return false
		}
	}
	return true
}
