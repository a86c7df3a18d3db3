package replica

import (
	"cmp"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// A leader with an integrity.Doubt serves nobody until package tier has compared its log with remote storage.

// Compared reports whether the log cannot end before remote storage: its leader has had no Doubt, or has ended it.
func (p *Partition) Compared() bool {
	return p.integrity.load().Complete() || p.role.Load().leads && p.log.Load() != nil && !p.integrity.inDoubt()
}

// SetAside keeps a copy of the records from an offset on, before ContinueRemote replaces the log.
func (p *Partition) SetAside(from ids.Offset) error {
	log, disk := p.log.Load(), p.disk()
	if log == nil || disk == nil {
		return ErrOffline
	}
	folder, err := disk.CopyAside(log, from)
	if err == nil {
		p.m.log.Warn("Records that remote storage may not have were set aside, because the log continues after later segments: read them with 'gregor dump', then delete the directory",
			zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(from)), zap.String("directory", folder))
	}
	return err
}

// ContinueRemote ends the Doubt of a leader, which then serves requests. If `after` ends later than the log, the log is
// replaced by one that continues there. The result says whether that has happened.
//
// Remote storage must have the log's records before after.End. Transactions that began there and are open are aborted. A segment is
// copied only after its transactions have ended, so their markers are lost, and no coordinator sends them again.
func (p *Partition) ContinueRemote(epoch ids.LeaderEpoch, after partlog.RemotePart) (replaced bool, err error) {
	defer p.Waiters.WakeAll()
	var g progress
	err = p.withLeaderLog(epoch, func(log *partlog.Log) (err error) {
		// A transaction that began before the log start may go on: a leader that never had those records has copied without waiting for it.
		from := log.StartOffset()
		if replaced = p.integrity.inDoubt() && after.End > log.EndOffset(); replaced {
			from, err = 0, p.restartAfterLocked(log, after)
		}
		if err == nil {
			g, err = p.abortOpenLocked(log, from, after.End)
		}
		if err != nil {
			return p.handleLogErrorLocked(err)
		}
		p.integrity.storeLocked(p.integrity.load().Compared())
		return nil
	})
	if p.announce(&g, false); !replaced {
		return false, err
	}
	return err == nil, cmp.Or(err, p.m.SaveLogStarts([]ids.TopicPartition{p.TP()}))
}

func (p *Partition) restartAfterLocked(log *partlog.Log, after partlog.RemotePart) error {
	if err := log.RestartAfter(after); err != nil {
		return err
	}
	err := beginEpoch(log, p.core.role.epoch)
	x := p.conditions()
	p.core.onOpen(after.Start, log.EndOffset(), after.End, after.End, &x)
	p.epochStart.Store(int64(p.core.epochStart))
	p.publishLocked(log, true)
	return err
}

// abortOpenLocked aborts the open transactions that began in [from, before).
func (p *Partition) abortOpenLocked(log *partlog.Log, from, before ids.Offset) (g progress, _ error) {
	if first, open := log.FirstUnstableOffset(); !open || first >= before {
		return g, nil
	}
	if log.Defects().Has(defects.Hole) || log.LacksRemoteTransactions() { // the marker may be in a removed segment; broker/tier calls again
		return g, nil
	}
	all, err := log.ActiveProducers()
	if err != nil {
		return g, err
	}
	bytes := 0
	for _, s := range all {
		if s.CurrentTxnStartOffset < from || s.CurrentTxnStartOffset >= before {
			continue
		}
		var n int
		if n, err = appendMarker(log, s, batch.ControlAbort, p.core.role.epoch, p.m.opts.Clock()); err != nil {
			break
		}
		bytes += n
		p.m.log.Warn("A transaction was aborted, because its commit or abort marker "+
			"is neither in remote storage nor on the leader's disk", zap.Stringer("partition", p.TP()),
			zap.Int64("producer", s.ProducerID), zap.Int64("first_offset", int64(s.CurrentTxnStartOffset)))
	}
	if bytes > 0 {
		x := p.conditions()
		p.checkFlushLocked(log)
		p.core.onAppend(log.EndOffset(), 0, &x)
		g = p.progressLocked(log, bytes, true)
	}
	return g, err
}

// appendMarker ends a producer's transaction without its coordinator, and returns the size of the marker.
func appendMarker(log *partlog.Log, s partlog.ProducerState, kind batch.ControlType, epoch ids.LeaderEpoch, now int64) (int, error) {
	b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: s.ProducerID, Epoch: int16(s.ProducerEpoch), Sequence: -1}, Transactional: true, Control: true})
	b.AppendControl(now, kind, batch.EndTxnMarker{CoordinatorEpoch: max(s.CoordinatorEpoch, 0)}.AppendTo(nil))
	marker, err := b.Bytes()
	if err == nil {
		_, err = log.AppendAsLeader(marker, epoch, partlog.Coordinator, now, nil)
	}
	return len(marker), err
}
