package logdir

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// Copy describes a waiting replica after its recovery.
type Copy = extensions.DeletedLog

// Examine recovers and flushes the waiting replicas among the first partitions of a topic. It leaves out those that it cannot read.
func (w *Waiting) Examine(id ids.TopicID, partitions int) []*Copy {
	list := make([]*Copy, partitions)
	parallel.For(w.s.o.Parallel, partitions, func(i int) {
		if l := w.get(ids.TopicIDPartition{Topic: id, Partition: int32(i)}); l != nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			if w.examine(l, nil) == nil {
				list[i] = l.examined
			}
		}
	})
	return slices.DeleteFunc(list, func(c *Copy) bool { return c == nil })
}

// Change opens a waiting replica for f, and then flushes it.
func (w *Waiting) Change(key ids.TopicIDPartition, f func(*partlog.Log) error) error {
	l := w.get(key)
	if l == nil {
		return ErrUnknownPartition
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return w.examine(l, f)
}

// examine sets l.examined, after a change that may be nil. The caller holds l.mu.
func (w *Waiting) examine(l *waitingLog, change func(*partlog.Log) error) error {
	if l.gone {
		return ErrUnknownPartition
	}
	if err := l.dir.Err(); err != nil || l.examined != nil && change == nil {
		return err
	}
	c := &Copy{Partition: l.key.Partition, End: ids.OffsetAndEpoch{Epoch: ids.NoEpoch}, DeletedAt: l.deletedAt, ClosedAt: l.closedAt, Certain: l.certain}
	if l.path == "" {
		l.examined = c
		return nil
	}
	l.examined = nil
	tp, _, _ := retired.ParseName(l.path[len(l.dir.Path)+1:])
	cfg := partlog.DefaultConfig()
	cfg.Compact = w.compacted == nil || w.compacted(l.key.Topic) // in any other log, a gap shows that a power cut has taken records
	cfg.Tiered = true                                            // a tiered log must keep its start and its older epochs
	log, err := l.dir.openLog(partlog.Options{FS: l.dir.fs, Dir: l.path, TP: tp, TopicID: l.key.Topic, Config: &cfg, Env: w.s.o.Env,
		LogStartOffset: l.start, RecoveryPoint: l.flushed, HighWatermark: l.watermark})
	if err == nil && !log.HasDirectory() { // somebody has removed the folder
		w.forget(l)
		return ErrUnknownPartition
	}
	if err == nil {
		if c.Damaged = log.EndOffset() < l.end || log.Defects().Has(defects.Hole); change != nil {
			err = change(log)
		}
		err = errors.Join(err, describe(c, log), log.Flush(), log.Close(true))
	}
	if err == nil {
		l.examined = c
	} else {
		w.s.warn(tp, "cannot use the log of a deleted topic", err)
	}
	return err
}

func describe(c *Copy, log *partlog.Log) error {
	c.Start, c.End.Offset, c.Bytes = log.StartOffset(), log.EndOffset(), log.Size()
	if last, ok := log.EpochForOffset(c.End.Offset - 1); ok && c.End.Offset > c.Start {
		c.End.Epoch = last
	}
	all, err := log.ActiveProducers()
	for _, p := range all {
		if p.CurrentTxnStartOffset != ids.NoOffset {
			c.Open = append(c.Open, extensions.OpenProducer(p))
		}
	}
	return err
}

// takeBack gives a waiting replica the name tp if its topic has returned. It returns the directory, or nil if there is no folder.
func (w *Waiting) takeBack(tp ids.TopicPartition, id ids.TopicID) (*Dir, error) {
	key := ids.TopicIDPartition{Topic: id, Partition: tp.Partition}
	if err := w.retireFormerFolder(key); err != nil {
		return nil, fmt.Errorf("partition %s: %w", tp, err)
	}
	l := w.get(key)
	if l == nil || w.status == nil || l.dir.Err() != nil {
		return nil, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if status := w.status(l.key); status.State == retired.Unneeded && !l.newer && !w.factsOf(l).Returns(status) {
		return nil, nil
	}
	err := w.examine(l, nil)
	if l.gone || l.path == "" {
		w.forget(l)
		return nil, nil
	}
	if err == nil {
		err = w.rename(l, tp)
	}
	if err != nil {
		return nil, fmt.Errorf("partition %s: %w", tp, err)
	}
	return l.dir, nil
}

// retireFormerFolder makes the replica of a renamed topic wait, if its folder still has the old name. The replica stays
// in the ISR, so an empty log must never take its place.
func (w *Waiting) retireFormerFolder(key ids.TopicIDPartition) error {
	if w.status == nil || w.Has(key) {
		return nil
	}
	status := w.status(key)
	if status.State != retired.Returned {
		return nil
	}
	if status.Starting {
		return ErrMayBeRenamed
	}
	for _, tp := range w.s.Retired.queuedWithIndex(key.Partition) {
		if err := w.s.Retired.freeName(tp); err != nil {
			return err
		}
	}
	return nil
}

// rename makes an examined replica a partition that is not open yet. The checkpoints come first, because they may have the offsets of
// another topic of this name.
func (w *Waiting) rename(l *waitingLog, tp ids.TopicPartition) (err error) {
	s, d, c := w.s, l.dir, l.examined
	done, err := s.Names.claimFolder(d, tp)
	if err != nil {
		return err
	}
	defer done()
	s.mu.Lock()
	old := s.deleted[tp]
	s.mu.Unlock()
	if old != nil && old.Err() == nil {
		if err := s.unlessStalled(old, func() error { return s.checkpointWatermarks(old, nil) }); err != nil {
			return err
		}
	}
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	if _, noted := d.recovery[tp]; noted {
		recovery := maps.Clone(d.recovery)
		delete(recovery, tp)
		err = WriteOffsets(d.fs, d.Path, RecoveryFile, recovery)
	}
	if err == nil && d.starts[tp] != c.Start {
		starts := maps.Clone(d.starts)
		starts[tp] = c.Start
		if err = WriteOffsets(d.fs, d.Path, StartFile, starts); err == nil {
			d.starts = starts
		}
	}
	if err == nil {
		err = d.fs.Rename(l.path, d.Path+"/"+tp.String())
	}
	if err != nil {
		return err
	}
	defer w.forget(l) // after the sync: without its line, a folder with the old name would be removed
	d.recovery[tp] = c.End.Offset
	d.partitions.Add(1)
	s.mu.Lock()
	s.setFound(tp, d)
	s.setWatermark(tp, min(l.watermark, c.End.Offset))
	s.saved, d.unsaved = 0, true
	s.mu.Unlock()
	return d.fs.SyncDir(d.Path)
}
