package replication

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// Unclean recovery is hardest while the logs of a partition differ, or have just differed. Such a state lasts for a
// second or less, so blackouts at random times hardly ever meet one. The faults in this file cause such states, and aim
// at them.

// diverge isolates a broker from the other brokers, but not from the controller and the clients. Leaders change
// meanwhile, and each appends batches that the next one may lack.
func (s *simulation) diverge() {
	n := s.victim()
	s.isolate(n, s.between(500, 5000))
	at := int64(0)
	for range s.between(2, 6) {
		at += s.between(50, 500)
		s.after(at, s.unlessRecovering(s.electAnother))
	}
	if s.chance(0.7) {
		s.after(at+s.between(0, 500), s.unlessRecovering(func() { s.kill(n) }))
	}
}

func (s *simulation) unlessRecovering(fault func()) func() {
	return func() {
		if !s.recovering {
			fault()
		}
	}
}

// strikeAtDivergence is called when a leader has committed batches.
func (s *simulation) strikeAtDivergence(leader *node, id partitionID, tp ids.TopicPartition) {
	if !s.plan.divergence || s.recovering {
		return
	}
	h := s.checker.history(id)
	hasTruncated := h.replicas[leader.id].hasTruncated
	if s.hasStaleRival(h) || hasTruncated && s.chance(0.02) {
		s.after(0, s.unlessRecovering(func() { s.blackoutOf(id, tp) }))
	}
}

// hasStaleRival reports whether a replica has a later epoch than the last committed batch, at a committed offset. Its
// log then seems the longest, but lacks committed batches, as in figure 8 of the Raft paper.
func (s *simulation) hasStaleRival(h *history) bool {
	if len(h.committed) == 0 {
		return false
	}
	last := h.committed[len(h.committed)-1]
	return slices.ContainsFunc(s.nodes, func(n *node) bool {
		latest := h.latestEpochs[n.id]
		return latest.Epoch > last.epoch && latest.Offset < last.next
	})
}

// noteLogEnd records what the faults above need to know about a replica.
func (h *history) noteLogEnd(n *node, st *replicaState, log *partlog.Log) {
	end := log.EndOffset()
	if end == st.end {
		return
	}
	st.hasTruncated = st.hasTruncated || end < st.end
	st.end = end
	delete(h.latestEpochs, n.id)
	for _, e := range log.EpochHistory() {
		if e.Start < end {
			h.latestEpochs[n.id] = ids.OffsetAndEpoch{Offset: e.Start, Epoch: e.Epoch}
		}
	}
}

// blackoutOf ends all processes, whatever the ISR of the only partition is. One member of the ISR or the ELR keeps its
// records, and returns in time for the recovery. No committed batch may therefore be lost.
func (s *simulation) blackoutOf(id partitionID, tp ids.TopicPartition) {
	p := s.controller.latest().Topics.Partition(tp)
	if !p.HasLeader() || !s.node(p.Leader).open || s.lostTail() {
		return
	}
	complete := slices.DeleteFunc(slices.Concat(p.ISR, p.ELR), func(id ids.NodeID) bool { return id == p.Leader })
	if len(complete) == 0 {
		return
	}
	h, intact := s.checker.history(id), oneOf(s, complete...)
	if s.hasStaleRival(h) {
		s.hit(BlackoutWithStaleRival)
	}
	if st := h.replicas[p.Leader]; st != nil && st.hasTruncated {
		s.hit(BlackoutAfterTruncation)
	}
	for _, n := range s.nodes {
		switch {
		case !n.up():
			continue
		case n.id == intact:
			n.crash(nothing)
		case n.id == p.Leader:
			n.crash(oneOf(s, unsyncedData, unsyncedData, someUnsyncedData, wholeDisk))
		default:
			n.crash(oneOf(s, nothing, nothing, nothing, nothing, unsyncedData, someUnsyncedData))
		}
		s.after(s.between(10, 3000), n.boot)
	}
}
