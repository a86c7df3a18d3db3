package classic

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Sync handles a SyncGroup. The caller has checked the group id.
func (gs *Groups) Sync(req *kmsg.SyncGroupRequest, ticket Ticket, now int64) Effects {
	var e Effects
	g := gs.byID[req.Group]
	if g == nil || g.state == Empty {
		e.Syncs = append(e.Syncs, SyncReply{ticket, syncError(kerr.UnknownMemberID.Code)})
		return e
	}
	if err := g.checkSync(req); err != nil {
		e.Syncs = append(e.Syncs, SyncReply{ticket, syncError(err.Code)})
		return e
	}
	m := g.members.byID[req.MemberID]
	switch g.state {
	case PreparingRebalance:
		e.Syncs = append(e.Syncs, SyncReply{ticket, syncError(kerr.RebalanceInProgress.Code)})
	case CompletingRebalance:
		g.answerSync(m, syncError(kerr.RebalanceInProgress.Code), &e) // an earlier SyncGroup of the same member
		m.heldSync = ticket
		gs.synced(g, m)
		if g.leader == m.ID {
			e.Write = g.record(writeAssignment, g.assigned(req))
		}
	case Stable:
		gs.synced(g, m)
		e.Syncs = append(e.Syncs, SyncReply{ticket, g.assignmentOf(m)})
	}
	return e
}

func (g *Group) checkSync(req *kmsg.SyncGroupRequest) *kerr.Error {
	if err := g.check(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	if !g.isCurrent(req.Generation) {
		return kerr.IllegalGeneration
	}
	if req.ProtocolType != nil && *req.ProtocolType != g.protocolType {
		return kerr.InconsistentGroupProtocol
	}
	// A client repeats the protocol of its JoinGroup response. That differs if the group was converted since.
	if req.Protocol != nil && (g.protocol == nil || *req.Protocol != *g.protocol) {
		return kerr.RebalanceInProgress
	}
	return nil
}

// synced must be called when the member has sent its SyncGroup. It stops the group's timer if no other
// SyncGroup is missing.
func (gs *Groups) synced(g *Group, m *Member) {
	g.setUnsynced(m, false)
	if g.unsynced == 0 {
		gs.timers.Cancel(&g.syncTimer)
	}
}

// assigned returns the leader's assignment by member id. Members that are missing in the leader's
// request have an empty assignment.
func (g *Group) assigned(req *kmsg.SyncGroupRequest) map[string][]byte {
	out := make(map[string][]byte, g.members.len())
	for m := g.members.first; m != nil; m = m.next {
		out[m.ID] = []byte{}
	}
	for i := range req.GroupAssignment {
		a := &req.GroupAssignment[i]
		if _, ok := out[a.MemberID]; ok {
			out[a.MemberID] = a.MemberAssignment
		}
	}
	return out
}

// assignmentOf returns the SyncGroup response with the member's assignment.
func (g *Group) assignmentOf(m *Member) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	kind := g.protocolType
	r.ProtocolType, r.Protocol = &kind, g.protocol
	r.MemberAssignment = m.Assignment
	return r
}

// assignmentWritten makes the group stable. If the assignment could not be stored, it begins a
// rebalance instead. If a newer rebalance has begun meanwhile, the result of the write is ignored.
func (gs *Groups) assignmentWritten(g *Group, w *PendingWrite, code int16, now int64, e *Effects) {
	if g.state != CompletingRebalance || g.generation != w.generation {
		return
	}
	if code != 0 {
		gs.resetAssignments(g, code, now, e)
		gs.rebalanceOrComplete(g, "the assignment could not be stored", now, e)
		return
	}
	for m := g.members.first; m != nil; m = m.next {
		g.setAssignment(m, w.assignment[m.ID])
		if m.Assignment == nil {
			m.Assignment = []byte{}
		}
		// The session could not expire while the member waited for this answer. It starts again now.
		if g.answerSync(m, g.assignmentOf(m), e) {
			gs.restartSession(g, m, now)
		}
	}
	g.enter(Stable, now)
	gs.completed++
	e.logEnd(g, "stable", now)
}
