package replica

import (
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// deleteStaleCompactedLogs deletes the compacted logs of replicas that a reassignment is adding to this broker. The
// partition may have been moved away and back while the broker was down. The other replicas have then dropped
// tombstones that the old log lacks.
//
// It must be called when a starting broker has caught up with the metadata: the broker is still fenced and has not fetched, so
// these replicas cannot join the ISR meanwhile. The leader has a complete copy, unless the log is newer than the metadata.
func (x *removedReplicas) deleteStaleCompactedLogs(img *image.Image) {
	m, deleted := x.m, 0
	for _, tp := range m.opts.Logs.Unopened() {
		reg := img.Topics.Partition(tp)
		if !isBeingAdded(reg, m.opts.Node) || !reg.HasLeader() {
			continue
		}
		if p, err := m.Get(tp); err == nil && p.topic.settings().Log.Compact {
			d := retired.Departure{Cause: retired.MovingBack, Topic: p.topic.id, Before: reg.LeaderEpoch + 1,
				LastCopy: x.isLastCopy(p.topic.id, p.index)}
			m.opts.Logs.RemovePartition(tp, d.Evidence()...)
			deleted++
		}
	}
	if deleted > 0 {
		m.log.Info("Deleting stale logs of compacted partitions that are being "+
			"reassigned to this broker; they will be replicated from the start", zap.Int("count", deleted))
		m.finishRemovals()
	}
}

// staleCompactedReplicas returns the compacted replicas that may have left this broker and returned within one delta.
// That happens to a running broker that was cut off. They must be removed before they are assigned again, as if there
// had been two deltas.
//
// Without a leader, such a log may be the last copy. It then stays until there is a leader, and so does that of a starting broker.
func (x *removedReplicas) staleCompactedReplicas(
	d *image.Delta, followers []image.LocalPartition,
) (stale []image.LocalPartition) {
	m, left := x.m, map[ids.TopicIDPartition]bool{}
	for _, r := range d.Removals() {
		if r.Broker == m.opts.Node && !m.replays() {
			left[replicaKey(r.ID, r.Index)] = true
		}
	}
	for _, l := range followers {
		key := replicaKey(l.Topic.ID, l.Index)
		// The entry also remains if this broker was elected. Its log is then no longer stale.
		waited := x.leaderless[key] && l.Old != nil && !l.Old.HasLeader()
		returned := l.Old != nil && (d.IsSnapshot() || left[key] || waited)
		delete(x.leaderless, key)
		mayHaveLeft := left[key] || waited || isBeingAdded(l.New, m.opts.Node)
		switch {
		case l.New.IsElectable(m.opts.Node) || !mayHaveLeft:
		case !l.New.HasLeader() && (returned || !m.hasCaughtUp()):
			x.leaderless[key] = true
		case returned && !m.replays() && m.topicConfig(l.Topic.Name).Log.Compact:
			stale = append(stale, l)
		}
	}
	return stale
}

// isBeingAdded reports whether a reassignment adds a replica that no election relies on.
func isBeingAdded(reg *image.Partition, id ids.NodeID) bool {
	return reg != nil && slices.Contains(reg.Adding, id) && !reg.IsElectable(id)
}
