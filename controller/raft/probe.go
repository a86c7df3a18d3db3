package raft

import (
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A probe is a fetch of one batch that this node has already. It shows whether a leader has this node's history if the
// messages do not: the leader is Apache Kafka, or one of its snapshots has replaced the first batch of an epoch.
// A probe has a consumer's replica id, so it acknowledges nothing.

// Match is the result of comparing a fetched batch with the batch that the log has at its offset.
type Match uint8

// The results of a comparison.
const (
	NotCompared Match = iota
	SameBatch
	OtherBatch
)

// source is a leader and the connection to it. The next connection to its address may reach another process.
type source struct {
	node       ids.NodeID
	epoch      ids.LeaderEpoch
	connection uint64
}

// mayUse reports whether the answer of a leader may change the log. If not, the next fetch is a probe or the leader is refused.
func (c *Core) mayUse(m Message, r *FetchReply, now int64) bool {
	x, own := &c.conflicts, c.Committed()
	switch {
	case x.checked == source{m.From, r.Epoch, m.Connection}:
		x.probe = nil // the answer may remove its record
		return true
	case own.End == 0, m.History != nil && m.History.Confirms(own) && x.stranded == "":
		return c.endCheck(m, r, true, now)
	}
	x.probe = c.probeAfter(ids.NoOffset)
	return x.probe == nil && c.endCheck(m, r, false, now)
}

// probeAfter returns the next record that is worth a probe, or nil. The first one is committed. The leader may have
// removed it, so the second one is the last of the log.
func (c *Core) probeAfter(offset ids.Offset) *ids.OffsetAndEpoch {
	own, last := c.Committed(), c.log.last()
	switch origin := own.last(); {
	case own.End > c.log.Start && own.End-1 > offset:
		return &ids.OffsetAndEpoch{Offset: own.End - 1, Epoch: c.EpochAt(own.End)}
	case own.End <= c.log.Start && origin.Time != 0 && origin.Start > offset:
		return &ids.OffsetAndEpoch{Offset: origin.Start, Epoch: origin.Epoch}
	case last.Offset > c.log.Start && last.Offset-1 > offset:
		return &ids.OffsetAndEpoch{Offset: last.Offset - 1, Epoch: last.Epoch}
	}
	return nil
}

// stepProbeReply handles the answer of a leader to the probe of a record.
func (c *Core) stepProbeReply(m Message, r *FetchReply, at ids.OffsetAndEpoch, now int64) {
	own := c.Committed()
	committed, match := at.Offset < own.End, r.Match
	if origin := own.last(); len(r.Entries) > 0 && at.Offset < c.log.Start && at.Offset == origin.Start {
		if e := r.Entries[0]; (EpochOrigin{e.Epoch, e.Base, e.Time}) == origin {
			match = SameBatch
		} else {
			match = OtherBatch
		}
	}
	switch {
	case match == SameBatch:
		c.endCheck(m, r, true, now)
	case match == OtherBatch && (committed || r.Entries[0].Epoch == at.Epoch), r.Diverging != nil && committed:
		c.refuseLeader(m.From, r.Leader, fmt.Sprintf("it is missing the record at offset %d", at.Offset), now)
	case committed && r.Snapshot == nil && len(r.Entries) == 0: // its log ends there, but may grow before the next fetch
		c.pauseRequests(m.From, now)
	default:
		if c.conflicts.probe = c.probeAfter(at.Offset); c.conflicts.probe == nil {
			c.endCheck(m, r, false, now)
		}
	}
}

// endCheck accepts a leader, and reports whether it has done so. Without a proof, it is accepted unless it was refused before.
// Its records must then still fit the log, and its snapshot must pass the check of the driver.
func (c *Core) endCheck(m Message, r *FetchReply, proven bool, now int64) bool {
	x := &c.conflicts
	proven = proven || m.History != nil && m.History.Confirms(c.Committed())
	if i := slices.IndexFunc(x.barred, func(b Conflict) bool { return b.Node == r.Leader }); i >= 0 && !proven {
		c.remember(x.barred[i], now)
		c.strand(m.From, x.barred[i], now)
		return false
	}
	x.checked, x.proven, x.probe = source{m.From, r.Epoch, m.Connection}, proven, nil
	return true
}

// refuseLeader records that a leader lacks committed records of this node.
func (c *Core) refuseLeader(from, leader ids.NodeID, evidence string, now int64) {
	x := c.recordConflict(leader, evidence, now)
	c.conflicts.unbar(leader)
	c.conflicts.barred, c.conflicts.checked = append(c.conflicts.barred, x), source{}
	c.strand(from, x, now)
}

// SnapshotRefused informs the core that a downloaded snapshot cannot follow the committed records. The log is unchanged.
func (c *Core) SnapshotRefused(evidence string, now int64) {
	if f, ok := c.role.(*follower); ok {
		f.download = nil
		c.refuseLeader(f.leader, f.leader, evidence, now)
	}
	c.poll(now)
}
