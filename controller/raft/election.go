package raft

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// votes counts the votes of one election or pre-vote. It counts only nodes that were voters when the
// election began.
type votes struct {
	voters            []Voter
	need              int
	granted, rejected []ids.NodeID
	refused           []ids.NodeID // voters whose ports refuse connections, and a silent leader; they may still vote
}

func newVotes(c *Core) votes {
	set := c.log.lastVoters()
	v := votes{voters: set.Voters(), need: set.Majority()}
	if c.IsVoter() {
		v.granted = []ids.NodeID{c.cfg.Self.ID}
	}
	return v
}

func (v *votes) record(from ids.NodeID, granted bool) {
	if !slices.ContainsFunc(v.voters, func(x Voter) bool { return x.Key.ID == from }) || v.recorded(from) {
		return
	}
	if granted {
		v.granted = append(v.granted, from)
	} else {
		v.rejected = append(v.rejected, from)
	}
}

func (v *votes) recorded(id ids.NodeID) bool {
	return slices.Contains(v.granted, id) || slices.Contains(v.rejected, id)
}

func (v *votes) won() bool  { return len(v.granted) >= v.need }
func (v *votes) lost() bool { return len(v.voters)-len(v.rejected) < v.need }

// needsDeadVoter reports whether the election can be won only with the vote of a voter whose process
// has ended. The candidate then begins the next attempt earlier, but not at once, because the voter
// may restart.
func (v *votes) needsDeadVoter() bool {
	dead := 0
	for _, id := range v.refused {
		if !v.recorded(id) {
			dead++
		}
	}
	return len(v.voters)-len(v.rejected)-dead < v.need
}

func (v *votes) refuse(from ids.NodeID) {
	if !slices.Contains(v.refused, from) {
		v.refused = append(v.refused, from)
	}
}

// ask sends vote requests to all voters that have not answered yet.
func (v *votes) ask(c *Core, preVote bool, now int64) int64 {
	next := never
	if v.lost() {
		return next
	}
	for _, x := range v.voters {
		if v.recorded(x.Key.ID) {
			continue
		}
		_, at := c.trySend(Target{x.Key.ID, x.Endpoints}, VoteRequest{
			Candidate: c.cfg.Self, Voter: x.Key, Epoch: c.hard.Epoch, Last: c.log.last(), PreVote: preVote,
		}, now)
		next = min(next, at)
	}
	return next
}

// stepVote answers a request for a vote or a pre-vote.
func (c *Core) stepVote(r VoteRequest, now int64) VoteReply {
	no := func(code Code) VoteReply { return VoteReply{LeaderInfo: c.info(code)} }
	// A candidate begins a new epoch before it asks for votes, so its log must end in an earlier epoch. A
	// request for pre-votes does not begin a new epoch, so the log may also end in the epoch of the
	// request.
	if r.Last.Offset < 0 || r.Last.Epoch < 0 || r.Last.Epoch > r.Epoch || r.Last.Epoch == r.Epoch && !r.PreVote {
		return no(InvalidRequest)
	}
	if code := c.checkVoterRequest(r.Candidate.ID, r.Epoch); code != None {
		return no(code)
	}
	if r.Epoch > c.hard.Epoch {
		c.becomeUnattached(r.Epoch, ids.NoNode, "asked for a vote in a higher epoch", now)
	}
	if !c.isSelf(r.Voter) {
		invariant.CountState(true, "raft: a node is asked for the vote of its lost disk")
		return no(InvalidVoterKey)
	}
	upToDate := !r.Last.Less(c.log.last())
	granted := c.role.grants(c, r, upToDate) && !c.wouldBeginAgain(r.Last.Offset)
	invariant.CountState(!upToDate, "raft: a vote for a shorter log is refused")
	invariant.CountState(!granted && r.PreVote && c.role.role() == Follower, "raft: a pre-vote is refused by who hears from the leader")
	invariant.CountState(!granted && !r.PreVote && c.hard.Voted.ID >= 0, "raft: a second vote in an epoch is refused")
	if !upToDate && r.Voter == c.cfg.Self && c.log.lastVoters().Contains(r.Candidate) {
		c.logIsLonger = true
	}
	if p, ok := c.role.(*prospective); ok && r.PreVote && !upToDate {
		// The sender has now lost the leader too, and cannot win. So it is asked again.
		p.votes.rejected = slices.DeleteFunc(p.votes.rejected, func(id ids.NodeID) bool { return id == r.Candidate.ID })
	}
	if granted && !r.PreVote {
		c.giveVote(r.Candidate, now)
	}
	return VoteReply{LeaderInfo: c.info(None), Granted: granted}
}

// giveVote stores the vote for a candidate of the current epoch. It does nothing if this node has
// already voted in this epoch.
func (c *Core) giveVote(candidate ReplicaKey, now int64) {
	if c.hard.Voted.ID >= 0 {
		return
	}
	switch s := c.role.(type) {
	case *unattached:
		c.setElection(c.hard.Epoch, c.hard.Leader, candidate)
		c.enter(&unattached{leader: s.leader, deadline: c.randomElection(now)}, "voted")
	case *prospective:
		c.setElection(c.hard.Epoch, c.hard.Leader, candidate)
		c.enter(&prospective{leader: s.leader, at: s.at, votes: newVotes(c), deadline: c.randomElection(now)}, "voted")
	}
}

// canVote decides on a request for a vote or a pre-vote if this node follows no leader. The
// candidate's log must not end before this node's log. In each epoch, the node votes for one candidate
// only. If it knows the leader of the epoch, it does not vote.
func (c *Core) canVote(leader ids.NodeID, r VoteRequest, upToDate bool) bool {
	switch voted := c.hard.Voted; {
	case r.PreVote:
		return upToDate
	case voted.ID >= 0:
		return voted.ID == r.Candidate.ID && (voted.Directory.IsZero() || voted.Directory == r.Candidate.Directory)
	default:
		return leader < 0 && upToDate
	}
}

// checkVoterRequest checks the sender of Vote, BeginQuorumEpoch and EndQuorumEpoch. It does not check
// whether the sender is a voter. Voter sets are replicated with the log, so the sender may have a
// newer voter set than this node.
func (c *Core) checkVoterRequest(from ids.NodeID, epoch ids.LeaderEpoch) Code {
	switch {
	case epoch < c.hard.Epoch:
		return FencedLeaderEpoch
	case from < 0 || from == c.cfg.Self.ID:
		return InvalidRequest
	}
	return None
}

// isSelf reports whether a request is addressed to this node and its current disk. After its disk was
// replaced, a node must not vote with its old directory id, because it does not know its earlier votes
// (KIP-853).
func (c *Core) isSelf(voter ReplicaKey) bool {
	return voter.ID < 0 || voter.ID == c.cfg.Self.ID && (voter.Directory.IsZero() || voter.Directory == c.cfg.Self.Directory)
}

func (c *Core) stepVoteReply(from ids.NodeID, r VoteReply, now int64) (used bool) {
	if p, ok := c.role.(*prospective); ok && r.Err == UnsupportedVersion {
		p.votes.record(from, true) // a voter that does not support pre-votes (before KIP-996) counts as granting its pre-vote
		c.becomeCandidate("a voter knows no pre-votes", now)
		return true
	}
	if c.commonReply(r.LeaderInfo, now) || r.Err != None {
		// A reply from an old epoch must not delay the next vote. A voter that has lost its disk may be named as the leader.
		return r.Err == None && c.consistent(r.Leader, r.Epoch)
	}
	r.Granted = r.Granted && !c.wouldBeginAgain(c.log.End)
	switch s := c.role.(type) {
	case *prospective:
		s.votes.record(from, r.Granted)
		if s.votes.won() {
			c.becomeCandidate("a majority would vote for it", now)
		} else if s.votes.lost() {
			s.endPreVote(c, "a majority would not vote for it", now)
		} else {
			s.retrySooner(c, now)
		}
	case *candidate:
		s.votes.record(from, r.Granted)
		if s.votes.won() {
			c.becomeLeader(now)
		} else {
			s.retrySooner(c, now)
		}
	}
	return true
}

// electionBackoff is the pause before the next attempt after a lost election. It is random, so that
// several candidates do not campaign at the same time again. Its upper bound doubles with each lost
// election, up to controller.quorum.election.backoff.max.ms.
func (c *Core) electionBackoff() int64 {
	return 1 + c.cfg.Rand.Int64N(max(1, min(c.cfg.ElectionBackoff, backoffBase<<c.defeats)))
}

// defeat counts a lost election, which makes electionBackoff longer.
func (c *Core) defeat() { c.defeats = min(c.defeats+1, 10) }

// backoffBase is half of the longest backoff after the first lost election, in ms.
const backoffBase = 25

// stepBeginEpoch handles the announcement of an elected leader.
func (c *Core) stepBeginEpoch(r BeginEpochRequest, now int64) BeginEpochReply {
	if code := c.checkVoterRequest(r.Leader, r.Epoch); code != None {
		return BeginEpochReply{c.info(code)}
	}
	if !c.consistent(r.Leader, r.Epoch) {
		return BeginEpochReply{c.info(InvalidRequest)}
	}
	c.learn(r.Leader, r.Epoch, c.endpointsOf(r.Leader, r.Endpoints), now)
	if !c.isSelf(r.Voter) {
		return BeginEpochReply{c.info(InvalidVoterKey)}
	}
	return BeginEpochReply{c.info(None)}
}

// stepEndEpoch handles the resignation of the leader. The request has a list of successors, which
// campaign one after another.
func (c *Core) stepEndEpoch(r EndEpochRequest, now int64) EndEpochReply {
	if code := c.checkVoterRequest(r.Leader, r.Epoch); code != None {
		return EndEpochReply{c.info(code)}
	}
	if !c.consistent(r.Leader, r.Epoch) {
		return EndEpochReply{c.info(InvalidRequest)}
	}
	c.learn(r.Leader, r.Epoch, c.endpointsOf(r.Leader, r.Endpoints), now)
	if f, ok := c.role.(*follower); ok && f.leader == r.Leader {
		f.leaderResigned(now + c.successorDelay(r.Successors))
	}
	return EndEpochReply{c.info(None)}
}

func (c *Core) endpointsOf(id ids.NodeID, told []Endpoint) []Endpoint {
	if len(told) > 0 {
		return told
	}
	v, _ := c.log.lastVoters().Get(id)
	return v.Endpoints
}

// successorDelay is the delay before this node campaigns. The first successor in the list has no
// delay. For each further successor the delay doubles, so that later successors do not take votes from
// the first one.
func (c *Core) successorDelay(successors []ReplicaKey) int64 {
	pos := slices.IndexFunc(successors, func(k ReplicaKey) bool {
		return k.ID == c.cfg.Self.ID && (k.Directory.IsZero() || k.Directory == c.cfg.Self.Directory)
	})
	switch {
	case pos == 0:
		invariant.CountState(true, "raft: the first successor campaigns at once")
		return 0
	case pos < 0:
		return c.cfg.ElectionBackoff
	}
	base := c.cfg.ElectionBackoff >> min(len(successors)-1, 30)
	return min(c.cfg.ElectionBackoff, base<<min(pos-1, 30))
}
