package classic

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// staticSwap holds the data that is needed to undo the replacement of a static member, and to answer
// the JoinGroup of the new member.
type staticSwap struct {
	oldID          string
	member         *Member // the new member
	leader         string  // the group's leader before the replacement
	protocols      []kmsg.JoinGroupRequestProtocol
	loaded         bool
	rebalance      int32
	session        int32
	skipAssignment bool // the client understands SkipAssignment
}

// replaceStatic assigns a new member id to a static member that has rejoined (KIP-345). A stable group
// needs no rebalance if its assignment remains valid.
func (gs *Groups) replaceStatic(g *Group, old *Member, id string, j *JoinRequest, now int64, e *Effects) {
	// The member's first JoinGroup may arrive after its retry, and would fence it. A client that still waits
	// repeats the request on the same connection, and is admitted.
	if older := int32(j.Connection-old.joinedOn) < 0; older && old.refusedOn != j.Connection {
		old.refusedOn = j.Connection
		j.refuse(e, "", kerr.CoordinatorLoadInProgress)
		return
	}
	swap := &staticSwap{
		oldID: old.ID, leader: g.leader, protocols: old.Protocols, loaded: old.loaded,
		rebalance: old.RebalanceTimeout, session: old.SessionTimeout,
		skipAssignment: j.Req.Version >= versionSkipAssignment,
	}
	m := gs.swap(g, old, id, now, e)
	swap.member, m.joinedOn, m.joinedAt = m, j.Connection, j.MetadataOffset
	g.update(m, j.Req, j.Ticket)
	reason := "static member " + id + " replaced " + swap.oldID + "; client reason: " + j.reason()
	switch g.state {
	case Stable:
		if g.assignmentSurvives(old, m) {
			e.Write = g.record(writeStatic, g.assignments())
			e.Write.ticket, e.Write.static = j.Ticket, swap
			e.log(g, reason+"; the assignment is kept")
			return
		}
		gs.rebalanceOrComplete(g, reason, now, e)
	case CompletingRebalance:
		// The leader may be computing an assignment that contains the old member id. Therefore all members
		// must rejoin.
		gs.prepare(g, reason, now, e)
	default:
		gs.maybeComplete(g, now, e)
	}
}

// assignmentSurvives reports whether the group's assignment remains valid when m replaces a static member.
func (g *Group) assignmentSurvives(old, m *Member) bool {
	if g.protocol == nil || *g.protocol != g.selectProtocol() {
		return false
	}
	var was, is kmsg.ConsumerMemberMetadata
	readable := g.protocolType == consumerType &&
		was.ReadFrom(old.metadata(*g.protocol)) == nil && is.ReadFrom(m.metadata(*g.protocol)) == nil
	if !readable {
		return true
	}
	slices.Sort(was.Topics)
	slices.Sort(is.Topics)
	return slices.Equal(was.Topics, is.Topics) && !isRevoking(was.OwnedPartitions, old.Assignment)
}

// isRevoking reports whether a cooperative member has joined with partitions that its assignment lacks. Nobody gets
// these partitions before the next rebalance, which the member would have started.
func isRevoking(owned []kmsg.ConsumerMemberMetadataOwnedPartition, assignment []byte) bool {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(assignment) != nil {
		return false
	}
	revoked := map[ids.TopicPartition]bool{}
	for _, t := range owned {
		for _, p := range t.Partitions {
			revoked[ids.TopicPartition{Topic: t.Topic, Partition: p}] = true
		}
	}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			delete(revoked, ids.TopicPartition{Topic: t.Topic, Partition: p})
		}
	}
	return len(revoked) > 0
}

// swap replaces a static member by a new Member with another id and the same instance id. Waiting
// requests of the replaced member are answered with FENCED_INSTANCE_ID.
func (gs *Groups) swap(g *Group, old *Member, id string, now int64, e *Effects) *Member {
	g.answerJoin(old, joinError(old.ID, kerr.FencedInstanceID.Code), e)
	g.answerSync(old, syncError(kerr.FencedInstanceID.Code), e)
	gs.timers.Cancel(&old.sessionTimer)
	m := &Member{
		ID: id, InstanceID: old.InstanceID, ClientID: old.ClientID, Host: old.Host,
		RebalanceTimeout: old.RebalanceTimeout, SessionTimeout: old.SessionTimeout,
		Protocols: old.Protocols, Assignment: old.Assignment,
		isRecorded: old.isRecorded, recordIndex: old.recordIndex, isRenamed: true,
	}
	g.totals.add(old, -1)
	g.totals.add(m, 1)
	g.setUnsynced(old, false)
	g.members.replace(old, m)
	g.instances[*m.InstanceID] = m
	if g.leader == old.ID {
		g.leader = id
	}
	gs.restartSession(g, m, now)
	return m
}

// staticWritten answers the JoinGroup of a replaced static member, or undoes the
// replacement if the write failed.
func (gs *Groups) staticWritten(g *Group, w *PendingWrite, code int16, now int64, e *Effects) {
	s := w.static
	m := g.members.byID[s.member.ID]
	if m != s.member || m.heldJoin != w.ticket {
		return // the member was removed or replaced, or has rejoined; its request was answered at that time
	}
	if code != 0 {
		g.setHeldJoin(m, 0)
		g.setTerms(m, s.protocols, s.rebalance, s.session)
		gs.swap(g, m, s.oldID, now, e).loaded = s.loaded
		resp := g.joined(m)
		resp.MemberID, resp.ErrorCode, resp.LeaderID, resp.Members = "", code, s.leader, nil
		e.Joins = append(e.Joins, JoinReply{w.ticket, resp})
		return
	}
	resp := g.joined(m)
	if s.skipAssignment {
		resp.SkipAssignment = g.leader == m.ID
	} else {
		// A client that does not understand SkipAssignment would compute an assignment if it were told that it
		// is the leader. Therefore the response names the client's former member id as the leader. The client
		// then acts as a follower and keeps its assignment.
		resp.LeaderID, resp.Members = s.leader, nil
	}
	g.answerJoin(m, resp, e)
	gs.restartSession(g, m, now)
}

// absentStatics returns the number of static members that have not joined the current rebalance.
func (g *Group) absentStatics() (n int) {
	for _, m := range g.instances {
		if m.heldJoin == 0 {
			n++
		}
	}
	return n
}

// assignments returns the current assignments by member id.
func (g *Group) assignments() map[string][]byte {
	out := make(map[string][]byte, g.members.len())
	for m := g.members.first; m != nil; m = m.next {
		out[m.ID] = m.Assignment
	}
	return out
}
