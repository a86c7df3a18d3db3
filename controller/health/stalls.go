package health

import (
	"cmp"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// A broker stalls if three heartbeats were late by more than leastLateness and an eighth of the session. Their gaps
// must cover most of the time, or each must be longer than a session, and all must end within flappingTime.

// arrivals describes when the heartbeats of a broker have arrived. Times are in ms.
type arrivals struct {
	beatAt int64 // of the latest heartbeat; 0 before the first one
	// late has the last gaps between heartbeats that were too long, oldest first.
	late [3]struct{ from, to int64 }
	// delayed is the number of heartbeats in a row that suggest a slow link, of the broker or of the controller.
	delayed int
	// absentAt is the time of the latest heartbeat that was late, or found the broker fenced.
	absentAt int64
}

// findStall takes the arrival of a heartbeat, before m.report is replaced. Only a running broker of gregor names its interval.
func (c *Cluster) findStall(m *member, now int64) {
	wasRunning := m.report.IntervalMs > 0
	isLate := wasRunning && m.overdue(now)
	if isLate {
		copy(m.late[:], m.late[1:])
		m.late[2].from, m.late[2].to = m.beatAt, now
	}
	if isLate || wasRunning && m.fenced {
		m.absentAt = now
	}
	m.delayed++
	if !wasRunning || now-m.beatAt <= m.report.IntervalMs+min(m.sessionMs/8, extensions.HeartbeatProbe.MarginMs()) {
		m.delayed = 0
	}
	m.beatAt = now
	if !isLate {
		return
	}
	if isOftenLate := m.mostlyLate(now) || m.flaps(now); m.stalls || isOftenLate && c.stallsAlone(m, now) {
		m.stalls = true
		m.renew(now)
	}
}

// overdue reports whether the next heartbeat is late. A long session allows longer stalls.
func (m *member) overdue(now int64) bool {
	return now-m.beatAt > cmp.Or(m.report.IntervalMs, m.sessionMs/4)+max(leastLateness, m.sessionMs/8)
}

func (m *member) isSteadilyDelayed() bool { return m.delayed >= len(m.late) }

// mostlyLate reports whether the late heartbeats cover most of the time since the first of them.
func (m *member) mostlyLate(now int64) bool {
	var sum int64
	for _, gap := range m.late {
		sum += min(gap.to-gap.from, longestStall)
	}
	return m.late[0].to > 0 && 2*sum > now-m.late[0].from
}

// flaps reports whether the last three late heartbeats are recent, and each came after the end of a session.
func (m *member) flaps(now int64) bool {
	for _, gap := range m.late {
		if gap.to-gap.from < m.sessionMs {
			return false
		}
	}
	return now-m.late[0].to < flappingTime
}

// stallsAlone reports whether most other brokers were on time meanwhile. Otherwise this controller may be the slow one, or all
// links have failed, and those brokers are fenced or have not sent their next heartbeat yet.
func (c *Cluster) stallsAlone(m *member, now int64) bool {
	since := m.late[0].from
	var others, punctual, stalling int
	for _, o := range c.members {
		if o.stalls {
			stalling++
		} else if o != m && (!o.fenced || o.beatAt > since) {
			others++
			if o.late[2].to <= since && !o.fenced && !o.overdue(now) && !o.isSteadilyDelayed() {
				punctual++
			}
		}
	}
	return 2*punctual > others && stalling < c.mostImpaired()
}
