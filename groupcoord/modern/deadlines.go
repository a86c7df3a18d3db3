package modern

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/timer"
)

// Timer is a timer of a group or of a member.
type Timer = timer.Timer[deadline]

// deadline is the value of a Timer.
type deadline struct {
	group  *groupState
	member *Member // nil for a timer of the group
	step   Step
	limit  int32 // ms that the member had for the step
}

// Step is something that a member must do within a time limit, or it is fenced.
type Step uint8

// The steps of a member. Only members of the classic protocol have Join and Sync.
const (
	Heartbeat Step = iota
	Revoke
	Join
	Sync
	stepCount
)

var missedSteps = [stepCount]string{
	"no heartbeat for %d ms", "did not revoke its assignment within %d ms", "did not join within %d ms", "did not sync within %d ms",
}

// RetryAfter is the delay, in ms, before a timer's records are written again after a failed append.
const RetryAfter = 500

// maxFenced is the largest number of members that one decision fences. Each group also has its own
// limit, fenceLimit. After a failed append fenceLimit is halved, because the records may have
// exceeded the largest batch. After a success fenceLimit is doubled.
const maxFenced = 1000

// SessionTimeout returns the member's session timeout in ms.
func (m *Member) SessionTimeout() int32 {
	if m.OwnSessionTimeout != 0 {
		return m.OwnSessionTimeout
	}
	return m.in.Settings().SessionTimeout
}

// RestartSession restarts the member's session timer.
func (m *Member) RestartSession(now int64) {
	m.heardSince = true
	m.Expect(Heartbeat, m.SessionTimeout(), now)
}

// Expect gives the member `limit` ms from now for a step.
func (m *Member) Expect(step Step, limit int32, now int64) {
	t := &m.timers[step]
	t.Value = deadline{m.in, m, step, limit}
	m.in.table.timers.Set(t, now+int64(limit))
}

// Expects reports whether the time for a step is running.
func (m *Member) Expects(step Step) bool { return m.timers[step].IsSet() }

// Did stops the time for a step.
func (m *Member) Did(step Step) { m.in.table.timers.Cancel(&m.timers[step]) }

func (m *Member) stopTimers() {
	for step := range stepCount {
		m.Did(step)
	}
}

// Wake makes PopDue return the group at the given time or earlier, so that the group's work does not
// depend on the next heartbeat.
func (g *groupState) Wake(at int64) {
	if g.stored && (!g.wakeTimer.IsSet() || g.wakeTimer.At > at) {
		g.SetTimer(&g.wakeTimer, at)
	}
}

// SetTimer sets a further timer of the group. The caller must stop it before the group is removed.
func (g *groupState) SetTimer(t *Timer, at int64) {
	g.StopTimer(t) // without this call, the timer could keep an earlier position in the queue
	t.Value = deadline{group: g}
	g.table.timers.Set(t, at)
}

// StopTimer stops a timer that SetTimer has set.
func (g *groupState) StopTimer(t *Timer) { g.table.timers.Cancel(t) }

// Deadline returns the time at which PopDue must be called next; false if no timer is set.
func (t *tableState) Deadline() (int64, bool) { return t.timers.Next() }

// Shift moves all deadlines by the given number of milliseconds, because the clock was set.
func (t *tableState) Shift(ms int64) { t.timers.Shift(ms) }

// Due is the work that timers demand of one group.
type Due[G, M any] struct {
	Group G
	Timer *Timer // the group's timer that has fired, if Late is empty
	Late  []M    // members that must be fenced
	// Events give the reason for each late member.
	Events []LogEvent
	fired  []*Timer
}

// PopDue returns the work of the next timer that is due. A late member is returned together with
// all members of its group whose timers are due: when a host fails, all its members expire.
func (t *Table[G, M]) PopDue(now int64) (due Due[G, M], ok bool) {
	fired := t.timers.Pop(now)
	if fired == nil {
		return due, false
	}
	due.Group = t.byID[fired.Value.group.ID]
	if fired.Value.member == nil {
		due.Timer = fired
		return due, true
	}
	g := due.Group.group()
	for {
		d := &fired.Value
		due.fired = append(due.fired, fired)
		if m := g.byID[d.member.ID]; !slices.Contains(due.Late, m) {
			why := fmt.Sprintf(missedSteps[d.step], d.limit)
			due.Late = append(due.Late, m)
			due.Events = append(due.Events, LogEvent{Group: g.ID, Epoch: g.Epoch + 1, Text: "member " + d.member.ID + " fenced: " + why})
			g.History.AddReason("member " + d.member.ID + ": " + why)
		}
		next := t.timers.Peek(now)
		if next == nil || next.Value.group != d.group || next.Value.member == nil || len(due.Late) == g.fenceLimit {
			break
		}
		fired = t.timers.Pop(now)
	}
	g.fenceLimit = min(2*g.fenceLimit, maxFenced)
	return due, true
}

// Explain adds the timers and events to the decision that fences the late members.
func (due *Due[G, M]) Explain(d *Decision) {
	d.fired, d.Events = due.fired, append(due.Events, d.Events...)
}

// Retry must be called if the records of a decision could not be written. The timers that caused the
// decision fire again after RetryAfter. The session of a member that wanted to leave ends then too,
// because clients do not repeat that request.
func (t *tableState) Retry(d *Decision, now int64) {
	for _, fired := range d.fired {
		g := fired.Value.group
		g.fenceLimit = max(1, len(d.fired)/2)
		if g.stored && !fired.Value.member.removed && !fired.IsSet() {
			t.timers.Set(fired, now+RetryAfter)
		}
	}
	if m := d.Left; m != nil && m.in.stored && !m.removed {
		m.Expect(Heartbeat, m.SessionTimeout(), now+RetryAfter-int64(m.SessionTimeout()))
	}
}
