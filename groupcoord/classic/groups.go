package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/timer"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// Config is the broker's configuration of classic groups. Times are in ms.
type Config struct {
	InitialDelay     int64
	NewMemberTimeout int64 // how long a new member may wait for its first answer
	MaxSize          int
}

// Groups holds the classic groups of one shard.
type Groups struct {
	cfg       Config
	byID      map[string]*Group
	timers    timer.Queue[timerTarget]
	completed uint64 // number of completed rebalances
	totals    totals
}

// New returns the Groups of one shard, which contain no group yet.
func New(cfg Config) *Groups { return &Groups{cfg: cfg, byID: map[string]*Group{}} }

// timerTarget identifies the event that a timer waits for, and the group or member that the event
// concerns.
type timerTarget struct {
	kind    timerKind
	group   *Group
	member  *Member
	pending *pendingMember
}

// timerKind is the event that a timer waits for.
type timerKind uint8

const (
	sessionTimer timerKind = iota // no heartbeat came
	pendingTimer                  // a member id was assigned and not used
	joinTimer                     // the rebalance timeout has passed
	syncTimer                     // joined members did not send SyncGroup
	amendTimer                    // the pause between two amendments has passed
)

// Effects is the result of a call. The caller must append the record in the field Write, and pass the
// result of the append to WriteDone. The caller may send the replies only after the records of all
// earlier decisions are committed.
type Effects struct {
	Joins  []JoinReply
	Syncs  []SyncReply
	Write  *PendingWrite
	Events []LogEvent
}

// JoinReply answers a waiting JoinGroup.
type JoinReply struct {
	Ticket Ticket
	Resp   *kmsg.JoinGroupResponse
}

// SyncReply answers a waiting SyncGroup.
type SyncReply struct {
	Ticket Ticket
	Resp   *kmsg.SyncGroupResponse
}

// LogEvent is an event for the broker's log.
type LogEvent struct {
	Group      string
	Generation int32
	State      State
	Text       string
	Rebalance  *extensions.Rebalance // the rebalance that ended with the event, or nil
}

func (e *Effects) log(g *Group, text string) {
	e.Events = append(e.Events, LogEvent{g.ID, g.generation, g.state, text, nil})
}

// logEnd ends the group's current rebalance, if any, and logs it.
func (e *Effects) logEnd(g *Group, text string, now int64) {
	n := LogEvent{g.ID, g.generation, g.state, text, nil}
	if g.history.Running() {
		done := g.history.End(now)
		n.Rebalance = &done
		g.recount()
	}
	e.Events = append(e.Events, n)
}

// PendingWrite is a group's record that is being appended.
type PendingWrite struct {
	Key, Value    []byte
	endsAmendment bool // the record makes an amendment in the log obsolete
	group         *Group
	generation    int32
	kind          writeKind
	assignment    map[string][]byte // only for writeAssignment
	ticket        Ticket            // identifies the request that caused the write
	static        *staticSwap       // only for writeStatic
}

// Records returns the records to append in one batch.
func (w *PendingWrite) Records() []runtime.Record {
	out := []runtime.Record{{Key: w.Key, Value: w.Value}}
	if w.endsAmendment {
		out = append(out, runtime.Record{Key: amendmentKey(w.group.ID)})
	}
	return out
}

// Group returns the id of the group.
func (w *PendingWrite) Group() string { return w.group.ID }

// writeKind is the reason for writing a group's record.
type writeKind uint8

const (
	writeNew        writeKind = iota // the group was created
	writeEmpty                       // the group has no members any more
	writeAssignment                  // the leader sent the assignment
	writeStatic                      // a static member rejoined with a new id
	writeAmendment                   // members have left or got new ids during a rebalance
)

// Rebalances returns the number of completed rebalances.
func (gs *Groups) Rebalances() uint64 { return gs.completed }

// Get returns the group with this id, or nil.
func (gs *Groups) Get(id string) *Group { return gs.byID[id] }

// Len returns the number of groups.
func (gs *Groups) Len() int { return len(gs.byID) }

// Ensure returns the group with this id. If the group does not exist, Ensure creates an empty group.
// No record is written for this new group: after a restart it is created again from its committed
// offsets.
func (gs *Groups) Ensure(id string, now int64) *Group {
	g := gs.byID[id]
	if g == nil {
		g = &Group{ID: id, state: Empty, previous: Dead, stateSince: now, written: true, totals: &gs.totals}
		gs.byID[id] = g
		g.recount()
	}
	return g
}

// NeverJoined is the time for Ensure if an offset commit creates the group. Its offsets then expire by their own times.
const NeverJoined = -1

// EnsureBytes is Ensure with NeverJoined. It copies the id only if the group is new.
func (gs *Groups) EnsureBytes(id []byte) {
	if gs.byID[string(id)] == nil {
		gs.Ensure(string(id), NeverJoined)
	}
}

// Deadline returns the time at which Expire must be called next; false if no timer is set.
func (gs *Groups) Deadline() (int64, bool) { return gs.timers.Next() }

// Shift moves all deadlines by the given number of milliseconds, because the clock was set.
func (gs *Groups) Shift(ms int64) { gs.timers.Shift(ms) }

// remove deletes a group and its timers. None of its members may have a waiting request.
func (gs *Groups) remove(g *Group) {
	for m := g.members.first; m != nil; m = m.next {
		gs.timers.Cancel(&m.sessionTimer)
		gs.totals.add(m, -1)
	}
	gs.totals.members -= len(g.pending)
	gs.totals.groupBytes -= g.countedBytes
	g.setTopics(nil)
	for _, p := range g.pending {
		gs.timers.Cancel(&p.sessionTimer)
	}
	gs.timers.Cancel(&g.joinTimer)
	gs.timers.Cancel(&g.syncTimer)
	gs.timers.Cancel(&g.amendTimer)
	delete(gs.byID, g.ID)
}

// restartSessionWith restarts the member's session with the given timeout.
func (gs *Groups) restartSessionWith(g *Group, m *Member, timeout int64, now int64) {
	m.sessionTimer.Value = timerTarget{kind: sessionTimer, group: g, member: m}
	gs.timers.Set(&m.sessionTimer, now+timeout)
}

func (gs *Groups) restartSession(g *Group, m *Member, now int64) {
	gs.restartSessionWith(g, m, int64(m.SessionTimeout), now)
}

// answerJoin answers the member's waiting JoinGroup and reports whether there was one.
func (g *Group) answerJoin(m *Member, resp *kmsg.JoinGroupResponse, e *Effects) bool {
	if m.heldJoin == 0 {
		return false
	}
	e.Joins = append(e.Joins, JoinReply{m.heldJoin, resp})
	g.setHeldJoin(m, 0)
	return true
}

// answerSync answers the member's waiting SyncGroup and reports whether there was one.
func (g *Group) answerSync(m *Member, resp *kmsg.SyncGroupResponse, e *Effects) bool {
	if m.heldSync == 0 {
		return false
	}
	e.Syncs = append(e.Syncs, SyncReply{m.heldSync, resp})
	m.heldSync = 0
	return true
}

// joinError returns a JoinGroup response with an error code.
func joinError(memberID string, code int16) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.MemberID, r.ErrorCode, r.Generation = memberID, code, -1
	return r
}

func syncError(code int16) *kmsg.SyncGroupResponse {
	r := kmsg.NewPtrSyncGroupResponse()
	r.ErrorCode = code
	r.MemberAssignment = []byte{}
	return r
}

// joined returns the JoinGroup response for the current generation.
func (g *Group) joined(m *Member) *kmsg.JoinGroupResponse {
	r := kmsg.NewPtrJoinGroupResponse()
	r.MemberID, r.Generation, r.Protocol, r.LeaderID = m.ID, g.generation, g.protocol, g.leader
	if g.protocolType != "" {
		kind := g.protocolType
		r.ProtocolType = &kind
	}
	if m.ID == g.leader {
		r.Members = g.roster()
	}
	return r
}

// roster returns the list of members that the leader receives.
func (g *Group) roster() []kmsg.JoinGroupResponseMember {
	out := make([]kmsg.JoinGroupResponseMember, 0, g.members.len())
	for m := g.members.first; m != nil; m = m.next {
		e := kmsg.NewJoinGroupResponseMember()
		e.MemberID, e.InstanceID = m.ID, m.InstanceID
		if g.protocol != nil {
			e.ProtocolMetadata = m.metadata(*g.protocol)
		}
		out = append(out, e)
	}
	return out
}

// Shutdown answers all waiting requests with the given error code and removes all groups.
func (gs *Groups) Shutdown(code int16) Effects {
	var e Effects
	for _, id := range gs.IDs() {
		g := gs.byID[id]
		for m := g.members.first; m != nil; m = m.next {
			g.answerJoin(m, joinError(m.ID, code), &e)
			g.answerSync(m, syncError(code), &e)
		}
		gs.remove(g)
		g.state = Dead
	}
	return e
}
