package replica

import (
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// A replica's directory is deleted only for a record of the metadata log. A snapshot that lacks the replica may belong to
// controllers that have lost their data, so the directory then becomes stray.

// departure says what becomes of the log of a partition that leaves this broker.
type departure struct {
	why deletion.Reason // 0 without a record that is newer than the log
	// replayed is set for metadata from before this process. The directory may belong to a later topic or replica, so
	// MarkStrays decides.
	replayed bool
}

// replays reports whether the metadata that Apply gets may be older than the logs.
func (m *Manager) replays() bool { return !m.registered.Load() && !m.straysSought.Load() }

func (m *Manager) departureOf(d *image.Delta, l image.LocalPartition) departure {
	switch {
	case m.replays():
		return departure{replayed: true}
	case d.IsSnapshot():
		return departure{}
	case l.New == nil:
		return departure{why: deletion.TopicDeleted}
	case m.lastCopies.has(l.Topic.ID, l.Index):
		return departure{}
	}
	return departure{why: deletion.Reassigned}
}

// removeLog takes the log of a partition that has left out of the log directories.
func (m *Manager) removeLog(p *Partition) {
	if why := p.departure.why; why != 0 {
		m.opts.Logs.RemovePartition(p.TP(), retired.Evidence{Why: why, Topic: p.topic.id, Before: retired.AnyEpoch})
	} else if !p.departure.replayed || p.log.Load() != nil {
		m.opts.Logs.RemovePartition(p.TP())
	}
}

// collectEvidence passes on the removals that a starting broker replays, so that the directories of topics that were deleted
// or moved in its absence do not stay as strays. A replica that has moved is compared first: the disks of its successors may have gone back too.
func (m *Manager) collectEvidence(d *image.Delta) {
	if !m.replays() {
		return
	}
	for _, r := range d.Removals() {
		if r.Broker == m.opts.Node && !d.IsSnapshot() && !m.lastCopies.has(r.ID, r.Index) {
			tp := ids.TopicPartition{Topic: r.Name, Partition: r.Index}
			if committed := m.opts.Logs.HighWatermark(tp); committed > 0 || r.InSync {
				m.opts.Logs.Retired.AddEvidence(tp, retired.Evidence{Topic: r.ID, Before: r.Epoch, Committed: committed})
			}
		}
		for i := range r.Partitions {
			m.opts.Logs.Retired.AddEvidence(ids.TopicPartition{Topic: r.Name, Partition: i}, retired.Evidence{Why: deletion.TopicDeleted, Topic: r.ID, Before: r.Epoch})
		}
	}
}

// logRemovals writes one line for the deleted replicas of each topic, and reports the strays.
func (m *Manager) logRemovals(list []logdir.Removed) {
	var partitions []int32
	for i, r := range list {
		if r.Why == 0 {
			m.incidents.add(strayLog, r.Partition, 0, zap.String("folder", r.Path))
			continue
		}
		partitions = append(partitions, r.Partition.Partition)
		if i+1 == len(list) || list[i+1].Partition.Topic != r.Partition.Topic || list[i+1].Why != r.Why {
			m.log.Info("Replicas are deleted", zap.String("topic", r.Partition.Topic), zap.Int32s("partitions", partitions), zap.Stringer("reason", r.Why),
				zap.Bool("keptForUndelete", r.Fate == retired.Wait))
			partitions = nil
		}
	}
}
