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
	seen int64
}

// conflicts is what a node knows of other histories.
type conflicts struct {
	recent []Conflict // one for each node
	// stranded is the text of the conflict because of which this node has no leader. It is empty again as soon as a leader
	// with the same history answers.
	stranded string
	// unconfirmed is set while the leader is known only from before the restart. Its address may have another history by now.
	unconfirmed bool
	// barred are leaders that send no history, such as Apache Kafka's, and have lacked committed records. When their
	// logs grow, nothing shows the difference any more. So they are refused until this process ends.
	barred []Conflict
	// outdatedSince is the time since which a leader answers in an epoch before the last committed one; 0 = none does.
	outdatedSince, outdatedLast int64
	// voterHasRecords is set when another controller is known to have committed records.
	voterHasRecords bool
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

// Conflicts lists the nodes that have recently shown another history.
func (c *Core) Conflicts(now int64) []Conflict {
	return slices.DeleteFunc(slices.Clone(c.conflicts.recent), func(x Conflict) bool { return now-x.seen > conflictMemory })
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
	x.seen = now
	c.conflicts.recent = append(others[max(0, len(others)-maxConflicts):], x)
}

// refusesRequest answers a request from a node with another history, and reports whether it has done so.
func (c *Core) refusesRequest(m Message, now int64) bool {
	from, epoch, isRequest := senderOf(m.Body)
	if !isRequest || m.History == nil {
		return false
	}
	if _, votes := m.Body.(VoteRequest); votes && m.History.End > 0 {
		c.conflicts.voterHasRecords = true
	}
	differs := c.Committed().Contradicts(*m.History)
	if c.Role() == Leader && epoch <= c.hard.Epoch { // a leader has every record that was committed up to its epoch
		differs = m.History.End > c.log.End || c.log.History().Contradicts(*m.History)
	}
	if differs {
		c.recordConflict(from, committedOther(m.History), now)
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
			c.strand(m.From, c.recordConflict(m.From, committedOther(h), now), now)
			return true
		}
		c.conflicts.voterHasRecords = c.conflicts.voterHasRecords || h.End > 0
	}
	r, fetched := m.Body.(FetchReply)
	if !fetched {
		return false
	}
	if i := slices.IndexFunc(c.conflicts.barred, func(x Conflict) bool { return x.Node == r.Leader }); i >= 0 && m.History == nil {
		c.remember(c.conflicts.barred[i], now)
		c.strand(m.From, c.conflicts.barred[i], now)
		return true
	}
	if evidence := c.lacksCommitted(m.From, &r, own, now); evidence != "" {
		x := c.recordConflict(r.Leader, evidence, now)
		if m.History == nil {
			c.conflicts.barred = append(c.conflicts.barred, x)
		}
		c.strand(m.From, x, now)
		return true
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

// lacksCommitted returns the evidence that a leader lacks committed records of this node, or "". It uses only
// Kafka's fields of the reply.
func (c *Core) lacksCommitted(from ids.NodeID, r *FetchReply, own History, now int64) string {
	if r.Epoch < own.last().Epoch && c.saysItLeads(from, r) && c.staysOutdated(now) {
		return fmt.Sprintf("it remains the leader of the earlier epoch %d", r.Epoch)
	}
	switch {
	case r.Err != None || r.Epoch != c.hard.Epoch || own.End == 0:
	case c.peer(from).logEnd != c.log.last(): // the reply is about an earlier state of this log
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
	f, follows := c.role.(*follower)
	if c.Role() != Leader && !(follows && f.fetched && now < f.fetchDeadline && f.leader != x.Node) {
		c.conflicts.stranded = x.Text
	}
}

// wouldBeginAgain reports whether a leader with this log would begin a second history. Static voters that have lost their
// disks would otherwise elect each other, although one voter still has the metadata.
func (c *Core) wouldBeginAgain(logEnd ids.Offset) bool {
	return logEnd == 0 && c.conflicts.voterHasRecords
}
