package sharemembers

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
)

// change collects the changes that one decision makes to a group.
type change struct {
	gs         *Groups
	g          *Group
	ctx        modern.DecisionContext
	out        []runtime.Record
	initialize *Initialization
	events     []modern.LogEvent
	regrouped  bool
	job        *modern.Job
}

func (c *change) decision() Decision {
	return Decision{
		Decision:   modern.Decision{Group: c.g.ID, Records: c.out, Events: c.events, Job: c.job},
		Initialize: c.initialize, requested: c.initialize, Regrouped: c.regrouped,
	}
}

// goal is the target assignment of a member, with the topics that the group subscribes to.
type goal struct {
	epoch, groupEpoch int32
	assignment        assignor.Assignment
	topics            []modern.Topic // the subscribed topics that exist
	changed           bool           // subscriptions or topics have changed
}

// advance begins a new group epoch if necessary, and computes a new target assignment if necessary.
// The parameter `d` is the member that the decision changes, or nil. The result is the goal of this
// member. The parameter `subscribed` is true if the subscription or the rack of `d` has changed. The
// caller must call initializeStates afterwards.
func (c *change) advance(d *draft, subscribed bool) goal {
	g := c.g
	if d != nil && !subscribed && !g.assignsInline() { // the timer of a large group examines its partitions
		return goal{epoch: g.AssignmentEpoch, groupEpoch: g.Epoch, assignment: g.targets[d.ID]}
	}
	g.markAbsent(c.ctx.Now)
	names := g.subscribedTopics(d, nil)
	exist := c.existing(names)
	hash := c.gs.Subscriptions.Hash(names, c.ctx.Image)
	to := goal{epoch: g.AssignmentEpoch, groupEpoch: g.Epoch, topics: exist, changed: subscribed || hash != g.Hash}
	if to.changed || g.AssignmentEpoch >= g.Epoch && g.assignmentDiffers(exist) {
		to.groupEpoch++
		c.beginEpoch(to.groupEpoch, hash)
	}
	if d != nil {
		to.assignment = g.targets[d.ID]
	}
	switch earliest := g.EarliestAssignment(c.ctx.Now); {
	case to.groupEpoch <= g.AssignmentEpoch || g.HasJob():
	case c.ctx.Now < earliest:
		g.Wake(earliest)
	case g.assignsInline():
		a := c.newAssignment(d, to.groupEpoch)
		a.compute()
		c.write(a, d)
		to.epoch, to.assignment = to.groupEpoch, a.targetOf(d)
	case d == nil && len(c.out) == 0: // otherwise the replay of the epoch wakes the group
		c.job = c.startJob()
	}
	return to
}

func (c *change) beginEpoch(epoch int32, hash int64) {
	c.out = append(c.out, epochRecord(c.g.ID, epoch, hash))
	c.gs.CountRebalance()
	c.regrouped = true
}

// subscribedTopics returns the topics to which the members of the group subscribe. If d is not nil,
// its new subscription is used. The members in the parameter `gone` are being removed, so their
// subscriptions are ignored.
func (g *Group) subscribedTopics(d *draft, gone []*Member) *modern.Set {
	var sets []*modern.Set
	for _, m := range g.List {
		if (d == nil || m != d.old) && !slices.Contains(gone, m) && !slices.Contains(sets, m.Topics) {
			sets = append(sets, m.Topics)
		}
	}
	if d != nil {
		sets = append(sets, d.Topics)
	}
	if len(sets) == 1 {
		return sets[0]
	}
	var names []string
	for _, s := range sets {
		names = append(names, s.Names()...)
	}
	return g.groups.Subscriptions.SetOf(names)
}

// existing() returns the topics with the given names. It leaves out names of topics that do not exist.
func (c *change) existing(names *modern.Set) []modern.Topic {
	out := make([]modern.Topic, 0, len(names.Names()))
	for _, name := range names.Names() {
		if t, ok := c.ctx.Image.Topic(name); ok {
			out = append(out, t)
		}
	}
	return out
}

// restoreOverlap recognizes the targets of a loaded group as wide by their size. The group then needs no new assignment,
// which would move partitions if another version of the assignor has computed the targets.
func (c *change) restoreOverlap() {
	if c.g.wantedOverlap() == assignor.Narrow {
		return
	}
	a := c.newAssignment(nil, c.g.Epoch)
	a.compute()
	missing := 0
	for i, wide := range a.targets {
		missing += wide.Count() - a.members[i].Owned.Count()
	}
	c.g.overlap = assignor.Overlap(missing == 0)
}

// onlySubscribed returns the part of an assignment whose topics exist and are in the set.
func (c *change) onlySubscribed(a assignor.Assignment, names *modern.Set) assignor.Assignment {
	gone := func(p assignor.TopicPartitions) bool {
		t, exists := c.ctx.Image.TopicByID(p.Topic)
		return !exists || !names.Has(t.Name)
	}
	if !slices.ContainsFunc(a, gone) {
		return a
	}
	return slices.DeleteFunc(slices.Clone(a), gone)
}

// fence removes members from the group.
func (c *change) fence(gone []*Member) {
	for _, m := range gone {
		c.out = append(c.out, memberTombstones(c.g.ID, m.ID)...)
	}
	c.beginEpoch(c.g.Epoch+1, c.gs.Subscriptions.Hash(c.g.subscribedTopics(nil, gone), c.ctx.Image))
}
