package raft

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Config holds a Core's settings. Times are in ms. Every parameter with the name `now` is the current
// time in ms, on a clock that never goes back.
type Config struct {
	Self       ReplicaKey
	CanBeVoter bool       // false for brokers: they do not vote, and may acknowledge records before they flush them
	Endpoints  []Endpoint // the node's own controller listeners; the first is the quorum's listener
	// MinKRaft and MaxKRaft are the levels of kraft.version that this node supports.
	MinKRaft, MaxKRaft int16
	Static             VoterSet   // controller.quorum.voters
	Bootstrap          []Endpoint // controller.quorum.bootstrap.servers; if empty, the node asks the static voters
	AutoJoin           bool
	// FoundsAtOnce lets the first voter of a new quorum campaign without waiting for its election timeout.
	FoundsAtOnce bool

	ElectionTimeout, FetchTimeout, ElectionBackoff int64
	RequestTimeout, RetryBackoff, FetchMaxWait     int64
	FetchMaxBytes, SnapshotMaxBytes                int32

	Rand *rand.Rand
}

// Core is the state machine of one node. It is not safe for concurrent use.
type Core struct {
	cfg     Config
	hard    HardState
	log     raftLog
	stable  ids.Offset // end of the part of the log that was on disk at the last Advance
	hw      ids.Offset // high watermark; it never decreases, even if the role changes; NoOffset if unknown
	role    state
	peers   map[ids.NodeID]*peer
	calls   uint64
	wake    int64
	out     output
	defeats int // number of lost elections in a row
	// logIsLonger is set when this node refuses its vote because its own log is longer than the candidate's.
	// The other voters may then need this node as a leader. The field is reset when a leader answers this
	// node.
	logIsLonger bool
	// stopping is true while the node shuts down. It then neither campaigns nor leads.
	stopping  bool
	conflicts conflicts
	contact   Contact
	searchAt  int64 // see searchLeader
}

// New recovers a core from its state on disk. If the node was the leader of its epoch, it starts as
// Resigned. It may have lost records that it had not flushed. If it appended other records in the same
// epoch, its log could differ from the logs of followers that have the lost records.
func New(cfg Config, hard HardState, log LogState, now int64) *Core {
	c := &Core{cfg: cfg, hard: hard, log: raftLog{LogState: log, static: cfg.Static}, hw: ids.NoOffset, peers: map[ids.NodeID]*peer{}}
	c.stable = log.End
	c.contact.Leader = ids.NoNode
	if n := len(log.Snapshots); n > 0 && log.Snapshots[0].Offset > 0 {
		c.hw = log.Snapshots[n-1].Offset // every record in a snapshot was committed
	}
	c.start(now)
	c.poll(now)
	return c
}

func (c *Core) start(now int64) {
	self := c.cfg.Self
	if last := c.log.lastEpoch(); c.hard.Epoch < last {
		// The file quorum-state is missing or older than the log, so it is unknown whether this node has voted
		// in the log's last epoch.
		c.setElection(last, ids.NoNode, noVote)
	}
	switch {
	case c.hard.Leader == self.ID:
		c.becomeResigned(nil, "led this epoch before the restart", now)
		invariant.CountState(true, "raft: a former leader restarts")
	case c.hard.Leader >= 0:
		c.conflicts.unconfirmed = true
		if v, ok := c.log.lastVoters().Get(c.hard.Leader); ok && len(v.Endpoints) > 0 {
			c.becomeFollower(c.hard.Epoch, c.hard.Leader, v.Endpoints, "as before the restart", now)
			break
		}
		fallthrough
	default:
		// A node that had voted for itself also becomes unattached. Possibly it was elected, and stopped
		// before its leadership was on disk. So it must not continue as a candidate in the same epoch.
		c.enter(&unattached{leader: c.hard.Leader, deadline: c.randomElection(now)}, "start")
	}
	if c.onlyVoter() {
		c.becomeProspective("single voter, skipping the election timeout", now)
	} else if c.cfg.FoundsAtOnce && c.foundsQuorum() {
		c.becomeProspective("first voter of a new quorum, skipping the election timeout", now)
	}
}

// foundsQuorum reports whether this node has never seen an election, and has the lowest id of the voters. Only
// one voter skips the election timeout, so that the vote is not split. If the others have a leader, they refuse the pre-vote.
func (c *Core) foundsQuorum() bool {
	lower := func(v Voter) bool { return v.Key.ID < c.cfg.Self.ID }
	return c.hard.Epoch == 0 && c.hard.Leader < 0 && c.mayCampaign() && !slices.ContainsFunc(c.log.lastVoters().Voters(), lower)
}

// Step handles a message. The parameter `now` is the current time.
func (c *Core) Step(m Message, now int64) {
	if c.refusesRequest(m, now) {
		return
	}
	before := c.LeaderAndEpoch()
	switch b := m.Body.(type) {
	case VoteRequest:
		c.reply(m.Call, c.stepVote(b, now))
	case BeginEpochRequest:
		c.reply(m.Call, c.stepBeginEpoch(b, now))
	case EndEpochRequest:
		c.reply(m.Call, c.stepEndEpoch(b, now))
	case FetchRequest:
		c.stepFetch(m.Call, b, now)
	case SnapshotRequest:
		c.reply(m.Call, c.stepSnapshot(b, now))
	case AddVoterRequest:
		c.stepAddVoter(m.Call, b, now)
	case RemoveVoterRequest:
		c.stepRemoveVoter(m.Call, b, now)
	case UpdateVoterRequest:
		c.reply(m.Call, c.stepUpdateVoter(b, now))
	case Receiving:
		c.stepReceiving(m, now)
	default:
		if c.expected(m, now) && !c.refusesReply(m, now) {
			c.stepReply(m, now)
		}
	}
	if f, ok := c.role.(*follower); ok && !f.fetched && m.History == nil && c.LeaderAndEpoch() != before && c.Committed().End > 0 {
		c.conflicts.unconfirmed = true
	}
	c.poll(now)
}

// stepReply handles the reply to a request of this node.
func (c *Core) stepReply(m Message, now int64) {
	used, before := true, c.role
	switch b := m.Body.(type) {
	case Unreachable:
		c.stepUnreachable(m.From, b, now)
	case VoteReply:
		used = c.stepVoteReply(m.From, b, now)
	case BeginEpochReply:
		if used = !c.commonReply(b.LeaderInfo, now) && b.Err == None; used {
			c.acknowledged(m.From)
		}
	case EndEpochReply:
		used = !c.commonReply(b.LeaderInfo, now) && b.Err == None
		if s, ok := c.role.(*resigned); ok && used {
			s.acknowledgedBy(m.From)
		}
	case FetchReply:
		used = c.stepFetchReply(m.From, b, now)
	case SnapshotReply:
		used = c.stepSnapshotReply(b, now)
	case VersionsReply:
		c.stepVersions(m.From, b, now)
	case VoterReply:
		c.stepVoterReply(b, now)
	}
	if !used && c.role == before { // the same request is due again, and would get the same reply
		c.pauseRequests(m.From, now)
	}
}

// Tick handles timeouts. It must be called at the time that Deadline returns, and may be called at any
// other time.
func (c *Core) Tick(now int64) { c.poll(now) }

// Deadline is the time at which Tick must be called next.
func (c *Core) Deadline() int64 { return c.wake }

// poll calls the method poll of the current role. If this call changes the role, poll also calls the
// method of the new role, until the role no longer changes.
func (c *Core) poll(now int64) {
	for i := 0; ; i++ {
		invariant.Check(i < 100, "node %v: %v does not come to rest", c.cfg.Self, c.role.role())
		before := c.role
		c.wake = before.poll(c, now)
		if c.role == before {
			return
		}
	}
}

// Propose appends a batch if this node is the leader of the given epoch. If it is not the leader, the
// result ok is false. The parameter `count` is the number of records. The parameter `data` is the
// encoded batch, which must begin at the returned offset.
func (c *Core) Propose(epoch ids.LeaderEpoch, count int, data []byte) (base ids.Offset, ok bool) {
	if _, leads := c.role.(*leader); !leads || epoch != c.hard.Epoch {
		return 0, false
	}
	e := Entry{Base: c.log.End, Last: c.log.End + ids.Offset(count) - 1, Epoch: epoch, Data: data}
	c.appendEntry(e)
	return e.Base, true
}

func (c *Core) appendEntry(e Entry) {
	c.log.append(e)
	c.out.ops = append(c.out.ops, LogOp{Append: &e})
	if l, ok := c.role.(*leader); ok {
		l.logGrew = true
	}
}

// Resign ends this node's leadership if it is the leader of the given epoch. The reason is written to
// the process's log.
func (c *Core) Resign(epoch ids.LeaderEpoch, why string, now int64) {
	if l, ok := c.role.(*leader); ok && epoch == c.hard.Epoch {
		l.resign = why
		c.poll(now)
	}
}

// Stop begins an orderly shutdown: a leader resigns and sends the list of its successors, and the node
// no longer campaigns. The method Stopped reports whether the shutdown is complete.
func (c *Core) Stop(now int64) {
	c.stopping = true
	if _, ok := c.role.(*leader); ok {
		c.Resign(c.hard.Epoch, "shutdown", now)
	}
}

// Stopped reports whether a stopping node has informed all voters of its resignation.
func (c *Core) Stopped() bool {
	if s, ok := c.role.(*resigned); ok && c.stopping {
		return len(s.unacked) == 0
	}
	return c.stopping
}

// SnapshotWritten informs the core that this node wrote a snapshot.
func (c *Core) SnapshotWritten(id ids.OffsetAndEpoch) { c.log.addSnapshot(id) }

// PrefixDropped informs the core that all records before the given offset were deleted from the log. A
// snapshot ends at this offset.
func (c *Core) PrefixDropped(start ids.Offset) { c.log.forgetBefore(start) }

// Role is the node's present role.
func (c *Core) Role() Role { return c.role.role() }

// HardState is the election state that the next Ready writes to disk.
func (c *Core) HardState() HardState { return c.hard }

// LeaderAndEpoch returns the current epoch and its leader, or NoNode if the leader is unknown or has
// resigned.
func (c *Core) LeaderAndEpoch() ids.LeaderAndEpoch {
	id := c.role.leaderID()
	if c.role.role() == Resigned {
		id = ids.NoNode
	}
	return ids.LeaderAndEpoch{Leader: id, Epoch: c.hard.Epoch}
}

// LeaderEndpoints returns the leader's controller listeners, or nil if they are unknown.
func (c *Core) LeaderEndpoints() []Endpoint { return c.role.endpoints() }

// End is the end offset of the log, including records that are not flushed, and the epoch of the last
// record.
func (c *Core) End() ids.OffsetAndEpoch { return c.log.last() }

// Start is the log start offset.
func (c *Core) Start() ids.Offset { return c.log.Start }

// HighWatermark is the offset after the last committed record, or NoOffset if it is unknown.
func (c *Core) HighWatermark() ids.Offset { return c.hw }

// Durable is the offset up to which all records are committed and on this node's disk.
func (c *Core) Durable() ids.Offset { return min(c.hw, c.stable) }

// Voters returns the latest voter set of the log, even if it is not committed, and the level of
// kraft.version.
func (c *Core) Voters() (VoterSet, int16) { return c.log.lastVoters(), c.log.kraftVersion() }

// VotersAt returns the voter set and kraft.version that apply after the record at the given offset.
// The result ok reports whether the voter set comes from the log, not from the configuration.
func (c *Core) VotersAt(off ids.Offset) (set VoterSet, kraft int16, ok bool) {
	return c.log.votersAt(off), c.log.kraftAt(off), len(c.log.Voters) > 0 && c.log.Voters[0].Offset <= off
}

// Snapshots lists the node's snapshots, oldest first.
func (c *Core) Snapshots() []ids.OffsetAndEpoch { return slices.Clone(c.log.Snapshots) }

// EpochAt is the leader epoch of the record before the given offset.
func (c *Core) EpochAt(off ids.Offset) ids.LeaderEpoch {
	e := ids.LeaderEpoch(0)
	for _, s := range c.log.Epochs {
		if s.Start < off {
			e = s.Epoch
		}
	}
	return e
}

// IsVoter reports whether this node is in the latest voter set.
func (c *Core) IsVoter() bool { return c.cfg.CanBeVoter && c.log.lastVoters().Contains(c.cfg.Self) }

// mayCampaign reports whether this node may start an election. Every voter may start one. A node that
// is not in the latest voter set may start one in two cases. In these cases, the voters may be unable
// to elect a leader, because their logs are shorter than this node's log (Raft dissertation, 4.2.2):
//
//   - Possibly, the record that removes this node is not committed, and no other node has it.
//   - Another node has a newer voter set that contains this node, but this node does not know it yet.
//
// Only votes of the latest voter set count, and the node resigns as soon as that set is committed.
func (c *Core) mayCampaign() bool {
	n := len(c.log.Voters)
	removed := n >= 2 && c.log.Voters[n-1].Offset >= c.hw && c.log.Voters[n-2].Set.Contains(c.cfg.Self)
	return c.IsVoter() || c.cfg.CanBeVoter && (removed || c.logIsLonger && n > 0)
}

func (c *Core) onlyVoter() bool { return c.IsVoter() && c.log.lastVoters().Len() == 1 }

func (c *Core) randomElection(now int64) int64 {
	return now + c.cfg.ElectionTimeout + c.cfg.Rand.Int64N(c.cfg.ElectionTimeout+1)
}

// info returns the leader and the epoch, which every reply contains. If this node has resigned as the
// leader, the reply contains no leader. Otherwise a node that does not know of the resignation would
// begin to fetch from this node.
func (c *Core) info(code Code) LeaderInfo {
	if c.role.role() == Resigned {
		return LeaderInfo{Err: code, Leader: ids.NoNode, Epoch: c.hard.Epoch}
	}
	return LeaderInfo{Err: code, Leader: c.role.leaderID(), Epoch: c.hard.Epoch, Endpoints: c.role.endpoints()}
}

// reply sends a reply after the next flush.
func (c *Core) reply(call uint64, b Body) {
	c.out.synced = append(c.out.synced, Message{Call: call, Body: b})
}

func (c *Core) note(format string, args ...any) {
	c.out.notes = append(c.out.notes, fmt.Sprintf(format, args...))
}

// setHW raises the high watermark.
func (c *Core) setHW(hw ids.Offset) {
	invariant.Check(hw <= c.log.End, "node %v: high watermark %d beyond the log's end %d", c.cfg.Self, hw, c.log.End)
	c.hw = max(c.hw, hw)
}

// committedVoters reports whether the latest voter set is committed.
func (c *Core) committedVoters() bool {
	n := len(c.log.Voters)
	return n > 0 && c.log.Voters[n-1].Offset < c.hw
}

// EpochStart is the offset at which this leader's epoch begins, or NoOffset if the node is not the
// leader.
func (c *Core) EpochStart() ids.Offset {
	if l, ok := c.role.(*leader); ok {
		return l.epochStart
	}
	return ids.NoOffset
}

// LeadsUntil is the time at which this node resigns unless more voters fetch. If it is not the leader, or is the only voter,
// this time is never reached.
func (c *Core) LeadsUntil() int64 {
	if l, ok := c.role.(*leader); ok && !c.onlyVoter() {
		return l.checkDeadline
	}
	return never
}

// VoterHistory lists the voter sets in the log from the latest snapshot on.
func (c *Core) VoterHistory() []VotersAt { return slices.Clone(c.log.Voters) }

// State returns the role, with the names that Kafka's metrics use. For a resigned node it returns
// unattached.
func (c *Core) State() string {
	name := map[Role]string{Leader: "leader", Candidate: "candidate", Prospective: "prospective", Follower: "follower"}[c.Role()]
	switch {
	case name == "":
		name = "unattached"
	case name == "follower" && !c.IsVoter():
		name = "observer"
	}
	if voted := c.hard.Voted.ID >= 0; voted && (name == "unattached" || name == "prospective") {
		name += "-voted"
	}
	return name
}

// ChangingVoters reports whether the latest voter set is not committed yet.
func (c *Core) ChangingVoters() bool { return len(c.log.Voters) > 0 && !c.committedVoters() }
