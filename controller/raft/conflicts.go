package raft

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Conflict says that a node has another history of the metadata than this node. Messages between the two have no effect.
type Conflict struct {
	Node ids.NodeID
	Text string // names the node and the evidence
	Seen int64  // the time of its last message
}

// conflicts is what a node knows of other histories.
type conflicts struct {
	recent []Conflict // one for each node
	// stranded is the text of the conflict because of which this node has no leader. It is empty again as soon as a leader
	// with the same history answers.
	stranded string
	// unconfirmed is set while the leader is known only from before the restart, or from a message without a history.
	unconfirmed bool
	// checked is the leader whose answers are used. proven says that it is known to have this node's records.
	checked source
	proven  bool
	probe   *ids.OffsetAndEpoch // the record that fetches ask for, until a leader is checked; nil = none
	// barred are leaders that have lacked committed records. When a snapshot replaces their logs, nothing may show
	// the difference any more. So they are refused until they prove the opposite.
	barred []Conflict
	// outdatedSince is the time since which a leader answers in an epoch before the last committed one; 0 = none does.
	outdatedSince, outdatedLast int64
	// votersCommitted is the highest offset up to which another controller has committed this node's history, or a recovery that replaces it.
	votersCommitted ids.Offset
}

const (
	conflictMemory = 10_000 // ms for which a conflict is reported after its last message
	maxConflicts   = 64
)

// Stranded returns the text of the conflict because of which this node has no leader, or "".
func (c *Core) Stranded() string { return c.conflicts.stranded }

// LeaderInDoubt reports whether the known leader has or may have another history.
func (c *Core) LeaderInDoubt() bool { return c.conflicts.stranded != "" || c.conflicts.unconfirmed }

// resolve is called when this node leads, or a leader with its history has answered.
func (x *conflicts) resolve() { x.stranded, x.unconfirmed, x.outdatedSince = "", false, 0 }

func (x *conflicts) unbar(leader ids.NodeID) {
	x.barred = slices.DeleteFunc(x.barred, func(b Conflict) bool { return b.Node == leader })
}

// Conflicts lists the nodes that have recently shown another history.
func (c *Core) Conflicts(now int64) []Conflict {
	return slices.DeleteFunc(slices.Clone(c.conflicts.recent), func(x Conflict) bool { return now-x.Seen > conflictMemory })
}

func (c *Core) recordConflict(node ids.NodeID, evidence string, now int64) Conflict {
	who := fmt.Sprintf("node %d", node)
	if i := int(-2 - node); i >= 0 && i < len(c.cfg.Bootstrap) {
		who = fmt.Sprintf("the controller at %s:%d", c.cfg.Bootstrap[i].Host, c.cfg.Bootstrap[i].Port)
	}
	x := Conflict{Node: node, Text: fmt.Sprintf("%s has another history of the metadata than node %d, whose log ends at %v: %s", who, c.cfg.Self.ID, c.log.History(), evidence)}
	c.remember(x, now)
	return x
}

func (c *Core) remember(x Conflict, now int64) {
	others := slices.DeleteFunc(c.Conflicts(now), func(o Conflict) bool { return o.Node == x.Node })
	x.Seen = now
	c.conflicts.recent = append(others[max(0, len(others)-maxConflicts):], x)
}

// refusesRequest answers a request from a node with another history, and reports whether it has done so.
func (c *Core) refusesRequest(m Message, now int64) bool {
	from, epoch, isRequest := senderOf(m.Body)
	if !isRequest || m.History == nil {
		return false
	}
	if _, votes := m.Body.(VoteRequest); votes {
		c.noteCommitted(m.History)
	}
	differs := c.Committed().Contradicts(*m.History)
	if c.Role() == Leader && epoch <= c.hard.Epoch { // a leader has every record that was committed up to its epoch
		differs = m.History.End > c.log.End || c.log.History().Contradicts(*m.History)
	}
	if differs {
		if from >= 0 { // the sender of a probe names itself in its next fetch
			c.recordConflict(from, committedOther(m.History), now)
		}
		c.yieldToRecovery(m.History)
		c.reply(m.Call, OtherHistory{})
	}
	return differs
}

func committedOther(h *History) string { return fmt.Sprintf("it has committed up to %v", h) }

func senderOf(b Body) (from ids.NodeID, epoch ids.LeaderEpoch, ok bool) {
	switch r := b.(type) {
	case VoteRequest:
		return r.Candidate.ID, r.Epoch, true
	case BeginEpochRequest:
		return r.Leader, r.Epoch, true
	case EndEpochRequest:
		return r.Leader, r.Epoch, true
	case FetchRequest:
		return r.Replica.ID, r.Epoch, true
	case SnapshotRequest:
		return r.Replica.ID, r.Epoch, true
	}
	return ids.NoNode, 0, false
}

// refusesReply reports whether a reply must be ignored, because its sender has or may have another history.
func (c *Core) refusesReply(m Message, now int64) bool {
	own := c.Committed()
	if h := m.History; h != nil {
		if _, refused := m.Body.(OtherHistory); refused || own.Contradicts(*h) {
			c.conflicts.probe = nil
			c.yieldToRecovery(h)
			c.strand(m.From, c.recordConflict(m.From, committedOther(h), now), now)
			return true
		}
		c.noteCommitted(h)
	}
	r, fetched := m.Body.(FetchReply)
	switch {
	case !fetched:
		return false
	case r.Err == None && r.Epoch == c.hard.Epoch:
		return !c.checkAnswer(m, &r, now)
	case r.Err == None && c.peer(m.From).probe != nil:
		return true
	case r.Epoch < c.hard.Epoch && c.saysItLeads(m.From, &r):
		return c.meetOutdatedLeader(m.From, &r, now)
	}
	// A broker takes a higher epoch only from a controller that has all its committed records. It cannot campaign, so
	// with the epoch of another history it could not follow the right controllers when they return.
	if m.History != nil && !c.cfg.CanBeVoter && r.Epoch > c.hard.Epoch && m.History.End < own.End && !c.saysItLeads(m.From, &r) {
		c.pauseRequests(m.From, now)
		return true
	}
	return false
}

// saysItLeads reports whether the sender of a reply names itself as the leader.
func (c *Core) saysItLeads(from ids.NodeID, r *FetchReply) bool {
	if i := int(-2 - from); i >= 0 && i < len(c.cfg.Bootstrap) {
		asked := c.cfg.Bootstrap[i]
		return slices.ContainsFunc(r.Endpoints, func(e Endpoint) bool { return e.Host == asked.Host && e.Port == asked.Port })
	}
	return from == r.Leader
}

// checkAnswer reports whether the answer of the leader of this epoch may be used.
func (c *Core) checkAnswer(m Message, r *FetchReply, now int64) bool {
	p := c.peer(m.From)
	current := p.logEnd == c.log.last() // otherwise the reply is about an earlier state of this log
	if p.probe != nil {
		if current {
			c.stepProbeReply(m, r, *p.probe, now)
		}
		return false
	}
	if evidence := c.lacksCommitted(r); current && evidence != "" {
		c.refuseLeader(m.From, r.Leader, evidence, now)
		return false
	}
	return c.mayUse(m, r, now)
}

// meetOutdatedLeader handles the answer of a leader of an earlier epoch, and reports whether the answer must be ignored.
//
// A broker cannot campaign. So it returns to that epoch if it has got its own from a controller that is gone, or has another history.
func (c *Core) meetOutdatedLeader(from ids.NodeID, r *FetchReply, now int64) bool {
	lacksEpoch := r.Epoch < c.log.lastEpoch()
	if !lacksEpoch && c.cfg.CanBeVoter || !c.staysOutdated(now) {
		return false
	}
	if lacksEpoch {
		c.refuseLeader(from, r.Leader, fmt.Sprintf("it remains the leader of the earlier epoch %d", r.Epoch), now)
		return true
	}
	c.hard.Epoch, c.out.hardDirty, c.conflicts.outdatedSince = r.Epoch, true, 0
	c.becomeUnattached(r.Epoch, ids.NoNode, "no controller is in the later epoch", now)
	return true
}

// lacksCommitted returns the evidence that a leader lacks committed records of this node, or "". It uses only
// Kafka's fields of the reply.
func (c *Core) lacksCommitted(r *FetchReply) string {
	switch own := c.Committed(); {
	case own.End == 0:
	case r.Diverging != nil && r.Diverging.Offset >= 0 && c.log.truncationPoint(*r.Diverging) < own.End:
		return fmt.Sprintf("it asks to truncate the log to offset %d", c.log.truncationPoint(*r.Diverging))
	case r.Snapshot != nil && r.Snapshot.Offset > 0 && (r.Snapshot.Offset <= own.End || r.Snapshot.Epoch < own.last().Epoch):
		return fmt.Sprintf("it asks to replace the log by the snapshot %v", *r.Snapshot)
	case len(r.Entries) > 0 && (r.Entries[0].Base < own.End || r.Entries[0].Epoch < own.last().Epoch):
		return fmt.Sprintf("it has a batch of epoch %d at offset %d", r.Entries[0].Epoch, r.Entries[0].Base)
	}
	return ""
}

// staysOutdated is called for each answer of a leader whose epoch has ended. It reports whether such answers have continued
// for much longer than a deposed leader needs to resign. The leader must then have a majority of its own.
func (c *Core) staysOutdated(now int64) bool {
	x := &c.conflicts
	if x.outdatedSince == 0 || now-x.outdatedLast > 2*c.checkQuorumTimeout() {
		x.outdatedSince = now
	}
	x.outdatedLast = now
	return now-x.outdatedSince > 3*c.checkQuorumTimeout()
}

// strand handles a reply from another history. A node that has a working quorum only reports the other node.
func (c *Core) strand(from ids.NodeID, x Conflict, now int64) {
	c.peer(from).backoffUntil = now + c.cfg.RetryBackoff<<(maxBackoffSteps-1)
	if c.conflicts.checked.node == from {
		c.conflicts.checked = source{}
	}
	f, follows := c.role.(*follower)
	if c.Role() != Leader && !(follows && f.fetched && now < f.fetchDeadline && f.leader != x.Node) {
		c.conflicts.stranded = x.Text
	}
}

// noteCommitted records how far another controller has committed.
func (c *Core) noteCommitted(h *History) {
	if own := c.Committed(); own.End == 0 || h.Confirms(own) {
		c.conflicts.votersCommitted = max(c.conflicts.votersCommitted, h.End)
	}
}

// wouldBeginAgain reports whether a leader with this log would begin a second history. Voters that have lost their disks, or
// were restored from a copy, would otherwise elect each other, although one voter still has the metadata.
func (c *Core) wouldBeginAgain(logEnd ids.Offset) bool { return logEnd < c.conflicts.votersCommitted }
