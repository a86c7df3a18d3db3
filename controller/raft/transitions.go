package raft

import (
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Role is a node's role in its epoch. The package comment describes all roles.
type Role uint8

// The roles of a node.
const (
	Unattached Role = iota
	Prospective
	Candidate
	Leader
	Follower
	Resigned
)

var roleNames = [...]string{"Unattached", "Prospective", "Candidate", "Leader", "Follower", "Resigned"}

func (r Role) String() string { return roleNames[r] }

// allowedTransitions has the allowed transitions. The package comment has the same list.
var allowedTransitions = map[Role][]Role{
	Unattached:  {Unattached, Prospective, Follower},
	Prospective: {Candidate, Unattached, Follower, Prospective},
	Candidate:   {Leader, Prospective, Unattached, Follower},
	Leader:      {Resigned, Unattached, Follower},
	Follower:    {Prospective, Unattached, Follower},
	Resigned:    {Unattached, Prospective, Follower},
}

// state holds the data and behaviour of one role. Each transition creates a new value.
type state interface {
	role() Role
	// leaderID and endpoints describe the leader that this role knows.
	leaderID() ids.NodeID
	endpoints() []Endpoint
	// poll does the work that is due: it changes the role after a timeout and sends requests. The
	// parameter `now` is the current time. The result is the time at which poll must be called again.
	poll(c *Core, now int64) int64
	// grants reports whether this node grants a vote or pre-vote for the current epoch.
	grants(c *Core, r VoteRequest, upToDate bool) bool
}

const never = int64(1) << 62

// enter changes the role. No other function changes it.
func (c *Core) enter(s state, why string) {
	from := c.role
	if from != nil {
		ok := false
		for _, r := range allowedTransitions[from.role()] {
			ok = ok || r == s.role()
		}
		invariant.Check(ok, "node %v: transition %v → %v (%s)", c.cfg.Self, from.role(), s.role(), why)
		c.answerBeforeRoleChange(from, s.role())
	}
	c.role = s
	c.note("%v in epoch %d: %s", s.role(), c.hard.Epoch, why)
	for _, p := range c.peers {
		p.reset()
	}
}

// answerBeforeRoleChange is called when the role changes. It answers the requests that only the former role could
// answer.
func (c *Core) answerBeforeRoleChange(from state, to Role) {
	if l, ok := from.(*leader); ok {
		l.answerWaiting(c)
		c.contact.Leader = ids.NoNode
	}
}

// setElection sets the epoch, its leader and this node's vote. They are written to disk before the
// next message is sent.
func (c *Core) setElection(epoch ids.LeaderEpoch, leader ids.NodeID, voted ReplicaKey) {
	invariant.Check(epoch >= c.hard.Epoch, "node %v: epoch falls from %d to %d", c.cfg.Self, c.hard.Epoch, epoch)
	h := HardState{Epoch: epoch, Leader: leader, Voted: voted}
	if h != c.hard {
		c.hard = h
		c.out.hardDirty = true
	}
}

var noVote = ReplicaKey{ID: ids.NoNode}

// becomeUnattached begins an epoch without a leader to fetch from. The parameter `leader` is NoNode,
// or the id of a leader whose endpoints are unknown.
func (c *Core) becomeUnattached(epoch ids.LeaderEpoch, leader ids.NodeID, why string, now int64) {
	deadline := c.randomElection(now)
	// Keep the deadline of a running election timeout. Otherwise other candidates could prevent this node
	// from campaigning, if they begin new epochs again and again.
	switch s := c.role.(type) {
	case *candidate:
		deadline = s.deadline
	case *unattached:
		deadline = s.deadline
	case *resigned:
		deadline = s.deadline
	case *prospective:
		if !s.votes.lost() {
			deadline = s.deadline
		}
	}
	voted := c.hard.Voted
	if epoch != c.hard.Epoch {
		voted = noVote
	}
	c.setElection(epoch, leader, voted)
	c.enter(&unattached{leader: leader, deadline: deadline}, why)
}

// becomeProspective starts a pre-vote, which changes nothing on disk.
func (c *Core) becomeProspective(why string, now int64) {
	invariant.Check(c.mayCampaign(), "node %v: an observer campaigns in %v", c.cfg.Self, c.log.lastVoters())
	known, at := c.role.leaderID(), c.role.endpoints()
	if known == c.cfg.Self.ID { // the node was the leader itself, and must not follow itself
		known, at = ids.NoNode, nil
	}
	p := &prospective{leader: known, at: at, votes: newVotes(c), deadline: c.randomElection(now)}
	if f, ok := c.role.(*follower); ok {
		p.resigned = f.resigned
	}
	c.enter(p, why)
	if p.votes.won() {
		c.becomeCandidate("no other voters", now)
	}
}

// becomeCandidate raises the epoch and votes for itself.
func (c *Core) becomeCandidate(why string, now int64) {
	c.setElection(c.hard.Epoch+1, ids.NoNode, c.cfg.Self)
	s := &candidate{votes: newVotes(c), began: now, deadline: c.randomElection(now)}
	if c.contact.Leader >= 0 && now-c.contact.At >= c.cfg.FetchTimeout {
		s.votes.refuse(c.contact.Leader) // the followers of a silent leader campaign together, and must not wait for it after a split vote
	}
	c.enter(s, why)
	invariant.CountState(!c.IsVoter(), "raft: a node campaigns whose removal is not committed")
	if s.votes.won() {
		c.becomeLeader(now)
	}
}

// becomeLeader begins the epoch with a LeaderChange record.
func (c *Core) becomeLeader(now int64) {
	s := c.role.(*candidate)
	invariant.Check(s.votes.won(), "node %v leads without a majority", c.cfg.Self)
	c.setElection(c.hard.Epoch, c.cfg.Self.ID, noVote)
	l := newLeader(c, s.votes.granted, now)
	c.defeats = 0
	c.conflicts.resolve()
	c.enter(l, "elected")
	l.openEpoch(c)
}

// becomeFollower begins to fetch from a leader whose endpoints are known.
func (c *Core) becomeFollower(epoch ids.LeaderEpoch, leader ids.NodeID, at []Endpoint, why string, now int64) {
	invariant.Check(leader != c.cfg.Self.ID, "node %v would follow itself in epoch %d", c.cfg.Self, epoch)
	voted := c.hard.Voted
	if epoch != c.hard.Epoch {
		voted, c.defeats = noVote, 0
	}
	c.setElection(epoch, leader, voted)
	f := &follower{leader: leader, at: at, fetchDeadline: now + c.cfg.FetchTimeout, updateDeadline: now + c.cfg.FetchTimeout*updatePeriods}
	if old, ok := c.role.(*follower); ok && old.leader == leader {
		f.download = old.download
	}
	c.enter(f, why)
}

// becomeResigned ends the leadership of this node. The epoch does not change.
func (c *Core) becomeResigned(successors []ReplicaKey, why string, now int64) {
	s := &resigned{self: c.cfg.Self.ID, at: c.cfg.Endpoints, successors: successors, deadline: c.randomElection(now)}
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID != c.cfg.Self.ID {
			s.unacked = append(s.unacked, v.Key.ID)
		}
	}
	c.enter(s, why)
}
