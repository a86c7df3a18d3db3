package replica

import (
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// IncompleteLogs returns the replicas that the controller regards as complete, but whose logs end before
// their stored high watermarks or recovery points: files were removed or restored while the broker was stopped. It also returns
// those whose logs have later epochs than the metadata.
func (m *Manager) IncompleteLogs() (ends []extensions.LogEnd) {
	m.eachReplicated(func(p *Partition, reg *image.Partition) {
		if !reg.IsEligible(m.opts.Node) || m.opts.Logs.HighWatermark(p.TP()) == 0 && p.integrity.lostEnd() == 0 {
			return
		}
		if end, _ := p.logEnd(reg.LeaderEpoch); end.Incomplete || end.End.Epoch > reg.LeaderEpoch {
			end.LeaderEpoch = ids.NoEpoch // the log may still grow
			ends = append(ends, end)
		}
	})
	return ends
}

// LogEnds returns the ends of the logs that the controller may have to compare: those of partitions
// without a leader, for which this broker is not eligible. It opens these logs. The bool is false if a
// log is missing from the result, and a later call may include it.
func (m *Manager) LogEnds() (ends []extensions.LogEnd, all bool) {
	all = true
	survived := m.opts.Logs.Survived()
	m.eachReplicated(func(p *Partition, reg *image.Partition) {
		if reg.HasLeader() || reg.IsEligible(m.opts.Node) || p.offline.Load() {
			return
		}
		end, ok := p.logEnd(reg.LeaderEpoch)
		if !ok {
			all = false
			return
		}
		if log := p.log.Load(); log != nil && log.WasSynced() {
			end.Survived = survived
		}
		ends = append(ends, end)
	})
	return ends, all
}

// logEnd describes the log. The bool is false until the partition has the given leader epoch, because the
// log may still grow in an earlier one.
func (p *Partition) logEnd(epoch ids.LeaderEpoch) (extensions.LogEnd, bool) {
	hw := p.m.opts.Logs.HighWatermark(p.TP())
	log, err := p.opened()
	if err != nil {
		return extensions.LogEnd{}, false
	}
	final := p.role.Load().epoch == epoch
	end := ids.OffsetAndEpoch{Offset: log.EndOffset(), Epoch: ids.NoEpoch}
	if last, ok := log.EpochForOffset(end.Offset - 1); ok && end.Offset > log.StartOffset() {
		end.Epoch = last
	}
	incomplete := end.Offset < max(hw, p.integrity.lostEnd())
	report := extensions.LogEnd{Topic: p.TopicID(), Partition: p.index, LeaderEpoch: epoch, End: end, Incomplete: incomplete}
	report.RecentEpochs = recentEpochs(log.EpochHistory(), hw, end.Offset)
	return report, final
}

// recentEpochs returns extensions.LogEnd.RecentEpochs of a log with this stored high watermark and this end.
func recentEpochs(history []epochs.Entry, highWatermark, end ids.Offset) (recent []ids.OffsetAndEpoch) {
	for i := max(len(history)-maxRecentEpochs, 0); i < len(history); i++ {
		e := history[i]
		if e.Start < highWatermark || e.Start >= end {
			continue
		}
		if recent == nil && i > 0 {
			recent = append(recent, ids.OffsetAndEpoch{Offset: e.Start - 1, Epoch: history[i-1].Epoch})
		}
		recent = append(recent, ids.OffsetAndEpoch{Offset: e.Start, Epoch: e.Epoch})
	}
	return recent
}

// maxRecentEpochs bounds a heartbeat if the stored high watermarks are lost.
const maxRecentEpochs = 16

// eachReplicated calls f for the partitions of this broker that have other replicas too, or are being undeleted, sorted by topic.
func (m *Manager) eachReplicated(f func(*Partition, *image.Partition)) {
	m.Image().Topics.Each(func(t *image.Topic) bool {
		for i, reg := range t.Partitions {
			returns := len(reg.ISR) == 0 && m.Image().Returned(t.ID) != nil
			if len(reg.Replicas) < 2 && !returns || !slices.Contains(reg.Replicas, m.opts.Node) {
				continue
			}
			m.mu.RLock()
			p := m.byID[t.ID].part(int32(i))
			m.mu.RUnlock()
			if p != nil {
				f(p, reg)
			}
		}
		return !m.workers.Stopping()
	})
}
