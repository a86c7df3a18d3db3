package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat handles a Heartbeat. The caller has checked the group id.
func (gs *Groups) Heartbeat(req *kmsg.HeartbeatRequest, now int64) *kerr.Error {
	g := gs.byID[req.Group]
	if g == nil {
		return kerr.UnknownMemberID
	}
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	if !g.isCurrent(req.Generation) {
		return kerr.IllegalGeneration
	}
	gs.restartSession(g, g.members.byID[req.MemberID], now)
	if g.state == PreparingRebalance {
		return kerr.RebalanceInProgress
	}
	return nil
}

// Leave handles a LeaveGroup of one or more members, in the form of version 3 and later.
// If the group does not exist each member is answered with UNKNOWN_MEMBER_ID.
func (gs *Groups) Leave(group string, members []kmsg.LeaveGroupRequestMember, now int64) ([]kmsg.LeaveGroupResponseMember, Effects) {
	var e Effects
	out := make([]kmsg.LeaveGroupResponseMember, len(members))
	g := gs.byID[group]
	left := 0
	for i := range members {
		m := &members[i]
		out[i] = kmsg.NewLeaveGroupResponseMember()
		out[i].MemberID, out[i].InstanceID = m.MemberID, m.InstanceID
		if err := gs.leave(g, m, &e); err != nil {
			out[i].ErrorCode = err.Code
			continue
		}
		left++
	}
	if left == 0 {
		return out, e
	}
	switch g.state {
	case Stable, CompletingRebalance:
		gs.rebalanceOrComplete(g, leaveReason(members), now, &e)
	case PreparingRebalance:
		gs.maybeComplete(g, now, &e)
	}
	gs.storeDepartures(g, now, &e)
	return out, e
}

// leaveReason returns a text for the log with the members that left and their reasons. It lists at
// most 8 members.
func leaveReason(members []kmsg.LeaveGroupRequestMember) string {
	text := "left:"
	for i := range members {
		if i == 8 {
			return text + " …"
		}
		m := &members[i]
		name := m.MemberID
		if name == "" && m.InstanceID != nil {
			name = "instance " + *m.InstanceID
		}
		text += " " + shortened(name)
		if m.Reason != nil {
			text += " (" + shortened(*m.Reason) + ")"
		}
	}
	return text
}

// leave removes one member. An administrator identifies static members by instance id
// alone.
func (gs *Groups) leave(g *Group, m *kmsg.LeaveGroupRequestMember, e *Effects) *kerr.Error {
	if g == nil {
		return kerr.UnknownMemberID
	}
	id := m.MemberID
	if id == "" {
		if m.InstanceID == nil || g.instances[*m.InstanceID] == nil {
			return kerr.UnknownMemberID
		}
		id = g.instances[*m.InstanceID].ID
	} else if gs.dropPending(g, id) {
		return nil
	} else if err := g.check(id, m.InstanceID); err != nil {
		return err
	}
	gs.removeMember(g, g.members.byID[id], e)
	return nil
}

// removeMember removes a member and answers its waiting requests with UNKNOWN_MEMBER_ID. A
// client that is still connected joins again.
func (gs *Groups) removeMember(g *Group, m *Member, e *Effects) {
	g.answerJoin(m, joinError("", kerr.UnknownMemberID.Code), e)
	g.answerSync(m, syncError(kerr.UnknownMemberID.Code), e)
	gs.timers.Cancel(&m.sessionTimer)
	g.dropMember(m)
}

// Expire handles one timer that is due. It does nothing if no timer is due.
func (gs *Groups) Expire(now int64) Effects {
	var e Effects
	a := gs.timers.Pop(now)
	if a == nil {
		return e
	}
	d := a.Value
	switch d.kind {
	case sessionTimer:
		gs.sessionDue(d.group, d.member, now, &e)
	case pendingTimer:
		gs.pendingDue(d.group, d.pending, now, &e)
	case joinTimer:
		gs.joinDue(d.group, now, &e)
	case syncTimer:
		gs.syncDue(d.group, now, &e)
	case amendTimer:
		gs.storeDepartures(d.group, now, &e)
	}
	return e
}

func (gs *Groups) sessionDue(g *Group, m *Member, now int64, e *Effects) {
	if m.waitsForReply() {
		return // the member's session restarts when its waiting request is answered
	}
	gs.removeMember(g, m, e)
	gs.memberLost(g, "session of member "+m.ID+" expired", now, e)
	gs.storeDepartures(g, now, e)
}

// memberLost must be called after the group has lost a member, or a member id that was assigned and
// never used. In the second case `reason` is empty, and only a rebalance that waits for members is
// affected.
func (gs *Groups) memberLost(g *Group, reason string, now int64, e *Effects) {
	switch {
	case g.state == PreparingRebalance && g.allJoined():
		gs.complete(g, now, e)
	case reason != "" && g.is(Stable, CompletingRebalance):
		gs.rebalanceOrComplete(g, reason, now, e)
	}
}

// syncDue removes the members that joined and did not send SyncGroup in time.
func (gs *Groups) syncDue(g *Group, now int64, e *Effects) {
	if !g.is(CompletingRebalance, Stable) || g.unsynced == 0 {
		return
	}
	for m := g.members.first; m != nil; {
		next := m.next
		if m.unsynced {
			gs.removeMember(g, m, e)
			e.log(g, "member "+m.ID+" did not sync in time")
		}
		m = next
	}
	gs.prepare(g, "members did not sync in time", now, e)
	gs.storeDepartures(g, now, e)
}
