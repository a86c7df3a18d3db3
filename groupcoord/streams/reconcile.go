package streams

import (
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
)

// reconcile lets the sender of a heartbeat take one step towards its goal:
//
//	         goal is new                      everything revoked
//	stable ──────────────▶ unrevoked (old epoch) ──────────────▶ unreleased (new epoch) ──▶ stable
//	   └─────────────nothing to revoke───────────────────────────────▲   others released their tasks
func (c *change) reconcile(b *HeartbeatRequest, reported *reportedTasks) *modern.Refusal {
	g, d := c.g, c.draft
	joins := b.Req.MemberEpoch == modern.EpochJoin
	switch {
	case joins:
		d.reports.Joined()
	case reported == nil || d.reports.Started:
	case reported.runsAll(d.assigned) && reported.runsAll(d.revoking):
		d.reports.Complete()
	default:
		d.reports.Incomplete(reported.countRunning(d.assigned))
	}
	starting := !joins && !d.reports.Started
	revokingEpoch := d.epoch
	switch d.status {
	case stable, unreleased:
		if d.epoch == c.assignmentEpoch && (d.status == stable || c.old != nil && c.old.settled && len(c.out) == 0) {
			return nil
		}
	case unrevoked:
		if reported.mayHold(d.revoking) || starting && !reported.runsAll(d.assigned) {
			return nil
		}
		revokingEpoch = min(d.epoch+1, c.assignmentEpoch)
		d.reports.Complete()
	default: // a later version of this software has written the status
		if reported == nil || reported.contains(func(task, role) bool { return true }) {
			return modern.Refuse(kerr.FencedMemberEpoch, "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.")
		}
	}
	next, blocked := c.step(c.goal(), reported, starting, revokingEpoch)
	if starting && next.revoking.count(active) > 0 {
		if c.awaitsReport, _ = d.reports.Delays(next.assigned.count(active), c.ctx.Now, d.metadata.RebalanceTimeoutMs); c.awaitsReport {
			return nil
		}
	}
	if slices.ContainsFunc(next.assigned, func(h holding) bool { return h.role == active && !d.assigned.has(h.task, active) }) {
		d.reports.Gained(d.assigned.count(active))
	}
	if slices.ContainsFunc(next.assigned, func(h holding) bool { _, had := d.assigned.find(h.task); return !had }) {
		d.confirmed = false
	}
	for _, t := range blocked {
		g.await(t, d.ID)
	}
	if !next.equal(&d.memberState) {
		d.memberState = next
		c.out = append(c.out, currentAssignmentRecord(g.ID, d))
	} else if c.old != nil {
		c.old.settled = d.status == unreleased // until a task is released
	}
	return nil
}

// goal returns the tasks that the sender shall have in the assignment epoch.
func (c *change) goal() holdings {
	g, d := c.g, c.draft
	var goal holdings
	switch {
	case c.targets != nil:
		goal = g.makePlan(c.members, c.targets, c.currentLayout(), nil).goal(d.ID, c.targets)
	case c.old != nil:
		p := g.currentPlan(c.ctx.Image)
		goal = p.goal(c.old.ID, g.targets)
		if c.replaced != nil {
			p.rename(c.old.ID, d.ID)
		}
	}
	if d.noWarmups && goal.count(warmup) > 0 { // the plan was made before the member's version was known
		return slices.DeleteFunc(slices.Clone(goal), func(h holding) bool { return h.role == warmup })
	}
	return goal
}

// step returns the sender's next state, and the tasks that it must wait for. A member keeps a replica
// until the task becomes active on it, and gets the standby of a task that it revokes at once: the
// client then keeps the stores open. If the sender is starting, it may run tasks that its report lacks.
func (c *change) step(goal holdings, reported *reportedTasks, starting bool, revokingEpoch int32) (to memberState, blocked []task) {
	from := &c.draft.memberState
	var kept, revoking, gained holdings
	for _, has := range from.assigned {
		want, wanted := goal.find(has.task)
		switch {
		case wanted && (want.role == has.role || want.role == active):
			kept = append(kept, has)
			continue
		case wanted:
			kept = append(kept, want)
		}
		if !wanted || has.role == active {
			revoking = append(revoking, has)
		}
	}
	if len(revoking) > 0 && reported.mayHold(revoking) || starting && revoking.count(active) > 0 {
		return memberState{epoch: revokingEpoch, previous: from.epoch, status: unrevoked, assigned: kept, revoking: revoking}, nil
	}
	to = memberState{epoch: c.assignmentEpoch, previous: from.epoch, status: stable}
	for _, want := range goal {
		switch {
		case kept.has(want.task, want.role):
		case c.heldByOthers(want):
			to.status, blocked = unreleased, append(blocked, want.task)
		case want.role == active:
			gained = append(gained, holding{want.task, active, c.assignmentEpoch})
		default:
			gained = append(gained, want)
		}
	}
	to.assigned = sorted(append(kept, gained...)) // an active task replaces its replica
	return to, blocked
}

// heldByOthers reports whether the sender must wait for a task: it is to be active and is active on
// another member, or another member of the sender's process has it.
func (c *change) heldByOthers(want holding) bool {
	return slices.ContainsFunc(c.g.holders[want.task], func(h holder) bool {
		return h.member != c.old && (want.role == active && h.role == active || h.member.metadata.ProcessID == c.draft.metadata.ProcessID)
	})
}

// await records that a member waits until another member releases the task.
func (g *Group) await(t task, member string) {
	if g.waiters == nil {
		g.waiters = map[task][]string{}
	}
	if !slices.Contains(g.waiters[t], member) {
		g.waiters[t] = append(g.waiters[t], member)
	}
}

// released makes the members that wait for a task reconcile at their next heartbeats.
func (g *Group) released(t task) {
	for _, id := range g.waiters[t] {
		if m := g.Member(id); m != nil {
			m.settled = false
		}
	}
	delete(g.waiters, t)
}
