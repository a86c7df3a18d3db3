package replica

import (
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// A new leader's log may end before the segments in remote storage. Appends would then use their offsets again, and hide their
// records. So a leader that may have lost records serves nobody until broker/tier has compared the two ends.

// Doubt says why a leader's log may end before remote storage.
type Doubt uint8

const (
	// NoDoubt: this process has compared the ends, or has had all committed records of an earlier leader.
	NoDoubt Doubt = iota
	// Restarted: the log is as the process has found it, and may be from a backup.
	Restarted
	// Unclean: the leader was elected from outside the ISR.
	Unclean
	// Empty: the log has never had a record, as on a new disk or in a restored topic.
	Empty
)

// checkAwaitsRemoteLocked is called when a leader epoch begins, and when the log is opened.
func (p *Partition) checkAwaitsRemoteLocked(log *partlog.Log) {
	r, doubt := p.core.role, NoDoubt
	switch {
	case !r.leads || !p.Tiered():
	case r.epoch == 0: // the partition is new, unless a starting broker applies old metadata
		p.complete = p.m.registered.Load()
	case p.complete:
	case log.EndOffset() == 0:
		doubt = Empty
	case p.electedUnclean:
		doubt = Unclean
	default:
		doubt = Restarted
	}
	p.doubt.Store(uint32(doubt))
}

// noteElectionLocked is called with each change of the metadata, before readers see the new role.
func (p *Partition) noteElectionLocked(t transition) {
	switch {
	case !p.core.role.leads:
		p.electedUnclean = false
		p.doubt.Store(uint32(NoDoubt))
	case t.began || t.newEpoch:
		if p.core.recovering {
			p.complete, p.electedUnclean = false, true
		}
		if log := p.log.Load(); log != nil && !p.offline.Load() {
			p.checkAwaitsRemoteLocked(log)
		}
	}
}

// waitsForRemote reports whether the leader must not serve requests until ContinueRemote is called.
func (p *Partition) waitsForRemote() bool { return Doubt(p.doubt.Load()) != NoDoubt && p.Tiered() }

// SetAside keeps a copy of the records from an offset on, before ContinueRemote replaces the log.
func (p *Partition) SetAside(from ids.Offset) error {
	log, disk := p.log.Load(), p.disk()
	if log == nil || disk == nil {
		return ErrOffline
	}
	folder, err := disk.CopyAside(log, from)
	if err == nil {
		p.m.log.Warn("Records that remote storage may lack were set aside, because the log continues after later segments: read them with 'gregor dump', then delete the folder",
			zap.Stringer("partition", p.TP()), zap.Int64("offset", int64(from)), zap.String("folder", folder))
	}
	return err
}

// ContinueRemote ends the Doubt of a leader, which then serves requests. If `after` ends later than the log, the log is
// replaced by one that continues there. The result says whether that has happened.
func (p *Partition) ContinueRemote(epoch ids.LeaderEpoch, after partlog.RemotePart) (replaced bool, err error) {
	defer p.Waiters.WakeAll()
	err = p.withLeaderLog(epoch, func(log *partlog.Log) error {
		if replaced = p.waitsForRemote() && after.End > log.EndOffset(); replaced {
			if err := p.restartAfterLocked(log, after); err != nil {
				return p.handleLogErrorLocked(err)
			}
		}
		p.complete, p.electedUnclean = true, false
		p.doubt.Store(uint32(NoDoubt))
		return nil
	})
	if err != nil || !replaced {
		return false, err
	}
	return true, p.m.SaveLogStarts([]ids.TopicPartition{p.TP()})
}

func (p *Partition) restartAfterLocked(log *partlog.Log, after partlog.RemotePart) error {
	if err := log.RestartAfter(after); err != nil {
		return err
	}
	err := beginEpoch(log, p.core.role.epoch)
	if err == nil && len(after.Producers) > 0 {
		err = p.abortOpenLocked(log, after.Producers)
	}
	x := p.conditions()
	p.core.onOpen(after.Start, log.EndOffset(), after.End, after.End, &x)
	p.epochStart.Store(int64(p.core.epochStart))
	p.publishLocked(log, true)
	return err
}

// abortOpenLocked aborts the transactions that are open in the snapshot of a remote segment. They had ended before the segment
// was copied, so no coordinator sends their lost markers again.
func (p *Partition) abortOpenLocked(log *partlog.Log, snapshot []byte) error {
	all, err := producers.ParseInfo(snapshot)
	if err != nil {
		return err
	}
	for _, s := range all {
		if s.TxnFirst == ids.NoOffset {
			continue
		}
		now := p.m.opts.Clock()
		b := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: s.ProducerID, Epoch: s.Epoch, Sequence: -1}, Transactional: true, Control: true})
		b.AppendControl(now, batch.ControlAbort, batch.EndTxnMarker{CoordinatorEpoch: max(s.CoordinatorEpoch, 0)}.AppendTo(nil))
		marker, err := b.Bytes()
		if err == nil {
			_, err = log.AppendAsLeader(marker, p.core.role.epoch, partlog.Coordinator, now)
		}
		if err != nil {
			return err
		}
		p.m.log.Warn("A transaction was aborted, because its end was lost with the leader's disk", zap.Stringer("partition", p.TP()),
			zap.Int64("producer", s.ProducerID), zap.Int64("first offset", int64(s.TxnFirst)))
	}
	return nil
}
