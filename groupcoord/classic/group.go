package classic

import (
	"fmt"

	"github.com/gregorbroker/gregor/groupcoord/rebalance"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Group is one classic group. A group without members, protocol type and protocol is a
// "simple" group: an offset commit created it, and it only keeps offsets.
type Group struct {
	ID           string
	state        State
	previous     State
	stateSince   int64  // ms, when the state was entered; -1 unknown
	protocolType string // "consumer" for consumers; "" none
	protocol     *string
	generation   int32
	leader       string
	converted    bool // the generation comes from a record without a leader, which a downgrade writes

	totals    *totals // of the shard
	members   memberList
	instances map[string]*Member
	pending   map[string]*pendingMember // member ids that were assigned and have not joined yet
	// pending ids for which a rebalance waits
	awaitedIDs int
	// number of members that support each protocol
	supported map[string]int
	// members with a waiting JoinGroup
	awaiting int
	unsynced int // members that have not sent SyncGroup

	topics     []string // that any member subscribes to, in order; nil: unknown
	delay      initialDelay
	written    bool // the group's record is in the log, or is being appended
	joinTimer  timer.Timer[timerTarget]
	syncTimer  timer.Timer[timerTarget]
	history    rebalance.History
	last       lastRecord
	amendTimer timer.Timer[timerTarget]

	countedBytes int // in totals.groupBytes
}

// pendingMember is a member id that was assigned with MEMBER_ID_REQUIRED.
type pendingMember struct {
	id           string
	session      int64 // ms for which the id is valid
	awaited      bool  // see pendingWait
	sessionTimer timer.Timer[timerTarget]
}

// initialDelay is the state of the wait for more members, which happens in the first rebalance of an
// empty group (group.initial.rebalance.delay.ms).
type initialDelay struct {
	on        bool
	delay     int64 // ms of the current wait
	remaining int64 // ms by which the wait may still be extended
	newMember bool  // a member joined during the wait
}

// State returns the group's state.
func (g *Group) State() State { return g.state }

// Type returns the protocol type, "" for none.
func (g *Group) Type() string { return g.protocolType }

// Generation returns the current generation.
func (g *Group) Generation() int32 { return g.generation }

// Members returns the number of members.
func (g *Group) Members() int { return g.members.len() }

func (g *Group) is(states ...State) bool {
	for _, s := range states {
		if g.state == s {
			return true
		}
	}
	return false
}

// enter changes the group's state.
func (g *Group) enter(to State, now int64) {
	if !g.state.mayEnter(to) {
		panic(fmt.Sprintf("classic: group %q cannot go from %v to %v", g.ID, g.state, to))
	}
	g.previous, g.state, g.stateSince = g.state, to, now
}

// check returns an error if the group has no member with this id, or if the given instance id does not
// belong to this member. A static member without an id is not fenced: librdkafka drops its id when the
// coordinator is silent for a session, and must join again.
func (g *Group) check(memberID string, instance *string) *kerr.Error {
	if instance != nil && memberID != "" {
		static := g.instances[*instance]
		if static == nil {
			return kerr.UnknownMemberID
		}
		if static.ID != memberID {
			return kerr.FencedInstanceID
		}
	}
	if g.members.byID[memberID] == nil {
		return kerr.UnknownMemberID
	}
	return nil
}

// add adds a member. If ticket is not 0, it identifies the member's waiting JoinGroup.
func (g *Group) add(m *Member, kind string, ticket Ticket) {
	if g.members.len() == 0 {
		g.protocolType = kind
	}
	if m.InstanceID != nil {
		if g.instances == nil {
			g.instances = map[string]*Member{}
		}
		g.instances[*m.InstanceID] = m
	}
	if g.leader == "" {
		g.leader = m.ID
	}
	g.members.add(m)
	g.countProtocols(m, 1)
	g.setHeldJoin(m, ticket)
}

// dropMember removes a member. The caller must first answer the member's waiting requests and stop its
// timer.
func (g *Group) dropMember(m *Member) {
	g.members.remove(m)
	g.countProtocols(m, -1)
	g.setHeldJoin(m, 0)
	g.setUnsynced(m, false)
	if m.InstanceID != nil {
		delete(g.instances, *m.InstanceID)
	}
	if g.members.len() == 0 {
		g.instances, g.supported = nil, nil // a map never shrinks
	}
	if g.leader == m.ID {
		g.leader = ""
		if g.members.first != nil {
			g.leader = g.members.first.ID
		}
	}
}

// setHeldJoin stores the ticket of the member's waiting JoinGroup. The ticket 0 means that no
// JoinGroup is waiting.
func (g *Group) setHeldJoin(m *Member, ticket Ticket) {
	if m.heldJoin != 0 {
		g.awaiting--
	}
	if ticket != 0 {
		g.awaiting++
	}
	m.heldJoin = ticket
}

func (g *Group) setUnsynced(m *Member, v bool) {
	if m.unsynced == v {
		return
	}
	m.unsynced = v
	if v {
		g.unsynced++
	} else {
		g.unsynced--
	}
}

// countProtocols adds n to the number of members that support each of m's protocols, and to the totals.
func (g *Group) countProtocols(m *Member, n int) {
	g.totals.add(m, n)
	if g.supported == nil {
		g.supported = map[string]int{}
	}
	for i := range m.Protocols {
		name := m.Protocols[i].Name
		if g.supported[name] += n; g.supported[name] == 0 {
			delete(g.supported, name)
		}
	}
}

// update applies the protocols and timeouts of a repeated JoinGroup to the member.
func (g *Group) update(m *Member, req *kmsg.JoinGroupRequest, ticket Ticket) {
	g.setTerms(m, req.Protocols, req.RebalanceTimeoutMillis, req.SessionTimeoutMillis)
	g.setHeldJoin(m, ticket)
	m.loaded = false
}

func (g *Group) setTerms(m *Member, protocols []kmsg.JoinGroupRequestProtocol, rebalance, session int32) {
	g.countProtocols(m, -1)
	m.Protocols, m.RebalanceTimeout, m.SessionTimeout = protocols, rebalance, session
	g.countProtocols(m, 1)
}

// allJoined reports whether every member has joined the current rebalance.
func (g *Group) allJoined() bool {
	return g.awaiting == g.members.len() && g.awaitedIDs == 0
}

// RebalanceTimeout returns the longest rebalance timeout of all members, in ms.
func (g *Group) RebalanceTimeout() int64 {
	longest := int32(0)
	for m := g.members.first; m != nil; m = m.next {
		longest = max(longest, m.RebalanceTimeout)
	}
	return int64(longest)
}

// electJoined elects a new leader among the joined members if the current leader has not joined. It
// returns false if no member has joined.
func (g *Group) electJoined() bool {
	leader := g.members.byID[g.leader]
	if leader == nil {
		return false
	}
	if leader.heldJoin != 0 {
		return true
	}
	for m := g.members.first; m != nil; m = m.next {
		if m.heldJoin != 0 {
			g.leader = m.ID
			return true
		}
	}
	return false
}

// nextGeneration increments the generation and selects its protocol.
func (g *Group) nextGeneration(now int64) {
	g.generation++
	g.converted = false
	if g.members.len() > 0 {
		p := g.selectProtocol()
		g.protocol = &p
		g.setTopics(g.subscriptions())
		g.enter(CompletingRebalance, now)
	} else {
		g.protocol = nil
		g.setTopics(g.subscriptions())
		g.enter(Empty, now)
	}
	g.clearUnsynced()
}

func (g *Group) clearUnsynced() {
	for m := g.members.first; m != nil && g.unsynced > 0; m = m.next {
		g.setUnsynced(m, false)
	}
}
