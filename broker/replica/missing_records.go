package replica

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica/integrity"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A log lacks records if files were removed, shortened or replaced.
//
//	before its last segment   It keeps its start offset, and the repairer copies the records from other replicas. A follower
//	                          does this before it joins the ISR. If the log begins with records that no replica has, the
//	                          leader moves the log start. Other gaps stop readers until the operator decides.
//	at its end                The controller prefers other replicas (log_ends.go), and the follower copies the records. If
//	                          it leads all the same, its followers keep what they truncate.
//
// Records that a leader goes on without are noted in logdir.LossFile.

var (
	errRefilling    = errors.New("the replica first copies the segments that it has lost")
	errNotCommitted = errors.New("the missing records are not known to be committed yet")
)

// lostRecords is the state of a partition whose log has lacked records. It is guarded by Partition.mu.
type lostRecords struct {
	from, to ids.Offset // at the end of the log; equal once they are copied or noted
	// leaderLacks is set when the leader has answered without the missing records. The follower then waits no longer.
	leaderLacks bool
}

// noteLostLocked is called when the log has been opened.
func (p *Partition) noteLostLocked(log *partlog.Log) {
	if lost := log.Defects().LostEnd(); !lost.Empty() {
		p.lostEndLocked(lost.From, lost.To)
	}
	p.noteMissingLocked(log)
}

// updateLost is called around each repair, because files may also be removed while the broker runs.
func (p *Partition) updateLost() *lostRecords {
	p.mu.Lock()
	defer p.mu.Unlock()
	if log := p.log.Load(); log != nil {
		p.noteMissingLocked(log)
	}
	return p.lost
}

func (p *Partition) noteMissingLocked(log *partlog.Log) {
	if missing := log.Defects().Of(defects.Hole); len(missing) == 0 {
		p.lacksSegments.Store(false)
		p.noCopy.Store(false)
	} else if !p.lacksSegments.Swap(true) {
		if p.lost == nil {
			p.lost = &lostRecords{}
		}
		p.m.incidents.add(segmentsMissing, p.TP(), 0, zap.Int64("from", int64(missing[0].From)), zap.Int64("to", int64(missing[len(missing)-1].To)))
	}
}

func (p *Partition) lostEndLocked(from, to ids.Offset) {
	p.lost = &lostRecords{from: from, to: to}
	p.requestRepair()
}

// noteVanished tells the partitions whose folders are gone what they have lost.
func (m *Manager) noteVanished() {
	for tp, lost := range m.opts.Logs.TakeVanished() {
		if p, err := m.Get(tp); err == nil && lost.From < lost.To {
			m.incidents.add(folderMissing, tp, int64(lost.To-lost.From))
			p.mu.Lock()
			p.lostEndLocked(lost.From, lost.To)
			p.mu.Unlock()
		}
	}
}

// lostEnd returns the offset up to which the log had records that it has not got back, or 0.
func (p *Partition) lostEnd() ids.Offset {
	if !p.lockUnlessStalled() {
		return 0
	}
	defer p.mu.Unlock()
	if p.lost == nil || p.lost.from == p.lost.to {
		return 0
	}
	return p.lost.to
}

// awaitsRefillLocked reports whether a follower must not fetch yet. In the ISR it could become the only replica.
func (p *Partition) awaitsRefillLocked(log *partlog.Log) bool {
	if p.lost == nil || p.lost.leaderLacks || slices.Contains(p.core.isr, p.core.self) {
		return false
	}
	return slices.ContainsFunc(log.Defects().Of(defects.Hole), func(m defects.Defect) bool { return m.To <= p.core.highWatermark })
}

// repairLosses does what is possible now for the records that the log lacks. It returns false if work remains.
func (p *Partition) repairLosses(ctx context.Context, reg *image.Partition) (done bool) {
	lost := p.updateLost()
	defer p.updateLost()
	if lost == nil || p.isRetired() || p.m.tiered(p.topic.name) {
		return true
	}
	log, err := p.opened()
	if err != nil || p.m.replays() {
		return false
	}
	done = p.acceptLostEnd(log)
	if !log.Defects().Has(defects.Hole) {
		return done
	}
	source := newCopySource(ctx, p, log, reg, integrity.MissingSegment)
	defer source.close()
	if err = source.refill(p, log); err == nil || p.acceptLostStart(log) && !log.Defects().Has(defects.Hole) {
		return done
	}
	if errors.Is(err, errNotCommitted) || !reg.HasLeader() || errors.Is(err, segment.ErrCorrupt) && log.Defects().Has(defects.Damage) && !p.unrepaired.Load() {
		return false
	}
	p.mu.Lock()
	learned := (source.answers.Has(integrity.LeaderLacks) || errors.Is(err, errDiverged)) && !lost.leaderLacks
	lost.leaderLacks = lost.leaderLacks || learned
	p.mu.Unlock()
	if learned { // the next fetch names another log start
		p.m.fetchers.restart(p)
	}
	// The start of a log waits for the followers' next fetches, see acceptLostStart.
	waits := source.answers.Has(integrity.Unreached) || errors.Is(err, errDiverged) && reg.Leader != p.m.opts.Node ||
		errors.Is(err, errNoCopy) && !log.Config().Tiered && log.Defects().FirstStored(log.StartOffset()) > log.StartOffset()
	if !waits && !p.noCopy.Swap(true) {
		p.m.incidents.add(refillFailed, p.TP(), 0, zap.Error(err))
	}
	return false
}

// acceptLostEnd notes the records that the log has lost at its end, once this broker leads without them. It returns false if
// it must be called again.
func (p *Partition) acceptLostEnd(log *partlog.Log) bool {
	p.mu.Lock()
	lost, leads := p.lost, p.core.role.leads
	if lost.from == lost.to || !leads || p.waitsForRemote() {
		defer p.mu.Unlock()
		return lost.from == lost.to || !leads // an election queues the partition again
	}
	from, to := max(lost.from, p.core.epochStart, log.StartOffset()), lost.to
	lost.from = lost.to
	p.mu.Unlock()
	if from < to {
		p.recordLoss(from, to)
	}
	return true
}

// acceptLostStart moves the log start of a leader past missing records, as far as no follower has them. Consumers then learn
// of the loss as they do of retention. Remote storage may have the records of a tiered topic.
func (p *Partition) acceptLostStart(log *partlog.Log) bool {
	p.mu.Lock()
	from, to := log.StartOffset(), min(log.Defects().FirstStored(log.StartOffset()), p.core.highWatermark)
	for _, f := range p.core.followers {
		if to = min(to, f.start); !f.fetched {
			to = from
		}
	}
	moved := p.core.role.leads && !log.Config().Tiered && from < to && p.deleteBeforeLocked(log, to) == nil
	p.mu.Unlock()
	if moved {
		p.recordLoss(from, to)
		_ = p.m.SaveLogStarts([]ids.TopicPartition{p.TP()}) // an error has taken the directory offline
	}
	return moved
}

func (p *Partition) recordLoss(from, to ids.Offset) {
	p.m.incidents.add(recordsLost, p.TP(), int64(to-from), zap.Int64("from", int64(from)), zap.Int64("to", int64(to)))
	if d := p.disk(); d != nil {
		if err := d.RecordLoss(p.TP(), from, to); err != nil {
			p.m.log.Error("Cannot note lost records for gregor doctor", zap.Stringer("partition", p.TP()), zap.Error(err))
		}
	}
}

// missingByDir returns the records that open logs lack before their last segments, and their damaged batches without a copy.
func (m *Manager) missingByDir() map[*disk][]logdir.Loss {
	out := map[*disk][]logdir.Loss{}
	for p := range m.Each {
		if log, d := p.log.Load(), p.home.Load(); log != nil && p.unrepaired.Load() && d != nil && !d.hangs.Load() {
			out[d] = append(out[d], unreadableBatches(log)...)
		}
		if log, d := p.log.Load(), p.home.Load(); log != nil && p.lacksSegments.Load() && d != nil && !d.hangs.Load() {
			for _, r := range log.Defects().Of(defects.Hole) {
				list := out[d]
				if n := len(list) - 1; n >= 0 && list[n].Topic == p.topic.name && list[n].Partition == p.index && list[n].To == r.From && !list[n].Damaged {
					list[n].To = r.To
				} else {
					out[d] = append(list, logdir.Loss{Topic: p.topic.name, Partition: p.index, From: r.From, To: r.To})
				}
			}
		}
	}
	return out
}

// refill replaces the incomplete segments, as far as other replicas have their records.
func (s *copySource) refill(p *Partition, log *partlog.Log) (err error) {
	missing := log.Defects().Of(defects.Hole)
	if len(missing) == 0 {
		return nil
	}
	if missing[0].To > p.HighWatermark() {
		return errNotCommitted
	}
	if err := s.refillCompacted(p, log, missing); err != nil {
		return err
	}
	for _, m := range missing {
		failed := errNotCommitted
		if m.To <= p.HighWatermark() {
			failed = log.Refill(m.Segment, s)
		}
		if failed == nil {
			p.m.incidents.add(segmentsRefilled, p.TP(), int64(m.To-m.From))
			publishRebuilt(p, log)
			p.tierChanged()
		} else if err == nil {
			err = failed
		}
	}
	return err
}

// refillCompacted replaces the complete segments of a compacted log that lie before a missing one, or were cleaned. One replica may
// have dropped a tombstone whose key is still in the other's segments, so a mixture of both would bring that key back.
func (s *copySource) refillCompacted(p *Partition, log *partlog.Log, missing defects.List) error {
	d := p.disk()
	if !log.Config().Compact || d == nil {
		return nil
	}
	if !slices.ContainsFunc(missing, func(m defects.Defect) bool { _, err := s.Fetch(m.From); return err == nil }) {
		return errNoCopy
	}
	segments, err := log.SegmentInfos()
	end := max(missing[len(missing)-1].To, d.CleanerOffset(p.TP()))
	for _, seg := range slices.Backward(segments) { // each one lowers the cleaner's offset, from which a later attempt continues
		if seg.Active || seg.Base >= end || seg.Next <= log.LocalStartOffset() || seg.Next > p.HighWatermark() ||
			slices.ContainsFunc(missing, func(m defects.Defect) bool { return m.Segment == seg.Base }) {
			continue
		}
		lacked := s.answers & integrity.LeaderLacks
		if err := log.Refill(seg.Base, s); err != nil && (s.answers.Has(integrity.Unreached) || !errors.Is(err, errNoCopy)) {
			return err
		}
		s.answers = s.answers&^integrity.LeaderLacks | lacked
	}
	return err
}
