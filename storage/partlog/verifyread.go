package partlog

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// errRetry is returned after an index or the epoch history was rebuilt. The caller must then repeat
// the whole read.
var errRetry = errors.New("read again")

// verifyRead verifies the batches that the search of a Read has found. It also verifies the batches
// between the found batches and the index entry at which the search began. The parameter err is the
// error of the search.
//
// If a batch is damaged, Read returns only the batches before the damaged batch. If the requested
// batch itself is damaged, the error is ErrCorrupt. Damaged batches are never removed, because other
// replicas may have undamaged copies.
func (r *reading) verifyRead(from ids.Offset, err error) error {
	if (indexMayBeWrong(err) || r.damage != nil) && r.reindex() {
		return errRetry
	}
	if r.damage != nil {
		r.report(r.damage)
	}
	if err != nil {
		r.report(err)
		return err
	}
	if r.isLeftOut() {
		return nil
	}
	end := min(max(r.end, r.pos+1), r.size) // a damaged header may make the first batch seem too large, or beyond the limit
	if r.skip {
		end = r.size
	}
	if err = r.verifyUnlessKnown(from, end); err == nil || errors.Is(err, errRetry) {
		return err
	}
	if indexMayBeWrong(err) && r.reindex() {
		return errRetry
	}
	d := r.report(err)
	if d == nil || r.skip {
		return err
	}
	if d.Pos < r.pos && r.firstBase <= from {
		// The requested batch was found by its offset. The damaged batch is before it and was not requested.
		err = r.extent().VerifyFrom(r.pos, r.end)
		if d = r.report(err); d == nil {
			return err
		}
	}
	if d.Pos > r.pos {
		r.end, r.endOffset = min(r.end, d.Pos), -1
		return nil
	}
	return err
}

// indexMayBeWrong reports whether a wrong index may have caused err.
func indexMayBeWrong(err error) bool {
	return errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrOffsetIndex)
}

// isLeftOut reports whether the first batch is too large for the read, and has a size that agrees with the index. A
// consumer of many partitions meets most batches like this before it gets them.
func (r *reading) isLeftOut() bool {
	if r.skip || r.end > r.pos || int64(r.first) <= r.maxBytes {
		return false
	}
	return r.pos+int64(r.first) <= r.index.NextPosition(r.base, r.pos, r.size)
}

// verifyUnlessKnown verifies the batches that begin in [r.seek, end), except those that were written or verified a
// moment ago and are still cached. `first` is the requested offset.
func (r *reading) verifyUnlessKnown(first ids.Offset, end int64) error {
	l, from := r.log, r.seek
	// The page cache is asked first. If another reader has loaded the pages, it has already marked them as unverified.
	resident := !r.evicted && (end <= r.checkedEnd || r.file.IsResident(from, end-from))
	now := l.env.Clock()
	l.mu.Lock()
	if resident {
		from = r.seg.FirstUnverified(from, now)
	}
	invalidations := r.seg.Invalidations()
	l.mu.Unlock()
	if from >= end {
		return nil
	}
	// The batch before a hint may be cold, and is only needed to tell which of two batches is damaged.
	isGood := r.hinted && from == r.seek && r.extent().VerifyAt(r.index, first, from, end) == nil
	if !isGood {
		if err := r.verify(from, end); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if end == r.end && r.seg.Invalidations() == invalidations && l.truncations == r.cuts {
		r.seg.MarkVerified(from, end, now)
	}
	return nil
}

// markUnverified is Segment.MarkUnverified for callers that do not hold mu.
func (l *Log) markUnverified(s *segment.Segment, pos int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.MarkUnverified(pos)
}

// verify verifies the batches that begin in [from, end), and compares them with their neighbours. Damage in a neighbour
// does not matter.
func (r *reading) verify(from, end int64) error {
	l := r.log
	err := r.extent().VerifyWithPrevious(r.index, from, end)
	if !indexMayBeWrong(err) {
		return err
	}
	l.mu.Lock()
	reindexed := r.seg.Reindexed()
	l.mu.Unlock()
	if errors.Is(err, segment.ErrOffsetIndex) && !reindexed {
		return err
	}
	alone := r.extent().VerifyFrom(from, end)
	if l.rebuildEpochs(err, alone) {
		return errRetry
	}
	return earlier(err, alone, from, end)
}

// earlier compares the errors of two checks and returns the error for the first damage in [pos, end).
// The first check has also compared the batch at pos with the batches before it. The second check ignores damage
// before pos.
func earlier(withNeighbours, alone error, pos, end int64) error {
	c, a := new(segment.CorruptError), new(segment.CorruptError)
	isInRange := errors.As(withNeighbours, &c) && pos <= c.Pos && c.Pos < end
	if !isInRange || errors.As(alone, &a) && a.Pos < c.Pos {
		return alone
	}
	return withNeighbours
}

func (r *reading) extent() segment.Extent {
	return segment.Extent{File: r.file, Base: r.base, Next: r.nextBase, Size: r.size, Epochs: r.epochs}
}

// verifyLocked is like verify, and also reports the damage. pos must be the start of a batch. Callers hold mu.
func (l *Log) verifyLocked(s *segment.Segment, pos, end int64) error {
	if pos >= end {
		return nil
	}
	f, err := s.Log()
	if err != nil {
		return err
	}
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if err != nil {
		return err
	}
	e := segment.Extent{File: f, Base: s.Base, Next: l.nextBase(s), Size: sizeOf(s), Epochs: *l.epochs}
	if err = e.VerifyWithPrevious(x, pos, end); indexMayBeWrong(err) {
		alone := e.VerifyFrom(pos, end)
		if l.rebuildEpochsLocked(err, alone) {
			return l.verifyLocked(s, pos, end)
		}
		err = earlier(err, alone, pos, end)
	}
	if d, damaged := errors.AsType[*segment.CorruptError](err); damaged {
		l.defects.addDamage(s, d)
	}
	return err
}

// nextBase returns the base offset of the segment after s, or the end offset.
func (l *Log) nextBase(s *segment.Segment) ids.Offset {
	if i := l.segs.floor(s.Base); i+1 < len(l.segs) {
		return l.segs[i+1].Base
	}
	return l.end
}

// reindex rebuilds the offset index of the segment, unless it was rebuilt before. It reports whether
// the index changed.
func (r *reading) reindex() bool {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return r.log.reindexLocked(r.seg)
}

// reindexLocked is like reindex, but for callers that hold mu.
func (l *Log) reindexLocked(s *segment.Segment) bool {
	changed, err := s.Reindex(l.config.Load().IndexIntervalBytes)
	if err != nil || !changed {
		return false
	}
	l.hints = nil
	l.warn("an offset index did not match the log and was rebuilt", &segment.CorruptError{Path: s.Path(), Reason: "its offset index is wrong"})
	return true
}

// report returns the CorruptError that err contains, or nil if err contains none. It also logs the
// damaged batch, once per position.
func (r *reading) report(err error) *segment.CorruptError {
	d := new(segment.CorruptError)
	if !errors.As(err, &d) {
		return nil
	}
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if r.log.truncations == r.cuts { // otherwise the batch may have been removed while it was read
		r.log.defects.addDamage(r.seg, d)
	}
	return d
}

// readFailed wraps the error of a read. Callers do not hold mu.
func (l *Log) readFailed(op string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.diskErr(op, err)
}

// diskErr wraps err. An I/O error stops the log, and damage becomes ErrCorrupt. Callers
// hold mu.
func (l *Log) diskErr(op string, err error) error {
	if indexMayBeWrong(err) && !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if short := l.space.asShortage(err); short != nil {
		err = short
	} else if brokenDisk(err) && l.failed == nil {
		return l.fail(op, err)
	}
	return l.errf(op, err)
}

// brokenDisk reports whether err is an I/O error, and not a closed file or a lack of
// memory.
func brokenDisk(err error) bool {
	var p *fs.PathError
	return errors.As(err, &p) && !errors.Is(err, fs.ErrClosed) && !errors.Is(err, syscall.ENOMEM)
}

// Verify checks the CRCs of a slice of this log, and reports damage.
func (l *Log) Verify(s Slice) error {
	return s.ReportError(segment.VerifyBatches(s.File, s.Off, s.Off+int64(s.Len)))
}

// searchFailed is readFailed for a search that began at an index entry. The batch is damaged unless that entry was wrong.
func (l *Log) searchFailed(op string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s, d := l.defects.segmentOf(err); s != nil && !l.closed && !l.reindexLocked(s) {
		l.defects.addDamage(s, d)
	}
	return l.diskErr(op, err)
}
