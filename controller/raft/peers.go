package raft

import (
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// peer is the state of the requests to another node. At most one request is outstanding. When this
// node's role changes, the state is reset, and replies to earlier requests are ignored.
type peer struct {
	call         uint64              // number of the outstanding request; 0 = none
	sentAt       int64               // or when the last part of a slow reply arrived
	logEnd       ids.OffsetAndEpoch  // of this node, when the request was sent
	probe        *ids.OffsetAndEpoch // the record that the request asks for if it is a probe
	searches     bool                // the request is one of searchLeader, and delays no other request
	backoffUntil int64
	failures     int // number of failed requests in a row
}

func (p *peer) reset() { *p = peer{} }

func (c *Core) peer(id ids.NodeID) *peer {
	p := c.peers[id]
	if p == nil {
		p = &peer{}
		c.peers[id] = p
	}
	return p
}

// timedOut reports whether the outstanding request has taken longer than the request timeout.
func (c *Core) timedOut(p *peer, now int64) bool {
	return p.call != 0 && now-p.sentAt >= c.cfg.RequestTimeout
}

// trySend sends a request to the node t. It sends nothing if another request is outstanding or the
// backoff has not ended. The second result is the time of the next attempt, or the time at which the
// request times out.
func (c *Core) trySend(t Target, body Body, now int64) (sent bool, next int64) {
	p := c.peer(t.ID)
	if c.timedOut(p, now) {
		p.reset()
	}
	switch {
	case len(t.Endpoints) == 0:
		return false, never
	case p.call != 0:
		return false, p.sentAt + c.cfg.RequestTimeout
	case now < p.backoffUntil:
		return false, p.backoffUntil
	}
	c.calls++
	p.call, p.sentAt, p.logEnd = c.calls, now, c.log.last()
	p.searches = false
	if p.probe = nil; isFetch(body) {
		p.probe = c.conflicts.probe
	}
	m := Message{Call: c.calls, To: t, Body: body, History: c.historyFor(body)}
	if v, ok := body.(VoteRequest); ok && v.PreVote {
		c.out.now = append(c.out.now, m) // unlike a vote, a pre-vote need not wait for the flush
	} else {
		c.out.synced = append(c.out.synced, m)
	}
	return true, now + c.cfg.RequestTimeout
}

func isFetch(b Body) bool {
	_, ok := b.(FetchRequest)
	return ok
}

// expected() reports whether the reply m answers the outstanding request to its sender. If so, the
// request is no longer outstanding.
func (c *Core) expected(m Message, now int64) bool {
	p := c.peers[m.From]
	if p == nil || p.call != m.Call || m.Call == 0 {
		invariant.CountState(true, "raft: an answer comes that nobody waits for any more")
		return false
	}
	p.call = 0
	if _, failed := m.Body.(Unreachable); !failed {
		p.failures = 0
		return true
	}
	p.failures = min(p.failures+1, maxBackoffSteps)
	p.backoffUntil = now + c.cfg.RetryBackoff<<(p.failures-1)
	return true
}

// stepReceiving restarts the timeouts that a large reply on a slow link would never meet.
func (c *Core) stepReceiving(m Message, now int64) {
	p := c.peers[m.From]
	if p == nil || p.call != m.Call || m.Call == 0 {
		return
	}
	p.sentAt = now
	if f, ok := c.role.(*follower); ok && f.leader == m.From && !f.suspected && !f.resigned {
		f.fetchDeadline = max(f.fetchDeadline, now+c.cfg.FetchTimeout)
	}
}

// maxBackoffSteps limits the backoff after several failures in a row. The backoff doubles with each
// failure, up to 32 times RetryBackoff (0.64 s by default).
const maxBackoffSteps = 6

// outstandingUntil returns the latest time at which an outstanding request times out, or 0 if no
// request is outstanding.
func (c *Core) outstandingUntil(now int64) int64 {
	var until int64
	for _, p := range c.peers {
		if p.call != 0 && !p.searches && !c.timedOut(p, now) {
			until = max(until, p.sentAt+c.cfg.RequestTimeout)
		}
	}
	return until
}

// pauseRequests delays the next request to a node whose reply was an error, or could not be used.
func (c *Core) pauseRequests(id ids.NodeID, now int64) {
	c.peer(id).backoffUntil = now + c.cfg.RetryBackoff
}

// bootstrap lists the nodes that this node asks for the leader if it does not know the leader.
func (c *Core) bootstrap() []Target {
	var out []Target
	for i, e := range c.cfg.Bootstrap {
		if slices.ContainsFunc(c.cfg.Endpoints, func(own Endpoint) bool { return own.Host == e.Host && own.Port == e.Port }) {
			continue
		}
		out = append(out, Target{ID: ids.NodeID(-2 - i), Endpoints: []Endpoint{e}})
	}
	// The known voters are added to the bootstrap servers, because the configuration may contain no
	// bootstrap servers or only outdated ones.
	for _, v := range c.log.lastVoters().Voters() {
		if v.Key.ID != c.cfg.Self.ID {
			out = append(out, Target{ID: v.Key.ID, Endpoints: v.Endpoints})
		}
	}
	return out
}

// fetchFromBootstrap sends a fetch to one of the bootstrap nodes, chosen at random. It does nothing if
// such a fetch is already outstanding.
func (c *Core) fetchFromBootstrap(now int64) int64 {
	all := c.bootstrap()
	var ready []Target
	next := never
	for _, t := range all {
		p := c.peer(t.ID)
		if c.timedOut(p, now) {
			p.reset()
			p.backoffUntil = now + c.cfg.RetryBackoff
		}
		switch {
		case p.call != 0 && p.searches:
			next = min(next, p.sentAt+c.cfg.RequestTimeout)
		case p.call != 0:
			return p.sentAt + c.cfg.RequestTimeout
		case now < p.backoffUntil:
			next = min(next, p.backoffUntil)
		default:
			ready = append(ready, t)
		}
	}
	if len(ready) == 0 {
		return next
	}
	_, next = c.trySend(ready[c.cfg.Rand.IntN(len(ready))], c.fetchRequest(), now)
	return next
}

// commonReply handles the leader and the epoch, which every reply contains. It returns true if the
// rest of the reply must be ignored.
func (c *Core) commonReply(r LeaderInfo, now int64) bool {
	at := r.Endpoints
	if len(at) == 0 && r.Leader >= 0 {
		if v, ok := c.log.lastVoters().Get(r.Leader); ok {
			at = v.Endpoints
		}
	}
	switch {
	case r.Epoch < c.hard.Epoch || r.Err == UnknownLeaderEpoch:
		return true
	case r.Epoch > c.hard.Epoch || r.Err == FencedLeaderEpoch || r.Err == NotLeaderOrFollower:
		c.learn(r.Leader, r.Epoch, at, now)
		return true
	case r.Leader >= 0 && len(c.role.endpoints()) == 0: // after a restart, the node may know only the leader's id
		c.learn(r.Leader, r.Epoch, at, now)
		return r.Err != None
	case !c.consistent(r.Leader, r.Epoch):
		c.note("a reply names %d leader of epoch %d, known is %d: ignored", r.Leader, r.Epoch, c.role.leaderID())
		return true
	}
	return r.Err == BrokerNotAvailable || r.Err == InvalidVoterKey || r.Err == InvalidRequest
}

// consistent() reports whether a node can be the leader of the given epoch. An epoch has only one
// leader. If a message contains another leader, there is a bug, and the message is ignored.
func (c *Core) consistent(leader ids.NodeID, epoch ids.LeaderEpoch) bool {
	if leader >= 0 && leader == c.cfg.Self.ID {
		return epoch == c.hard.Epoch && (c.role.role() == Leader || c.role.role() == Resigned)
	}
	known := c.role.leaderID()
	return epoch != c.hard.Epoch || leader < 0 || known < 0 || leader == known
}

// learn processes the leader and the epoch in a message. If they are newer than the known ones, the
// node changes its role.
func (c *Core) learn(leader ids.NodeID, epoch ids.LeaderEpoch, at []Endpoint, now int64) {
	if !c.consistent(leader, epoch) {
		c.note("a message names %d leader of epoch %d, known is %d of %d: ignored", leader, epoch, c.role.leaderID(), c.hard.Epoch)
		return
	}
	if leader == c.cfg.Self.ID {
		return
	}
	switch {
	case epoch > c.hard.Epoch && leader >= 0 && len(at) > 0:
		invariant.CountState(c.role.role() == Leader, "raft: a leader learns of its successor")
		c.becomeFollower(epoch, leader, at, "found a leader of a higher epoch", now)
	case epoch > c.hard.Epoch:
		c.becomeUnattached(epoch, leader, "found a higher epoch", now)
	case epoch == c.hard.Epoch && leader >= 0 && len(at) > 0 && c.mayFollow(at):
		c.becomeFollower(epoch, leader, at, "found the leader", now)
	}
}

// mayFollow reports whether this node should begin to follow the leader of the current epoch. The
// argument contains the leader's endpoints.
func (c *Core) mayFollow(at []Endpoint) bool {
	switch s := c.role.(type) {
	case *leader, *resigned:
		return false
	case *follower:
		return len(at) > len(s.at)
	case *prospective:
		// The node has stopped following this leader because fetches failed. It follows the leader again only
		// after a lost pre-vote.
		return s.leader < 0 || len(s.at) == 0
	}
	return true
}

// stepUnreachable handles a request that failed. If the leader's port refuses connections, its process
// has ended, and the follower campaigns after a few ms.
func (c *Core) stepUnreachable(from ids.NodeID, u Unreachable, now int64) {
	switch s := c.role.(type) {
	case *follower:
		if u.Refused && from == s.leader {
			s.shortenFetchTimeout(c, now)
		}
	case *prospective:
		if u.Refused {
			s.votes.refuse(from)
			s.retrySooner(c, now)
		}
	case *candidate:
		if u.Refused {
			s.votes.refuse(from)
			s.retrySooner(c, now)
		}
	case *resigned:
		if u.Refused && c.stopping { // the voter's process has ended, so it need not be informed
			s.acknowledgedBy(from)
		}
	case *leader:
		if s.adding != nil && from == s.adding.voter.ID {
			s.endAdd(c, RequestTimedOut, "the new voter did not answer ApiVersions")
		}
	}
}
