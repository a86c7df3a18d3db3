package decide

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// This file chooses the log that unclean recovery elects. If a replica was in the ISR of the last commit period and has
// lost nothing, and all logs are reported, the chosen log has all committed records:
//
//   - Logs are ordered by their last leader epoch, and then by their end offset.
//   - A replica of that ISR had all committed records, and a crash leaves a prefix of its log. So if its log is at least as
//     long as the intact one, it has them too.
//   - Any other replica may have a long tail that was never committed. It is passed over if it contradicts the log of a
//     replica that stayed in sync for longer. Otherwise it continues that log.

// bestLog returns the candidate that probably has the most committed records, or NoNode if there is no candidate. A log
// that is not reported may be complete. So its replica wins if it is the last leader, as in Apache Kafka, or if it
// stayed in sync for longer than all replicas that report records.
func (c *change) bestLog(candidates []ids.NodeID) ids.NodeID {
	unreported, toBeat := ids.NoNode, unknownPeriod
	hasRecords := false
	for _, id := range candidates {
		end, reported := c.logEnd(id)
		switch {
		case !reported && c.needsRecovery() && id == c.lastLeader():
			return id
		case !reported && (unreported == ids.NoNode || c.inSyncUntil(id).after(c.inSyncUntil(unreported))):
			unreported = id
		case reported && end.Offset > 0:
			hasRecords = true
			if until := c.inSyncUntil(id); until.after(toBeat) {
				toBeat = until
			}
		}
	}
	if unreported != ids.NoNode && (!hasRecords || c.inSyncUntil(unreported).after(toBeat)) {
		return unreported
	}
	return c.longestLog(candidates)
}

// longestLog returns the candidate with the longest reported log, or NoNode. Among equal logs it prefers
// an available replica, and then the last leader.
func (c *change) longestLog(candidates []ids.NodeID) ids.NodeID {
	best, bestEnd := ids.NoNode, ids.OffsetAndEpoch{}
	for _, id := range candidates {
		end, reported := c.logEnd(id)
		if !reported || slices.ContainsFunc(c.replicas, func(later ids.NodeID) bool { return c.overrules(later, id) }) {
			continue
		}
		preferred := c.available(id) && (!c.available(best) || id == c.lastLeader())
		if best == ids.NoNode || end.Longer(bestEnd) || preferred && !bestEnd.Longer(end) {
			best, bestEnd = id, end
		}
	}
	return best
}

// overrules reports whether the log of the replica `later` proves that the end of another log was never committed, although
// that end has a higher leader epoch. A leader can commit records of earlier epochs without appending any in its own, as in
// figure 8 of the Raft paper. It must have been elected after the other log's last epoch, and have gone on without that
// replica.
func (c *change) overrules(later, other ids.NodeID) bool {
	end, reported := c.logEnd(later)
	until := c.inSyncUntil(later)
	otherLog, _ := c.env.Sessions.logEnd(other, c.key)
	mayHaveCommittedAlone := until.after(c.inSyncUntil(other)) && until.leaderEpoch > otherLog.End.Epoch
	return reported && mayHaveCommittedAlone && divergesBefore(otherLog.RecentEpochs, end)
}

// divergesBefore reports whether a log with these recent epochs has a higher epoch than `end`, but lacks the record before `end`.
func divergesBefore(recent []ids.OffsetAndEpoch, end ids.OffsetAndEpoch) bool {
	i := slices.IndexFunc(recent, func(r ids.OffsetAndEpoch) bool { return r.Epoch > end.Epoch })
	if i < 0 || end.Epoch == ids.NoEpoch {
		return false
	}
	skipsEpoch := i > 0 && recent[i-1].Epoch < end.Epoch
	return recent[i].Offset < end.Offset || skipsEpoch
}

// inSyncUntil returns the last commit period in which a replica was in the ISR.
func (c *change) inSyncUntil(id ids.NodeID) commitPeriod {
	if c.moved != nil && c.moved.broker == id { // the history learns of the new directory after this change
		return lostPeriod
	}
	history := c.env.Sessions.isrs
	if _, observed := history[c.key]; !observed && c.p.IsElectable(id) {
		return latestPossiblePeriod(c.p)
	}
	return history.of(c.key, id).until
}

// logEnd returns what the registered process of a broker has reported since the partition lost its leader.
func (c *change) logEnd(id ids.NodeID) (ids.OffsetAndEpoch, bool) {
	r, ok := c.env.Sessions.logEnd(id, c.key)
	if !ok || c.p.HasLeader() || r.LeaderEpoch != c.p.LeaderEpoch {
		return ids.OffsetAndEpoch{}, false
	}
	return r.End, true
}
