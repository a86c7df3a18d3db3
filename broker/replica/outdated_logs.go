package replica

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir"
	"go.uber.org/zap"
)

// deleteOutdatedLogs deletes the compacted logs of replicas that a reassignment is adding to this broker. The partition may have
// been moved away and back while the broker was down. The other replicas have then dropped tombstones that the old log lacks.
//
// It must be called when a starting broker has caught up with the metadata: the broker is still fenced and has not fetched, so
// these replicas cannot join the ISR meanwhile. The leader has a complete copy, unless the log is newer than the metadata.
func (m *Manager) deleteOutdatedLogs(img *image.Image) {
	deleted := 0
	for _, tp := range m.opts.Logs.Unopened() {
		reg, self := img.Topics.Partition(tp), m.opts.Node
		if reg == nil || !reg.HasLeader() || !slices.Contains(reg.Adding, self) || slices.Contains(slices.Concat(reg.ISR, reg.ELR, reg.LastKnownELR), self) {
			continue
		}
		if p, err := m.Get(tp); err == nil && p.topic.settings().Log.Compact {
			m.opts.Logs.RemovePartition(tp, logdir.Evidence{Why: deletion.Copied, Topic: p.topic.id, Before: reg.LeaderEpoch + 1})
			deleted++
		}
	}
	if deleted > 0 {
		m.log.Info("Compacted partitions that are being moved to this broker are copied from their beginning", zap.Int("count", deleted))
		m.finishRemovals()
	}
}
