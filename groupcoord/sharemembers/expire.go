package sharemembers

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/assignor"
	"github.com/gregorbroker/gregor/groupcoord/modern"
)

// findCoordinatorMs is how long clients may wait for a coordinator that hangs, before they find the next one. A member whose
// session ended meanwhile would lose its long job.
const findCoordinatorMs = 90_000

// Loaded starts the sessions of the loaded members.
func (gs *Groups) Loaded(ctx modern.DecisionContext) {
	for _, id := range gs.IDs() {
		g := gs.Get(id)
		gs.indexQueue(g)
		var extraMs int32
		if g.Settings().HasLongJobs {
			extraMs = findCoordinatorMs
		}
		for _, m := range g.List {
			m.Expect(modern.Heartbeat, m.SessionTimeout()+extraMs, ctx.Now)
		}
		(&change{gs: gs, g: g, ctx: ctx}).restoreOverlap()
		g.expectHeartbeats(ctx.Now)
		g.Wake(ctx.Now)
	}
}

// Expire handles the due timers of one group. The group's own timer fires when the group has to compute
// an assignment or to request the state of partitions.
func (gs *Groups) Expire(ctx modern.DecisionContext) Decision {
	due, ok := gs.PopDue(ctx.Now)
	if !ok {
		return Decision{}
	}
	c := &change{gs: gs, g: due.Group, ctx: ctx}
	switch {
	case len(due.Late) > 0:
		c.fence(due.Late)
	case !c.g.IsEmpty():
		c.initializeStates(c.advance(nil, false), c.g.unstarted(ctx.Image))
	default:
		c.initializeStates(goal{groupEpoch: c.g.Epoch}, c.g.unstarted(ctx.Image))
	}
	d := c.decision()
	due.Explain(&d.Decision)
	return d
}

// Failed must be called if the records of a decision could not be written.
func (gs *Groups) Failed(d Decision, now int64) {
	gs.Retry(&d.Decision, now)
	g := gs.Get(d.Group)
	if g == nil {
		return
	}
	if d.Regrouped {
		g.overlap = assignor.Narrow // so that a group with options is assigned again
	}
	if d.requested != nil {
		for _, tp := range d.requested.Partitions {
			delete(g.states.requested, tp)
		}
	}
	g.Wake(now + modern.RetryAfter)
}

func (c *change) log(format string, args ...any) {
	c.events = append(c.events, modern.LogEvent{Group: c.g.ID, Text: fmt.Sprintf(format, args...)})
}
