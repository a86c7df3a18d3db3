package raft

import (
	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// prospective is the role of a node that asks the voters whether they would vote for it, without
// increasing the epoch. So a node that has only lost its connection to the leader does not disturb the
// other nodes (KIP-996). If the voters refuse, the node follows its former leader again.
type prospective struct {
	leader   ids.NodeID
	at       []Endpoint
	votes    votes
	deadline int64
	lost     bool // the node can no longer get a majority
	resigned bool // the leader has ended its epoch
}

func (*prospective) role() Role              { return Prospective }
func (s *prospective) leaderID() ids.NodeID  { return s.leader }
func (s *prospective) endpoints() []Endpoint { return s.at }

func (s *prospective) grants(c *Core, r VoteRequest, upToDate bool) bool {
	return c.canVote(s.leader, r, upToDate)
}

func (s *prospective) poll(c *Core, now int64) int64 {
	if !c.mayCampaign() { // the node has received a new voter set that does not contain it
		s.endPreVote(c, "it is no longer a voter", now)
		return now
	}
	if c.stopping {
		return never
	}
	if now >= s.deadline {
		why := "election timeout"
		if s.lost {
			why = "those who live would not vote for it"
		}
		s.endPreVote(c, why, now)
		return now
	}
	return min(s.votes.ask(c, true, now), s.deadline)
}

// retrySooner shortens the deadline if the pre-vote can be won only with the vote of a voter whose
// process has ended. Before the next attempt, more voters may notice that the leader's process has
// ended, and grant their pre-votes. If the node had no leader before, retrySooner does nothing.
func (s *prospective) retrySooner(c *Core, now int64) {
	if !s.lost && s.leader >= 0 && s.votes.needsDeadVoter() {
		s.lost = true
		c.defeat()
		s.deadline = min(s.deadline, now+c.electionBackoff())
	}
}

// endPreVote is called after a lost pre-vote. The node follows its former leader again. If it had no leader,
// it becomes unattached.
func (s *prospective) endPreVote(c *Core, why string, now int64) {
	if s.leader >= 0 && len(s.at) > 0 {
		if s.votes.lost() {
			c.defeat() // makes the next delay in shortenFetchTimeout longer
		}
		invariant.CountState(true, "raft: a lost pre-vote leads back to the leader")
		c.becomeFollower(c.hard.Epoch, s.leader, s.at, why, now)
		if s.resigned { // the others may have refused because they did not know that yet
			c.role.(*follower).leaderResigned(now + c.electionBackoff())
		}
		return
	}
	c.becomeUnattached(c.hard.Epoch, s.leader, why, now)
}
