package classic

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// JoinRequest is one JoinGroup request.
type JoinRequest struct {
	Req        *kmsg.JoinGroupRequest
	Ticket     Ticket
	ClientID   string
	Host       string
	Connection uint32 // later connections have higher numbers
	// MetadataOffset is the version of the current metadata image.
	MetadataOffset ids.Offset
	// Suffix is a new random UUID. If the coordinator has to create a member id, the id ends with this
	// UUID.
	Suffix string
}

// versionMemberIDRequired is the first version in which a member must join with an id that the
// coordinator assigned (KIP-394). versionSkipAssignment is the first version in which the coordinator
// may tell the leader to skip the assignment (KIP-814).
const (
	versionMemberIDRequired = 4
	versionSkipAssignment   = 9
)

// Join handles a JoinGroup. The caller has checked the group id and the session timeout.
func (gs *Groups) Join(j JoinRequest, now int64) Effects {
	var e Effects
	g := gs.byID[j.Req.Group]
	if g == nil && j.Req.MemberID != "" {
		j.refuse(&e, j.Req.MemberID, kerr.UnknownMemberID)
		return e
	}
	if g == nil {
		g = gs.Ensure(j.Req.Group, now)
		g.written = false
	}
	switch mismatch := g.checkProtocols(j.Req); {
	case !gs.hasCapacity(g, j.Req):
		j.refuse(&e, "", kerr.GroupMaxSizeReached)
		gs.evict(g, j.Req.MemberID)
		gs.maybeComplete(g, now, &e) // the rebalance may have waited only for the evicted member
	case mismatch != nil:
		j.refuse(&e, j.Req.MemberID, mismatch)
		if mismatch.Retriable {
			gs.rebalanceOrComplete(g, "a new member is missing the protocol of the loaded members", now, &e)
		}
	case j.Req.MemberID == "":
		gs.joinNew(g, &j, now, &e)
	default:
		gs.joinKnown(g, &j, now, &e)
	}
	if !g.written && e.Write == nil {
		e.Write = g.newRecord(j.Ticket)
	}
	g.written = true
	return e
}

func (j *JoinRequest) refuse(e *Effects, memberID string, err *kerr.Error) {
	e.Joins = append(e.Joins, JoinReply{j.Ticket, joinError(memberID, err.Code)})
}

// reason returns the client's reason for joining (KIP-800).
func (j *JoinRequest) reason() string {
	if j.Req.Reason == nil || *j.Req.Reason == "" {
		return "not provided"
	}
	return shortened(*j.Req.Reason)
}

// shortened returns the first 255 characters of a text that a client has chosen. The log and the history of
// rebalances contain the text. Kafka's clients send no longer reasons.
func shortened(text string) string { return fmt.Sprintf("%.255s", text) }

// hasCapacity reports whether the group's maximum size allows the member to join. In the state
// PreparingRebalance it counts the waiting JoinGroups instead of the members. If a group has too many
// members, the members that join last are therefore refused. Static members keep their places while they
// restart, and return without a member id.
func (gs *Groups) hasCapacity(g *Group, r *kmsg.JoinGroupRequest) bool {
	m := g.members.byID[r.MemberID]
	if m == nil && r.InstanceID != nil {
		m = g.instances[*r.InstanceID]
	}
	switch g.state {
	case PreparingRebalance:
		if m == nil && g.members.len() >= gs.cfg.MaxSize {
			return g.awaiting+g.absentStatics() < gs.cfg.MaxSize
		}
		return m != nil && m.heldJoin != 0 || g.awaiting < gs.cfg.MaxSize
	case CompletingRebalance, Stable:
		return m != nil || g.members.len() < gs.cfg.MaxSize
	default:
		return true
	}
}

// evict removes a member, or an assigned member id, for which the group has no capacity.
func (gs *Groups) evict(g *Group, memberID string) {
	if m := g.members.byID[memberID]; m != nil {
		gs.timers.Cancel(&m.sessionTimer)
		g.dropMember(m)
	}
	gs.dropPending(g, memberID)
}

func (gs *Groups) dropPending(g *Group, memberID string) bool {
	p := g.pending[memberID]
	if p == nil {
		return false
	}
	gs.timers.Cancel(&p.sessionTimer)
	delete(g.pending, memberID)
	if len(g.pending) == 0 {
		g.pending = nil // a map never shrinks
	}
	gs.totals.members--
	if p.awaited {
		g.awaitedIDs--
	}
	return true
}

// pendingWait is how long, in ms, a rebalance waits for a client to join with its new member id. Clients do so
// at once. A client that has missed the answer gets another id, and nobody ever uses the first one.
const pendingWait = 2000

// pendingDue ends the wait of rebalances for a member id, and later the id itself.
func (gs *Groups) pendingDue(g *Group, p *pendingMember, now int64, e *Effects) {
	if p.awaited && p.session > pendingWait {
		p.awaited = false
		g.awaitedIDs--
		gs.timers.Set(&p.sessionTimer, now+p.session-pendingWait)
		gs.maybeComplete(g, now, e)
		return
	}
	gs.dropPending(g, p.id)
	gs.memberLost(g, "", now, e)
}

// longestID is the largest length of a string, in bytes, in the protocol and in records.
const longestID = 1<<15 - 1

// newID returns a new member id.
func (j *JoinRequest) newID() string {
	if j.Req.InstanceID != nil {
		return *j.Req.InstanceID + "-" + j.Suffix
	}
	return j.ClientID + "-" + j.Suffix
}

// joinNew handles a JoinGroup without a member id.
func (gs *Groups) joinNew(g *Group, j *JoinRequest, now int64, e *Effects) {
	id := j.newID()
	switch {
	case len(id) > longestID: // a record with such a long id could not be loaded
		j.refuse(e, "", kerr.UnknownServerError)
		return
	case j.Req.InstanceID != nil && g.instances[*j.Req.InstanceID] != nil:
		gs.replaceStatic(g, g.instances[*j.Req.InstanceID], id, j, now, e)
		return
	case j.Req.InstanceID != nil || j.Req.Version < versionMemberIDRequired:
		gs.addMember(g, id, j, now, e)
		return
	}
	if g.pending == nil {
		g.pending = map[string]*pendingMember{}
	}
	p := &pendingMember{id: id, session: int64(j.Req.SessionTimeoutMillis), awaited: true}
	p.sessionTimer.Value = timerTarget{kind: pendingTimer, group: g, pending: p}
	g.pending[id] = p
	gs.totals.members++
	g.awaitedIDs++
	gs.timers.Set(&p.sessionTimer, now+min(p.session, pendingWait))
	j.refuse(e, id, kerr.MemberIDRequired)
}

// joinKnown handles a JoinGroup with a member id.
func (gs *Groups) joinKnown(g *Group, j *JoinRequest, now int64, e *Effects) {
	id := j.Req.MemberID
	if j.Req.InstanceID == nil && gs.dropPending(g, id) {
		gs.addMember(g, id, j, now, e)
		return
	}
	if err := g.check(id, j.Req.InstanceID); err != nil {
		j.refuse(e, id, err)
		return
	}
	m := g.members.byID[id]
	switch g.state {
	case PreparingRebalance:
		gs.rejoin(g, m, j, "member "+id+" rejoins; client reason: "+j.reason(), now, e)
	case CompletingRebalance:
		if m.matches(j.Req.Protocols) { // the member may have missed the answer to its last JoinGroup
			e.Joins = append(e.Joins, JoinReply{j.Ticket, g.joined(m)})
			return
		}
		gs.rejoin(g, m, j, "metadata of member "+id+" changed; client reason: "+j.reason(), now, e)
	case Stable:
		switch {
		case g.leader == id: // the leader may rejoin because of changes that its metadata does not contain
			gs.rejoin(g, m, j, "leader "+id+" rejoins; client reason: "+j.reason(), now, e)
		case !m.matches(j.Req.Protocols):
			gs.rejoin(g, m, j, "metadata of member "+id+" changed; client reason: "+j.reason(), now, e)
		default:
			e.Joins = append(e.Joins, JoinReply{j.Ticket, g.joined(m)})
		}
	default:
		j.refuse(e, id, kerr.UnknownMemberID)
	}
}

// rejoin makes the member's JoinGroup wait, and begins a rebalance or completes the
// current one.
func (gs *Groups) rejoin(g *Group, m *Member, j *JoinRequest, reason string, now int64, e *Effects) {
	gs.supersede(g, m, e)
	g.update(m, j.Req, j.Ticket)
	g.history.MemberReady(m.name())
	gs.rebalanceOrComplete(g, reason, now, e)
}

// supersede answers the member's earlier waiting JoinGroup when another one arrives,
// because every request must be answered.
func (gs *Groups) supersede(g *Group, m *Member, e *Effects) {
	g.answerJoin(m, joinError(m.ID, kerr.RebalanceInProgress.Code), e)
}

// addMember adds a new member and rebalances the group.
func (gs *Groups) addMember(g *Group, id string, j *JoinRequest, now int64, e *Effects) {
	m := &Member{
		ID: id, InstanceID: j.Req.InstanceID, ClientID: j.ClientID, Host: j.Host,
		RebalanceTimeout: j.Req.RebalanceTimeoutMillis, SessionTimeout: j.Req.SessionTimeoutMillis,
		Protocols: j.Req.Protocols, isNew: true, Assignment: []byte{}, joinedOn: j.Connection, joinedAt: j.MetadataOffset,
	}
	if g.state == PreparingRebalance && g.previous == Empty {
		g.delay.newMember = true
	}
	g.add(m, j.Req.ProtocolType, j.Ticket)
	// The client sends no heartbeats until its first JoinGroup is answered. If the client has
	// disconnected, this timeout removes the member. A client that is still connected joins again.
	gs.restartSessionWith(g, m, gs.cfg.NewMemberTimeout, now)
	reason := "new member " + id + "; client reason: " + j.reason()
	if g.state == PreparingRebalance {
		g.history.Begin(g.generation, g.generation+1, reason, now)
	}
	gs.rebalanceOrComplete(g, reason, now, e)
}
