package raft

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// candidate is the role of a node that has increased the epoch and voted for itself. It asks the other
// voters for their votes.
type candidate struct {
	votes    votes
	began    int64
	deadline int64
	lost     bool // the candidate can no longer get a majority
}

func (*candidate) role() Role              { return Candidate }
func (s *candidate) leaderID() ids.NodeID  { return ids.NoNode }
func (s *candidate) endpoints() []Endpoint { return nil }

// grants returns false for votes, because the candidate has voted for itself. It may return true for
// pre-votes, which are for the next epoch.
func (s *candidate) grants(_ *Core, r VoteRequest, upToDate bool) bool {
	return r.PreVote && upToDate
}

func (s *candidate) poll(c *Core, now int64) int64 {
	if c.stopping {
		return never
	}
	if now >= s.deadline {
		why := "election timeout"
		if s.lost {
			why = "lost the election"
		}
		// Several candidates may have campaigned at the same time, so that none got a majority. The deadline
		// is random, so that they do not campaign at the same time again.
		c.becomeProspective(why, now)
		return now
	}
	return min(s.votes.ask(c, false, now), s.deadline)
}

// retrySooner shortens the election timeout if the candidate can win only with the vote of a voter
// whose process has ended. If a voter has not answered but its process may still run, the candidate
// waits, because the network may have delayed the answer.
func (s *candidate) retrySooner(c *Core, now int64) {
	if !s.lost && s.votes.needsDeadVoter() {
		s.lost = true
		c.defeat()
		invariant.CountState(true, "raft: a vote is split")
		s.deadline = min(s.deadline, now+c.electionBackoff()+s.headStart(c, now))
	}
}

// headStart returns the time that this node leaves to a rival with a lower id: twice the round trip of its own requests.
// On a long link the random backoff is much shorter than a round trip, so the vote would be split again.
func (s *candidate) headStart(c *Core, now int64) int64 {
	if slices.ContainsFunc(s.votes.rejected, func(id ids.NodeID) bool { return id < c.cfg.Self.ID }) {
		return 2 * (now - s.began)
	}
	return 0
}
