package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// TruncateTo removes the batches that end at or after the given offset. If the offset is at or after
// the end of the log, only leader epochs that begin at or after the offset are removed. If the offset
// is before the first segment, the log is emptied and continues at the offset. If damage hides which
// batches must be removed, nothing is removed and the error is ErrCorrupt.
//
// The truncation is durable before the log grows again, so a power cut never puts removed records in the place of
// later ones. If only unflushed records of the active segment are removed, the sync is left to SyncTruncation or the
// next append. Without Config.Sync, that sync writes everything since the last flush, which can take seconds.
func (l *Log) TruncateTo(off ids.Offset) error {
	return l.truncateTo(off, nil)
}

// TruncateAside is TruncateTo for batches that may have no other copy. It keeps them in a new directory, and removes nothing
// if that fails.
func (l *Log) TruncateAside(off ids.Offset, dir string) error {
	keep := &strayDir{l: l, newPath: func() string { return dir }}
	defer keep.report()
	if err := keep.create(); err != nil {
		return l.errf("truncate", err)
	}
	return l.truncateTo(off, keep)
}

// dropDiverged takes a segment's files out of the log, and into `keep` unless that is nil. Callers hold wmu and mu.
func (l *Log) dropDiverged(s *segment.Segment, keep *strayDir) error {
	if keep == nil {
		return l.discard(s, 0, deletion.Diverged)
	}
	s.Unload()
	l.defects.forgetDamage(s, 0)
	return keep.take(s.Base, "", deletion.Diverged)
}

// keepTail copies the batches from an offset to the end of their segment, unless `keep` is nil. Callers hold wmu and mu.
func (l *Log) keepTail(off ids.Offset, keep *strayDir) error {
	if keep == nil {
		return nil
	}
	s := l.segs[l.segs.floor(off)]
	_, pos, found, err := s.Position(off, l.config.Load().IndexIntervalBytes)
	if err != nil || !found {
		return err
	}
	f, err := s.Log()
	if err != nil {
		return err
	}
	size := sizeOf(s)
	defer f.Acquire().Release()
	l.mu.Unlock()
	defer l.mu.Lock()
	return keep.copy(f, pos, size, cutName(s.Base, pos))
}

func (l *Log) truncateTo(off ids.Offset, keep *strayDir) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if off < 0 {
		return l.errf("truncate", fmt.Errorf("%w: %d", ErrOffsetOutOfRange, off))
	}
	if off >= l.end {
		if l.epochs.TruncateEnd(off) {
			l.epochsDirty = true
		}
		return nil
	}
	for _, m := range slices.Backward(l.defects.holes()) { // the log must not end with missing records
		if m.From < off && off <= m.To {
			off = m.From
		}
	}
	if len(l.segs) == 0 || off < l.segs[0].Base || off < l.start {
		return l.restartAt(off, keep)
	}
	for {
		h, found, err := l.whereToCut(off)
		if indexMayBeWrong(err) && l.reindexLocked(l.segs[l.segs.floor(off)]) {
			continue
		}
		if err != nil {
			l.defects.report(err)
			return l.diskErr("truncate", err)
		}
		if found && h.Base < off {
			if off = h.Base; off < l.start {
				return l.restartAt(l.start, keep) // no record at or after the start is left
			}
			// The batch that contains the requested offset is removed as a whole. A follower fetches it again.
		}
		// After a power cut a removed segment may exist again. A compacted log may have gaps between segments,
		// so recovery could not notice that this segment does not belong to the log. So the removal of whole
		// segments must be durable now.
		durable := off < max(l.recovered, l.start) || l.segs.floor(off) < len(l.segs)-1
		if err = l.keepTail(off, keep); err == nil {
			err = l.lower(off, off)
		}
		if err != nil { // nothing was removed yet
			return l.failUnlessTemporary("truncate", err)
		}
		if err := l.truncate(off, durable || !l.deferTruncationSync(), keep); err != nil {
			return l.fail("truncate", err)
		}
		return nil
	}
}

// whereToCut finds the first batch to remove. It verifies the batches after the last index entry
// again, even if they were verified before. The reason is that no CRC covers a base offset: with a
// damaged base offset, committed records would be removed. Callers hold mu.
func (l *Log) whereToCut(off ids.Offset) (segment.Header, bool, error) {
	s, interval := l.segs[l.segs.floor(off)], l.config.Load().IndexIntervalBytes
	if err := s.Activate(interval); err != nil { // Activate must run before the index is read, because Activate may rebuild the index
		return segment.Header{}, false, err
	}
	h, at, found, err := s.Position(off, interval)
	if err != nil {
		return h, false, err
	}
	f, err := s.Log()
	if err != nil {
		return h, false, err
	}
	x, err := s.Index(interval)
	if err != nil {
		return h, false, err
	}
	e, _ := x.ByPosition(s.Base, at-1) // the last entry that is kept
	to := at
	if found {
		to += int64(h.Size)
	}
	extent := segment.Extent{File: f, Base: s.Base, Next: l.nextBase(s), Size: sizeOf(s)}
	return h, found, extent.Verify(x, e.Position, to)
}

// truncate removes the last segment first. So a crash leaves a valid log from which only a part was
// removed. The caller must have called lower. If the parameter `durable` is true, the truncation is durable when
// the function returns.
func (l *Log) truncate(off ids.Offset, durable bool, keep *strayDir) error {
	cfg := l.config.Load()
	i := l.segs.floor(off)
	for n := len(l.segs) - 1; n > i; n-- {
		if err := l.dropDiverged(l.segs[n], keep); err != nil {
			return err
		}
		l.segs = l.segs[:n:n]
	}
	if _, err := l.segs[i].TruncateTo(off, cfg.IndexIntervalBytes, durable); err != nil {
		return err
	}
	if err := l.unlistMissing(); err != nil {
		return err
	}
	l.defects.forgetDamage(l.segs[i], sizeOf(l.segs[i]))
	l.segs[i].Active, l.untouched = true, false
	l.hints = nil
	l.truncations++ // reads that began while lower() had released mu must not add hints
	l.end, l.committed = off, min(l.committed, off)
	if err := l.producers.dropSnapshots(func(o ids.Offset) bool { return o > l.end }); err != nil {
		return err
	}
	if l.producers.state != nil {
		l.producers.truncated = l.producers.state
	}
	l.producers.state, l.decided = nil, false // loaded again when needed
	l.epochs.TruncateEnd(l.end)
	if !durable {
		l.indexesCut = true
		l.epochsDirty = true // so that the next flush has something to do
		return nil
	}
	return l.finishTruncation()
}

// finishTruncation makes a truncation durable whose last segment is synced or removed. Callers hold wmu and mu.
func (l *Log) finishTruncation() error {
	if err := l.replaceToken(); err != nil {
		return err
	}
	err := errors.Join(l.saveEpochs(), vfs.AwaitRelease(func() error { return l.dir.syncNames(l.dir.Path) }))
	if err == nil {
		l.journaled = false
		l.endTruncation()
	}
	return err
}

// unlistMissing takes incomplete segments out of the list after a truncation has removed them. Callers hold wmu and mu.
func (l *Log) unlistMissing() error {
	if !l.defects.forgetHoles() {
		return nil
	}
	return l.planList().write()
}

// lower reduces the recovery point and the log start offset to the given offset if they are larger,
// also in the checkpoint files. It must run before the records from the offset `removed` on are removed. After an error, the log
// has its former offsets.
func (l *Log) lower(off, removed ids.Offset) (err error) {
	recovered, start, logStart := l.recovered, l.start, l.logStart
	defer func() {
		if err != nil {
			l.recovered, l.start, l.logStart = recovered, start, logStart
		}
	}()
	l.truncations++
	l.decided, l.synced = false, min(l.synced, removed)
	l.forgetSyncedBytes()
	l.markUsed()
	lowered := l.saveRecoveryPoint
	if off >= l.recovered && off >= l.start {
		lowered = nil
	}
	l.recovered, l.start = min(l.recovered, off), min(l.start, off)
	l.logStart, l.deletableEnd = min(l.logStart, off), min(l.deletableEnd, off)
	list := l.unlist(removed, math.MaxInt64)
	l.mu.Unlock() // the functions below read both offsets, which needs mu; wmu still blocks writers
	defer l.mu.Lock()
	if err := list.write(); err != nil {
		return err
	}
	if l.beforeTruncate != nil {
		if err := l.beforeTruncate(l.tp, off); err != nil {
			return err
		}
	}
	if lowered == nil {
		return nil
	}
	return lowered()
}

// TruncateFullyAndStartAt empties the log. The next record gets the given offset. A follower calls
// TruncateFullyAndStartAt if its log ends before the start of its leader's log.
func (l *Log) TruncateFullyAndStartAt(off ids.Offset) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if off > 0 { // so that a new segment can be created; its file name keeps the offset across a restart
		if err := l.dir.create(l.topicID); err != nil {
			return l.failUnlessTemporary("truncate", err)
		}
	}
	return l.restart(RemotePart{Start: off, End: off}, nil)
}

// restartAt empties the log. A tiered log keeps the remote records before the offset.
func (l *Log) restartAt(off ids.Offset, keep *strayDir) error {
	r := RemotePart{Start: off, End: off, Epochs: l.epochs.Entries()}
	if l.config.Load().Tiered {
		r.Start = min(l.logStart, off)
	}
	return l.restart(r, keep)
}

func (l *Log) restart(r RemotePart, keep *strayDir) error {
	off := r.End
	if err := l.lower(r.Start, 0); err != nil {
		return l.failUnlessTemporary("truncate", err)
	}
	l.truncations++ // lower() had released mu, so TruncationCount may have been read after the first increment
	l.trash.awaitRenamed()
	// The snapshot is written first, so that a full disk leaves the log as it was. After a crash it is beyond the end, and is removed.
	hasSnapshot := len(r.Producers) > 0
	if hasSnapshot {
		if err := writeFile(l.dir.FS, l.dir.snapshotName(off), r.Producers, true); err != nil {
			_ = deletion.Remove(l.dir.FS, l.dir.snapshotName(off), deletion.Unfinished) // an incomplete snapshot is never used
			return l.failUnlessTemporary("truncate", err)
		}
	}
	old := l.segs
	l.segs, l.hints, l.producers.state, l.producers.truncated, l.untouched = nil, nil, nil, nil, false
	for i := len(old) - 1; i >= 0; i-- {
		if err := l.dropDiverged(old[i], keep); err != nil {
			return l.fail("truncate", err)
		}
	}
	if err := l.unlistMissing(); err != nil {
		return l.fail("truncate", err)
	}
	l.logStart, l.start, l.end, l.recovered = r.Start, off, off, off
	l.committed = min(l.committed, off)
	l.epochs = r.history()
	if err := l.producers.dropSnapshots(func(o ids.Offset) bool { return o != off || !hasSnapshot }); err != nil {
		return l.fail("truncate", err)
	}
	if !l.dir.exists {
		return nil
	}
	if hasSnapshot {
		l.producers.snapshots = []ids.Offset{off}
	}
	// The deletion of the old files must be durable before the new segment is created.
	if err := l.finishTruncation(); err != nil {
		return l.fail("truncate", err)
	}
	if _, err := l.rollTo(off, l.config.Load(), l.env.Clock()); errors.Is(err, ErrDiskFull) || errors.Is(err, ErrFileUnavailable) {
		return nil // the next append creates the segment; after a restart before it, the log is empty
	} else if err != nil {
		return l.fail("truncate", err)
	}
	if err := l.dir.syncNames(l.dir.Path); err != nil {
		return l.fail("truncate", err)
	}
	l.dir.fileCountSynced = l.dir.fileCount
	return nil
}

// saveEpochs replaces leader-epoch-checkpoint after a truncation, durably. A lack of space or descriptors must not stop
// the log, so the next flush writes the file then. Recovery rebuilds the epochs after the recovery point, which the
// truncation has lowered.
func (l *Log) saveEpochs() error {
	if !l.dir.exists {
		return nil
	}
	name := l.dir.Path + "/" + epochs.FileName
	err := ReplaceFile(l.dir.FS, name, l.epochs.Encode())
	if l.epochsDirty = err != nil; err == nil || l.space.asShortage(err) == nil {
		return err
	}
	if len(l.segs) > 0 {
		return nil
	}
	// The log restarts at another offset, where the last epoch of the old file does not apply.
	if err := deletion.Remove(l.dir.FS, name, deletion.NoRecords); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// AdvanceStartOffset raises the log start offset, as DeleteRecords does. Earlier records can no longer
// be read, and ApplyRetention removes their segments. It returns false if the log already starts at or
// after the given offset. The caller checks that the given offset is at most the high watermark.
func (l *Log) AdvanceStartOffset(off ids.Offset) (bool, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return false, err
	}
	if off > l.end {
		return false, l.errf("advance the start", fmt.Errorf("%w: %d beyond the end %d", ErrOffsetOutOfRange, off, l.end))
	}
	if off <= l.logStart {
		return false, nil
	}
	l.logStart = off
	l.moveStart(max(l.start, off))
	return true, nil
}

// moveStart sets the local start. The log start follows, unless the log is tiered.
func (l *Log) moveStart(off ids.Offset) {
	if l.start = off; !l.config.Load().Tiered {
		l.logStart = off
	}
	if l.epochs.TruncateStart(l.logStart) {
		l.epochsDirty = true
	}
}
