package sharemembers

import "github.com/gregorbroker/gregor/groupcoord/modern"

// A member that leaves while its group has no coordinator cannot tell anybody. The next coordinator loads it, and
// nobody would read its partitions until its session ends. Members may share partitions, so these partitions also go to
// the other members if the member sends no heartbeat soon after the load. The member itself is not affected.

// absentAfterMs is added to the heartbeat interval, because members need time to find the new coordinator.
const absentAfterMs = 2000

// expectHeartbeats is called when the group was loaded.
func (g *Group) expectHeartbeats(now int64) {
	for _, m := range g.List {
		m.unheard = true
	}
	g.absentAt = now + int64(g.Settings().HeartbeatInterval) + absentAfterMs
}

// heard is called for each heartbeat of a member.
func (g *Group) heard(m *Member, now int64) {
	if m.unheard {
		m.unheard = false
		g.Wake(now) // the member may now replace others
	}
}

// markAbsent sets Member.absent. A member is absent only if another one with the same subscription can replace it.
func (g *Group) markAbsent(now int64) {
	unheard, present := false, map[*modern.Set]bool{}
	for _, m := range g.List {
		if unheard = unheard || m.unheard; !m.unheard {
			present[m.Topics] = true
		}
	}
	for _, m := range g.List {
		m.absent = m.unheard && now >= g.absentAt && present[m.Topics]
	}
	if unheard && now < g.absentAt {
		g.Wake(g.absentAt)
	}
}
