package classic

import "github.com/gregorbroker/gregor/groupcoord/records"

// The record of a generation is written only with its assignment. A coordinator that is elected during a rebalance
// therefore loads the previous generation. Two changes must not wait that long, and amend the last record:
//
//   - A static member has a new id. The next coordinator would fence that id.
//   - A member has left or expired. The next coordinator would wait for it for a whole session.

// departedSession is the session timeout, in ms, of a stored member that has left. Any coordinator that loads the
// record removes the member at once, and rebalances. If the record omitted the member, Apache Kafka would take the
// group for stable, and leave the member's partitions unread.
const departedSession = 1

// membersPerAmendMs spaces the amendments of a group by 1 ms for this many members. Each amendment contains all
// members, so the shutdown of a large group would otherwise write a quadratic number of bytes.
const membersPerAmendMs = 10

// keepRecord keeps a copy of the group's last record, if it has members.
func (g *Group) keepRecord(v *records.GroupMetadataValue) {
	g.stored = nil
	if len(v.Members) > 0 {
		g.stored = records.AppendValue(nil, v, recordVersion)
	}
}

// storeDepartures must be called after members were removed. Further departures in the next moments are stored
// together, when amendTimer fires.
func (gs *Groups) storeDepartures(g *Group, now int64, e *Effects) {
	if e.Write != nil || g.amendTimer.IsSet() {
		return
	}
	e.Write = g.amendment()
	if pause := int64(g.members.len() / membersPerAmendMs); e.Write != nil && pause > 0 {
		g.amendTimer.Value = timerTarget{kind: amendTimer, group: g}
		gs.timers.Set(&g.amendTimer, now+pause)
	}
}

// amendment returns the group's last record with the changes above, or nil if there are none.
func (g *Group) amendment() *PendingWrite {
	if g.stored == nil {
		return nil
	}
	parsed, _, err := records.ParseValue(&records.GroupMetadataKey{}, g.stored)
	if err != nil {
		panic(err) // keepRecord has encoded it
	}
	v := parsed.(*records.GroupMetadataValue)
	changed := false
	for i := range v.Members {
		stored := &v.Members[i]
		m := g.members.byID[stored.MemberID]
		if stored.GroupInstanceID != nil {
			m = g.instances[*stored.GroupInstanceID]
		}
		switch {
		case m == nil && stored.SessionTimeout != departedSession:
			stored.SessionTimeout = departedSession
			changed = true
		case m != nil && m.ID != stored.MemberID:
			if v.Leader != nil && *v.Leader == stored.MemberID {
				v.Leader = &m.ID
			}
			stored.MemberID, stored.SessionTimeout = m.ID, m.SessionTimeout
			changed = true
		}
	}
	if !changed {
		return nil
	}
	value := records.AppendValue(nil, v, recordVersion)
	return &PendingWrite{Key: groupKey(g.ID), Value: value, group: g, kind: writeAmendment}
}
