package consumer

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/timer"
)

// timerTarget identifies the event that a timer waits for, and the group or member that the event
// concerns.
type timerTarget struct {
	kind   timerKind
	group  *Group
	member *Member
	epoch  int32 // the member's epoch when the revocation began
}

// timerKind is the event that a timer waits for.
type timerKind uint8

const (
	sessionTimer    timerKind = iota // no heartbeat arrived
	revocationTimer                  // a member did not revoke its partitions
	joinTimer                        // a classic member did not rejoin
	syncTimer                        // a classic member did not send SyncGroup
	assignTimer                      // a target assignment may be computed
	matchTimer                       // regular expressions have to be matched
)

// retryAfter is the delay, in ms, before a timer's records are written again after a
// failed append.
const retryAfter = 500

// maxFenced is the largest number of members that one decision fences. Each group also has its own
// limit, Group.fenceLimit. After a failed append fenceLimit is halved, because the records may have
// exceeded the largest batch. After a success fenceLimit is doubled.
const maxFenced = 1000

// sessionTimeout returns the member's session timeout in ms.
func (m *Member) sessionTimeout() int64 {
	if m.Classic != nil {
		return int64(m.Classic.SessionTimeoutMs)
	}
	return int64(m.group.currentSettings().SessionTimeout)
}

// restartSession restarts the member's session timer.
func (gs *Groups) restartSession(m *Member, now int64) {
	if m.group.groups != gs {
		return // a member of a detached group has no timers
	}
	m.sessionTimer.Value = timerTarget{kind: sessionTimer, group: m.group, member: m}
	gs.timers.Set(&m.sessionTimer, now+m.sessionTimeout())
}

// stopTimers stops all timers of a member.
func (gs *Groups) stopTimers(m *Member) {
	gs.timers.Cancel(&m.sessionTimer)
	gs.timers.Cancel(&m.revocationTimer)
	gs.timers.Cancel(&m.joinTimer)
	gs.timers.Cancel(&m.syncTimer)
}

// updateRevocationTimer limits the time for revoking partitions to the member's rebalance
// timeout. Classic members have join and sync timers instead.
func (gs *Groups) updateRevocationTimer(m *Member, now int64) {
	switch {
	case m.Classic != nil || m.Epoch == epochLeaveStatic:
	case m.Status == MemberUnrevoked:
		m.revocationTimer.Value = timerTarget{kind: revocationTimer, group: m.group, member: m, epoch: m.Epoch}
		gs.timers.Set(&m.revocationTimer, now+int64(m.RebalanceTimeout))
	default:
		gs.timers.Cancel(&m.revocationTimer)
	}
}

// Loaded starts the sessions of the loaded members.
func (gs *Groups) Loaded(ctx modern.DecisionContext) {
	gs.newTopics = ctx.Image.Version()
	for _, id := range gs.IDs() {
		gs.startTimers(gs.byID[id], ctx.Now)
	}
}

// startTimers starts the timers of a loaded group.
func (gs *Groups) startTimers(g *Group, now int64) {
	for _, m := range g.list {
		gs.restartSession(m, now)
		gs.updateRevocationTimer(m, now)
	}
	gs.scheduleAssignment(g, now)
	g.updateMatchTimer(now)
}

// updateMatchTimer sets or stops the timer that matches the group's regular expressions.
func (g *Group) updateMatchTimer(now int64) {
	switch {
	case len(g.regexes) == 0:
		g.groups.timers.Cancel(&g.matchTimer)
	case g.hasUnmatchedRegex() || g.matchedBefore(g.groups.newTopics):
		g.groups.scheduleMatching(g, now)
	case !g.matchTimer.IsSet():
		g.groups.setMatchTimer(g, max(now, g.lastMatched()+g.groups.cfg.RegexRefresh+1))
	}
}

// Expire handles timers of one group that are due.
func (gs *Groups) Expire(ctx modern.DecisionContext) Decision {
	a := gs.timers.Pop(ctx.Now)
	if a == nil {
		return Decision{}
	}
	switch d := a.Value; d.kind {
	case assignTimer:
		return gs.advanceGroup(d.group, ctx)
	case matchTimer:
		return gs.startMatching(d.group, ctx)
	default:
		return gs.expire(a, ctx)
	}
}

// expire fences a member whose timer fired, together with all members of its group whose
// timers are due: when a host fails, all its members expire.
func (gs *Groups) expire(first *timer.Timer[timerTarget], ctx modern.DecisionContext) Decision {
	g := first.Value.group
	var late []*Member
	var off []*timer.Timer[timerTarget]
	var notes []LogEvent
	for a := first; ; {
		d := &a.Value
		if why := d.overdueReason(); why != "" {
			off = append(off, a)
			if !slices.Contains(late, d.member) {
				late = append(late, d.member)
				notes = append(notes, LogEvent{Group: g.ID, Epoch: g.epoch + 1, Text: "member " + d.member.ID + " fenced: " + why})
				g.history.AddReason("member " + d.member.ID + ": " + why)
			}
		}
		next := gs.timers.Peek(ctx.Now)
		if next == nil || next.Value.group != g || next.Value.member == nil || len(late) == g.fenceLimit {
			break
		}
		a = gs.timers.Pop(ctx.Now)
	}
	if len(late) == 0 {
		return Decision{}
	}
	g.fenceLimit = min(2*g.fenceLimit, maxFenced)
	out := gs.fence(g, late, ctx)
	out.Events = append(notes, out.Events...)
	out.expired = off
	return out
}

// overdueReason describes what the member failed to do, or returns "" if the timer is
// obsolete.
func (d *timerTarget) overdueReason() string {
	m := d.member
	if m.group.members[m.ID] != m {
		return ""
	}
	switch d.kind {
	case sessionTimer:
		return fmt.Sprintf("no heartbeat for %d ms", m.sessionTimeout())
	case revocationTimer:
		if m.Epoch != d.epoch {
			return ""
		}
		return fmt.Sprintf("did not revoke partitions of epoch %d within %d ms", m.Epoch, m.RebalanceTimeout)
	case joinTimer:
		return fmt.Sprintf("did not join within %d ms", m.RebalanceTimeout)
	case syncTimer:
		return fmt.Sprintf("did not sync within %d ms", m.RebalanceTimeout)
	default:
		return ""
	}
}

// Failed must be called if the records of a decision could not be written. The timers that caused the
// decision fire again after retryAfter. The session of a member that wanted to leave ends then too.
func (gs *Groups) Failed(d Decision, now int64) {
	if n := len(d.expired); n > 0 {
		d.group.fenceLimit = max(1, n/2)
	}
	for _, a := range d.expired {
		g, m := a.Value.group, a.Value.member
		if gs.byID[g.ID] == g && g.members[m.ID] == m && !a.IsSet() {
			gs.timers.Set(a, now+retryAfter)
		}
	}
	if m := d.left; m != nil && gs.byID[m.group.ID] == m.group && m.group.members[m.ID] == m {
		gs.restartSession(m, now+retryAfter-m.sessionTimeout()) // clients do not repeat the request
	}
	if d.group != nil {
		delete(gs.unwritten, d.group.ID)
	}
	if g := d.group; g != nil && gs.byID[g.ID] == g {
		g.forgetHash()
		gs.scheduleAssignment(g, now+retryAfter)
		g.updateMatchTimer(now + retryAfter)
	}
}
