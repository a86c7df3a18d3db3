package share

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/timer"
)

// timerTarget is the group or the member that a timer belongs to.
type timerTarget struct {
	group  *Group
	member *Member // the member whose session ends; nil for the timer of the group
}

// retryAfter is the delay, in ms, before records are written again if the first attempt has failed. It
// applies to records that are written because a timer has fired.
const retryAfter = 500

// restartSession restarts the member's session timer.
func (gs *Groups) restartSession(m *Member, now int64) {
	m.session.Value = timerTarget{group: m.group, member: m}
	gs.timers.Set(&m.session, now+int64(m.group.currentSettings().SessionTimeout))
}

// wake sets the timer of the group, so that Expire examines the group at the given time or earlier.
func (gs *Groups) wake(g *Group, at int64) {
	if gs.byID[g.ID] != g || g.wakeTimer.IsSet() && g.wakeTimer.At <= at {
		return
	}
	gs.timers.Cancel(&g.wakeTimer) // without this call, the timer could keep an earlier position in the queue
	g.wakeTimer.Value = timerTarget{group: g}
	gs.timers.Set(&g.wakeTimer, at)
}

// Loaded starts the sessions of the loaded members.
func (gs *Groups) Loaded(now int64) {
	for _, id := range gs.IDs() {
		g := gs.byID[id]
		for _, m := range g.list {
			gs.restartSession(m, now)
		}
		g.expectHeartbeats(now)
		gs.wake(g, now)
	}
}

// Expire handles the due timers of one group.
func (gs *Groups) Expire(ctx modern.DecisionContext) Decision {
	t := gs.timers.Pop(ctx.Now)
	switch {
	case t == nil:
		return Decision{}
	case t.Value.member == nil:
		c := &change{gs: gs, g: t.Value.group, ctx: ctx}
		if len(c.g.list) > 0 {
			c.initializeStates(c.advance(nil, false))
		}
		return c.decision()
	}
	return gs.expireSessions(t, ctx)
}

// expireSessions fences the member whose session timer t has fired. It also fences all other members
// of the group whose sessions have ended, because many sessions can end together when a host fails.
func (gs *Groups) expireSessions(t *timer.Timer[timerTarget], ctx modern.DecisionContext) Decision {
	c := &change{gs: gs, g: t.Value.group, ctx: ctx}
	var late []*Member
	var fired []*timer.Timer[timerTarget]
	for {
		m := t.Value.member
		late, fired = append(late, m), append(fired, t)
		c.log("member %s fenced: no heartbeat for %d ms", m.ID, c.g.currentSettings().SessionTimeout)
		next := gs.timers.Peek(ctx.Now)
		if next == nil || next.Value.group != c.g || next.Value.member == nil {
			break
		}
		t = gs.timers.Pop(ctx.Now)
	}
	c.fence(late)
	out := c.decision()
	out.expired = fired
	return out
}

// Failed must be called if the records of a decision could not be written. The timers of the decision
// fire again after retryAfter. The session of a member that wanted to leave ends then too.
func (gs *Groups) Failed(d Decision, now int64) {
	if d.group == nil {
		return
	}
	g := gs.byID[d.group.ID] // not d.group, if the decision has created the group
	if g == nil {
		return
	}
	if d.requested != nil {
		for _, tp := range d.requested.Partitions {
			delete(g.states.requested, tp)
		}
	}
	for _, t := range d.expired {
		if m := t.Value.member; g.members[m.ID] == m && !t.IsSet() {
			gs.timers.Set(t, now+retryAfter)
		}
	}
	if m := d.left; m != nil && g.members[m.ID] == m {
		gs.timers.Set(&m.session, now+retryAfter) // clients do not repeat the request
	}
	gs.wake(g, now+retryAfter)
}

func (c *change) log(format string, args ...any) {
	c.events = append(c.events, LogEvent{Group: c.g.ID, Text: fmt.Sprintf(format, args...)})
}
