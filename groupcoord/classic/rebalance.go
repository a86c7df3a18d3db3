package classic

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// rebalanceOrComplete begins a rebalance, or completes the current one if all members have
// joined.
func (gs *Groups) rebalanceOrComplete(g *Group, reason string, now int64, e *Effects) {
	if g.state.mayEnter(PreparingRebalance) {
		gs.prepare(g, reason, now, e)
		return
	}
	gs.maybeComplete(g, now, e)
}

// prepare begins a rebalance: all members have to join again.
func (gs *Groups) prepare(g *Group, reason string, now int64, e *Effects) {
	if g.state == CompletingRebalance {
		gs.resetAssignments(g, kerr.RebalanceInProgress.Code, now, e)
	}
	g.clearUnsynced()
	gs.timers.Cancel(&g.syncTimer)
	initial := g.state == Empty
	g.enter(PreparingRebalance, now)
	g.history.Begin(g.generation, g.generation+1, reason, now)
	e.log(g, "preparing to rebalance: "+reason)
	g.delay = initialDelay{}
	if initial {
		// The members of a new group often start at about the same time: wait for further members.
		g.delay = initialDelay{on: true, delay: gs.cfg.InitialDelay, remaining: max(g.RebalanceTimeout()-gs.cfg.InitialDelay, 0)}
		gs.setJoinTimer(g, gs.cfg.InitialDelay, now)
		return
	}
	if g.allJoined() {
		gs.complete(g, now, e)
		return
	}
	gs.setJoinTimer(g, g.RebalanceTimeout(), now)
}

func (gs *Groups) setJoinTimer(g *Group, delay, now int64) {
	g.joinTimer.Value = timerTarget{kind: joinTimer, group: g}
	gs.timers.Set(&g.joinTimer, now+delay)
}

// maybeComplete completes the rebalance if all members have joined. The first rebalance of an empty
// group is an exception: it ends only when its timer fires.
func (gs *Groups) maybeComplete(g *Group, now int64, e *Effects) {
	if g.state == PreparingRebalance && g.previous != Empty && g.allJoined() {
		gs.complete(g, now, e)
	}
}

// joinDue handles the timer that limits how long a rebalance waits for members to join.
func (gs *Groups) joinDue(g *Group, now int64, e *Effects) {
	if d := &g.delay; d.on && d.newMember && d.remaining > 0 {
		next := min(gs.cfg.InitialDelay, d.remaining)
		d.newMember = false
		d.remaining = max(d.remaining-d.delay, 0)
		d.delay = next
		gs.setJoinTimer(g, next, now)
		return
	}
	gs.complete(g, now, e)
}

// minJoinRetry is the shortest time, in ms, after which a rebalance that no member has joined is examined again.
// Clients may send a rebalance timeout of 0.
const minJoinRetry = 1000

// complete begins the next generation with the members that have joined. It removes the members that
// have not joined, except static members.
func (gs *Groups) complete(g *Group, now int64, e *Effects) {
	gs.timers.Cancel(&g.joinTimer)
	g.delay = initialDelay{}
	gs.dropAbsent(g, e)
	if g.members.len() > 0 && !g.electJoined() {
		// Only static members are left, and none of them has joined. The rebalance waits until a member joins
		// or the sessions of the members expire.
		e.log(g, "no member has joined; the rebalance keeps waiting")
		gs.setJoinTimer(g, max(g.RebalanceTimeout(), minJoinRetry), now)
		return
	}
	g.nextGeneration(now)
	if g.state == Empty {
		e.logEnd(g, "the group is empty", now)
		e.Write = g.record(writeEmpty, nil)
		return
	}
	e.log(g, fmt.Sprintf("%d members joined, led by %s", g.members.len(), g.leader))
	e.Write = g.amendment()
	for m := g.members.first; m != nil; m = m.next {
		g.answerJoin(m, g.joined(m), e)
		gs.restartSession(g, m, now)
		m.isNew = false
		g.setUnsynced(m, true)
	}
	g.syncTimer.Value = timerTarget{kind: syncTimer, group: g}
	gs.timers.Set(&g.syncTimer, now+g.RebalanceTimeout())
}

// dropAbsent removes the dynamic members that have not joined.
func (gs *Groups) dropAbsent(g *Group, e *Effects) {
	for m := g.members.first; m != nil; {
		next := m.next
		if m.heldJoin == 0 && m.InstanceID == nil {
			gs.timers.Cancel(&m.sessionTimer)
			g.dropMember(m)
			e.log(g, "member "+m.ID+" did not join in time")
		}
		m = next
	}
}

// resetAssignments clears all assignments and answers waiting SyncGroups with the given error code.
func (gs *Groups) resetAssignments(g *Group, code int16, now int64, e *Effects) {
	for m := g.members.first; m != nil; m = m.next {
		g.setAssignment(m, []byte{})
		if g.answerSync(m, syncError(code), e) {
			gs.restartSession(g, m, now)
		}
	}
}
