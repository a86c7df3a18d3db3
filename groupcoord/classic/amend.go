package classic

import (
	"bytes"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/records"
)

// The record of a generation is written only with its assignment. A coordinator that is elected during a rebalance
// therefore loads the previous generation. Two changes must not wait that long:
//
//   - A static member has a new id. The next coordinator would fence that id.
//   - A member has left or expired. The next coordinator would wait for it for a whole session.
//
// An amendment is a small record with these changes. It names members by their indexes in the group's last record, so
// the group needs no copy of that record. Each amendment replaces the previous one, and the group's next record deletes it.

// departedSession is the session timeout, in ms, of a loaded member that has left. Its expiry begins the rebalance.
const departedSession = 1

// An amendment has a bit for each member, so those of a large group are spaced out.
const (
	largeGroup = 32  // members
	amendPause = 250 // ms
)

// lastRecord describes a group's last record in the log.
type lastRecord struct {
	generation int32
	members    int32
	timestamp  int64
	amendment  []byte // the value of the amendment in the log; nil if there is none
}

// setLastRecord must be called with each record of the group.
func (g *Group) setLastRecord(v *records.GroupMetadataValue) {
	g.last = lastRecord{generation: v.Generation, members: int32(len(v.Members)), timestamp: v.CurrentStateTimestamp}
	for m := g.members.first; m != nil; m = m.next {
		m.isRecorded, m.isRenamed = false, false
	}
	for i := range v.Members {
		stored := &v.Members[i]
		m := g.members.byID[stored.MemberID]
		if stored.GroupInstanceID != nil {
			m = g.instances[*stored.GroupInstanceID]
		}
		if m != nil && !m.isRecorded {
			m.isRecorded, m.recordIndex, m.isRenamed = true, int32(i), m.ID != stored.MemberID
		}
	}
}

// storeDepartures must be called after members were removed. Further departures in the next moments are stored
// together, when amendTimer fires.
func (gs *Groups) storeDepartures(g *Group, now int64, e *Effects) {
	if e.Write != nil || g.amendTimer.IsSet() {
		return
	}
	e.Write = g.amendment()
	if e.Write != nil && g.last.members >= largeGroup {
		g.amendTimer.Value = timerTarget{kind: amendTimer, group: g}
		gs.timers.Set(&g.amendTimer, now+amendPause)
	}
}

// amendment returns the group's amendment, or nil if the log has all changes.
func (g *Group) amendment() *PendingWrite {
	v := records.GroupAmendmentValue{Generation: g.last.generation, CurrentStateTimestamp: g.last.timestamp}
	v.Departed = make([]byte, (g.last.members+7)/8)
	for i := range g.last.members {
		v.Departed[i/8] |= 1 << (i % 8)
	}
	for m := g.members.first; m != nil; m = m.next {
		if !m.isRecorded {
			continue
		}
		v.Departed[m.recordIndex/8] &^= 1 << (m.recordIndex % 8)
		if m.isRenamed {
			v.Renamed = append(v.Renamed, records.RenamedMember{Index: m.recordIndex, MemberID: m.ID, SessionTimeout: m.SessionTimeout})
		}
	}
	hasChanges := len(v.Renamed) > 0 || slices.ContainsFunc(v.Departed, func(b byte) bool { return b != 0 })
	value := records.AppendValue(nil, &v, 0)
	if !hasChanges || bytes.Equal(value, g.last.amendment) {
		return nil
	}
	return &PendingWrite{Key: amendmentKey(g.ID), Value: value, group: g, kind: writeAmendment}
}

func amendmentKey(id string) []byte {
	return records.AppendKey(nil, &records.GroupAmendmentKey{GroupID: id})
}

// ReplayAmendment applies an amendment; a nil value deletes it. It ignores the amendment of another record, which
// remains in the log if Apache Kafka has coordinated the group since.
func (gs *Groups) ReplayAmendment(id string, v *records.GroupAmendmentValue, loading bool) {
	g := gs.byID[id]
	if g == nil || v == nil || v.Generation != g.last.generation || v.CurrentStateTimestamp != g.last.timestamp {
		return
	}
	g.last.amendment = records.AppendValue(nil, v, 0)
	if !loading {
		return // the group has these changes already
	}
	renamed := make(map[int32]records.RenamedMember, len(v.Renamed))
	for _, r := range v.Renamed {
		renamed[r.Index] = r
	}
	for m := g.members.first; m != nil; m = m.next {
		i := m.recordIndex
		if int(i/8) < len(v.Departed) && v.Departed[i/8]&(1<<(i%8)) != 0 {
			g.markDeparted(m)
		} else if r, ok := renamed[i]; ok {
			g.rename(m, r)
		}
	}
}

// markDeparted lets a loaded member expire at once. Its instance id is free, because the instance may have joined again.
func (g *Group) markDeparted(m *Member) {
	g.totals.add(m, -1)
	if m.InstanceID != nil {
		delete(g.instances, *m.InstanceID)
	}
	m.InstanceID, m.SessionTimeout, m.isRecorded = nil, departedSession, false
	g.totals.add(m, 1)
}

// rename gives a loaded static member its new id.
func (g *Group) rename(m *Member, to records.RenamedMember) {
	if other := g.members.byID[to.MemberID]; other != nil && other != m {
		return // no coordinator writes duplicates
	}
	if g.leader == m.ID {
		g.leader = to.MemberID
	}
	g.totals.add(m, -1)
	delete(g.members.byID, m.ID)
	m.ID, m.SessionTimeout, m.isRenamed = to.MemberID, to.SessionTimeout, true
	g.members.byID[m.ID] = m
	g.totals.add(m, 1)
}
