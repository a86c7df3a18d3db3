package raft

import "github.com/gregorbroker/gregor/protocol/ids"

// RecoveryOffsetGap is the least number of offsets that the recovery of a lost quorum skips, because the lost end of the log may have
// used them. It does so in an epoch without records. Other nodes recognize a recovery by this gap together with ids.RecoveryEpochGap.
const RecoveryOffsetGap ids.Offset = 1_000_000_000

// recoveredAfter reports whether the history has a recovery in a later epoch than the given one.
func (h History) recoveredAfter(epoch ids.LeaderEpoch) bool {
	for i, end := len(h.Epochs)-1, h.End; i > 0 && h.Epochs[i].Epoch > epoch; i-- {
		e := h.Epochs[i]
		if e.Epoch-h.Epochs[i-1].Epoch >= ids.RecoveryEpochGap && end-e.Start >= RecoveryOffsetGap {
			return true
		}
		end = e.Start
	}
	return false
}

// yieldToRecovery is called with a history that contradicts this node's. If a recovery has replaced this node's quorum, the
// node resigns, and takes no part in its elections until it restarts. Otherwise both quorums could elect leaders of partitions.
// An only voter continues, because it would elect itself again at once.
func (c *Core) yieldToRecovery(h *History) {
	if c.onlyVoter() || !h.recoveredAfter(c.log.lastEpoch()) {
		return
	}
	c.conflicts.votersCommitted = max(c.conflicts.votersCommitted, h.End)
	if l, leads := c.role.(*leader); leads {
		l.resign = "a recovery has replaced this quorum"
	}
}
