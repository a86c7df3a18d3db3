package partlog

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Slice is a region of a log file that holds whole batches. Release must be called
// exactly once, also if Len is 0. Until then the bytes can be read even if the segment
// is deleted.
type Slice struct {
	File        SliceFile // nil if Len is 0
	Off         int64
	Len         int
	FirstOffset ids.Offset // the requested offset; the first batch may begin before it
	End         ids.Offset // all records have smaller offsets
	release     func()
	shared      *sharedRead // nil unless many readers get this slice
	origin      origin      // zero if the batches are from elsewhere
}

// SliceFile is the file of a Slice.
type SliceFile interface {
	segment.Source
	Fd() uintptr // vfs.NoFd if the bytes cannot be sent with sendfile
}

// SliceOf returns a slice of the first n bytes of f, which has batches from elsewhere. `release` may be nil.
func SliceOf(f SliceFile, n int, first, end ids.Offset, release func()) Slice {
	return Slice{File: f, Len: n, FirstOffset: first, End: end, release: release}
}

// Release gives back the file.
func (s Slice) Release() {
	if s.release != nil {
		s.release()
	}
}

// ReleaseFunc returns Release as a function value, or nil if there is nothing to
// release.
func (s Slice) ReleaseFunc() func() { return s.release }

// ReadAt reads at a position within the slice. It reports a failure to the log, see ReportError.
func (s Slice) ReadAt(p []byte, off int64) (int, error) {
	n, err := s.File.ReadAt(p, s.Off+off)
	if n < len(p) {
		err = s.ReportError(err)
	}
	return n, err
}

// hint is the position of one batch: its base offset, its segment, and the place in the segment's file
// at which it begins.
type hint struct {
	off ids.Offset
	seg *segment.Segment
	pos int64
}

// hints holds positions of batches that are likely to be read next: the batches that were appended
// last, and the batches at which reads ended.
type hints struct {
	ring    [16]hint
	next    uint8
	repeats repeatedReads
	// leftOut is the last batch that was too large for a read. A consumer with a backlog in many partitions asks for that
	// batch in each fetch, until a response has room.
	leftOut batchSize
	// The records from recentFrom on were appended within the last two Ticks. They are rarely cold, so live readers
	// never wait for a load in the background.
	recentFrom, endAtTick ids.Offset
}

// batchSize is the size of the batch that contains an offset.
type batchSize struct {
	off   ids.Offset
	seg   *segment.Segment
	bytes int
}

// isTooLarge reports whether the first batch of a read is known to exceed its limit. The hints may be nil.
func (all *hints) isTooLarge(q *Query, s *segment.Segment) bool {
	if all == nil || q.MinOneBatch {
		return false
	}
	return all.leftOut.off == q.From && all.leftOut.seg == s && all.leftOut.bytes > q.MaxBytes
}

// ensureHints returns the hints, which an idle log lacks. Callers hold mu.
func (l *Log) ensureHints() *hints {
	if l.hints == nil {
		l.hints = &hints{recentFrom: l.end, endAtTick: l.end}
	}
	return l.hints
}

// tick is called by Log.Tick, with the end offset. The hints may be nil.
func (all *hints) tick(end ids.Offset) {
	if all != nil {
		all.recentFrom, all.endAtTick = all.endAtTick, end
	}
}

// remember adds a hint. Callers hold mu.
func (l *Log) remember(off ids.Offset, s *segment.Segment, pos int64) {
	h := l.ensureHints()
	h.ring[h.next%uint8(len(h.ring))] = hint{off, s, pos}
	h.next++
}

// find returns the position of the batch at an offset. The hints may be nil.
func (all *hints) find(off ids.Offset, s *segment.Segment) (int64, bool) {
	if all == nil {
		return 0, false
	}
	for i := range all.ring {
		if h := &all.ring[i]; h.off == off && h.seg == s {
			return h.pos, true
		}
	}
	return 0, false
}

// Read returns whole batches of one segment, beginning with the batch that contains the requested
// offset. All batches together have at most maxBytes, and they end before the offset limit. If
// minOneBatch is set, a first batch that is larger than maxBytes is returned alone. The slice is empty
// if there is nothing to read.
//
// The error is ErrOffsetOutOfRange if the requested offset is not between the start and the end of the
// log, ErrRemote if it is before the local start, and ErrCorrupt if the requested batch is damaged. All returned
// batches were verified, or written a moment ago (segment.VerifiedForMs).
func (l *Log) Read(from ids.Offset, maxBytes int, limit ids.Offset, minOneBatch bool) (Slice, error) {
	return Query{Log: l, From: from, Limit: limit, MaxBytes: maxBytes, MinOneBatch: minOneBatch}.Read()
}

func (q *Query) run() (Slice, error) {
	for {
		from := q.From
		r, err := q.locateCached()
		if err != nil || r.file == nil {
			return Slice{FirstOffset: from}, err
		}
		if r.recent {
			err = r.searchRecent(q)
		} else {
			err = r.searchOld(q)
		}
		switch {
		case errors.Is(err, vfs.ErrNotCached):
			r.file.Release()
			return Slice{FirstOffset: from}, vfs.ErrNotCached
		case errors.Is(err, errRetry), indexMayBeWrong(err) && q.Log.TruncationCount() != r.cuts:
			r.file.Release()
			continue
		case err != nil:
			r.file.Release()
			return Slice{FirstOffset: from}, q.Log.readFailed("read", err)
		case r.skip:
			// Compaction removed the segment's last records, so the requested offset is in the next segment.
			r.file.Release()
			q.From = r.nextBase
			continue
		case r.end == r.pos:
			r.file.Release()
			r.rememberLeftOut(from)
			return Slice{FirstOffset: from}, nil
		}
		return r.finish(from), nil
	}
}

// search finds the slice, and verifies it if necessary.
func (r *reading) search(q *Query) error {
	return r.verifyRead(q.From, r.find(q.From, q.MinOneBatch))
}

func (r *reading) rememberLeftOut(from ids.Offset) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations == r.cuts {
		l.ensureHints().leftOut = batchSize{from, r.seg, r.first}
	}
}

// finish returns the slice that was found, and updates the hints for the next readers.
func (r *reading) finish(from ids.Offset) Slice {
	s := Slice{File: r.file.File, Off: r.pos, Len: int(r.end - r.pos), FirstOffset: from, End: r.upTo(), release: r.file.Release}
	s.origin = origin{r.log, r.seg, r.cuts}
	if r.endOffset < 0 {
		return s
	}
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations != r.cuts { // the positions may be wrong now
		return s
	}
	// A hint is stored once, or many readers at one offset would push all other hints out.
	if _, known := l.hints.find(r.endOffset, r.seg); !known {
		l.remember(r.endOffset, r.seg, r.end)
	}
	s.shared = l.hints.repeats.add(&s)
	return s
}

// reading holds the state of one call of Read. The method locate creates it under the lock. The later
// steps need no lock.
type reading struct {
	log      *Log
	seg      *segment.Segment
	file     *segment.File
	index    segment.OffsetIndex
	epochs   epochs.History
	base     ids.Offset
	size     int64
	maxBytes int64
	seek     int64 // where the search for the first batch began
	hinted   bool  // seek is the position of a hint for the requested offset
	// The bytes from seek to checkedEnd were looked up in the page cache, before any of them was read.
	checkedEnd int64
	evicted    bool  // that lookup has not found them all
	pos        int64 // position of the first batch; if `exact` is false, a position before this batch
	exact      bool
	recent     bool       // see hints.recentFrom
	firstBase  ids.Offset // base offset of the first batch if it was searched for
	first      int        // size of the first batch, 0 if unknown
	end        int64      // end of the slice
	stop       int64      // unless it is 0, this position limits the slice instead of MaxBytes
	limit      ids.Offset
	limited    bool       // findLimit must still move the end of the slice
	nextBase   ids.Offset // base offset of the following segment
	skip       bool
	damage     error // the damaged batch before which the slice ends
	// endOffset is the offset of the batch after the slice, or -1 if unknown.
	endOffset ids.Offset
	cuts      int64 // number of truncations when the segment was located
}

// locate finds the segment and a position in it without reading the log. If there is nothing to read,
// the result has no file. If toLoad is not nil and the segment lacks files, locate only stores them there, and returns errLoadFiles.
func (q *Query) locate(toLoad *segment.Files) (reading, error) {
	l, from, limit := q.Log, q.From, q.Limit
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return reading{}, l.errf("read", ErrClosed)
	}
	if l.failed != nil && !errors.Is(l.failed, segment.ErrCorrupt) {
		return reading{}, l.failed // after an I/O error the file may lack acknowledged records
	}
	if from >= l.logStart && from < l.start {
		return reading{}, ErrRemote
	}
	if from < l.start || from > l.end {
		return reading{}, l.errf("read", fmt.Errorf("%w: %d not in [%d, %d]", ErrOffsetOutOfRange, from, l.logStart, l.end))
	}
	limit = min(limit, l.end)
	i := l.segs.floor(from)
	if from >= limit || i < 0 {
		return reading{}, nil
	}
	s := l.segs[i]
	if m := l.defects.holeIn(s); m != nil && from >= m.From {
		return reading{}, l.errf("read", errHole(m))
	}
	if l.hints.isTooLarge(q, s) {
		return reading{}, nil
	}
	if files := s.FilesToLoad(segment.IndexSuffix); toLoad != nil && !files.None() {
		*toLoad = files
		return reading{}, errLoadFiles
	}
	r := reading{log: l, seg: s, base: s.Base, epochs: *l.epochs, limit: limit, nextBase: l.end, endOffset: -1, cuts: l.truncations}
	if i+1 < len(l.segs) {
		r.nextBase = l.segs[i+1].Base
	}
	s.UsedSinceTick = true
	l.markUsed()
	f, err := s.Log()
	if err == nil {
		r.size, err = s.Size()
	}
	if err == nil {
		r.pos, r.exact = l.hints.find(from, s)
		r.index, err = s.Index(l.config.Load().IndexIntervalBytes)
	}
	if err != nil {
		return r, l.diskErr("read", err)
	}
	r.hinted = r.exact
	seekOffset := from
	if !r.exact {
		e, _ := r.index.ByOffset(s.Base, from)
		r.pos, r.exact, seekOffset = e.Position, from == s.Base, e.Offset
	}
	r.recent = l.hints != nil && seekOffset >= l.hints.recentFrom
	r.seek, r.end, r.firstBase = r.pos, r.size, from
	r.maxBytes = r.neededBytes(q)
	r.locateLimit()
	r.file = f.Acquire()
	return r, nil
}

// locateLimit moves the end of the slice to the offset limit, or leaves that to findLimit. Callers hold mu.
func (r *reading) locateLimit() {
	if r.limit >= r.nextBase {
		r.endOffset = r.nextBase
	} else if pos, ok := r.log.hints.find(r.limit, r.seg); ok {
		r.end, r.endOffset = pos, r.limit
	} else {
		r.limited = true
	}
}

// neededUnit is the step in which neededBytes grows. Reads of a few records each then share one verification.
const neededUnit = 256 << 10

// neededBytes returns MaxBytes, or less if that is far more than the records before Query.Enough take.
func (r *reading) neededBytes(q *Query) int64 {
	if q.Enough <= q.From {
		return int64(q.MaxBytes)
	}
	e, _ := r.index.ByOffset(r.base, q.Enough-1)
	last := r.index.NextPosition(r.base, e.Position, r.size) // the last needed batch begins here at the latest
	end := max(r.index.NextPosition(r.base, last, r.size), r.seek)
	return min(int64(q.MaxBytes), (end/neededUnit+1)*neededUnit-r.seek)
}

// upTo returns an offset that is larger than the offsets of all records in the slice.
func (r *reading) upTo() ids.Offset {
	if r.endOffset >= 0 {
		return r.endOffset
	}
	return min(r.limit, r.nextBase)
}

// find reads batch headers to find where the slice begins and ends.
func (r *reading) find(from ids.Offset, minOne bool) error {
	if err := r.resolve(from); err != nil || r.skip {
		return err
	}
	maxBytes := r.maxBytes
	if r.stop > 0 {
		maxBytes = max(r.stop-r.pos, 0)
	}
	err := r.cut(maxBytes, minOne)
	if err == nil {
		return nil
	}
	if d := new(segment.CorruptError); errors.As(err, &d) && d.Pos > r.pos {
		r.end, r.endOffset, r.damage = d.Pos, -1, err // the batches before the damage can be returned
		return nil
	}
	return err
}

// resolve finds the first batch that ends at or after the requested offset.
func (r *reading) resolve(from ids.Offset) error {
	if r.exact {
		r.skip = r.pos >= r.size && r.nextBase > from
		return nil
	}
	h, pos, ok, err := segment.Seek(r.file, r.pos, r.size, from)
	if err != nil {
		return err
	}
	if ok && h.Base > from && pos == r.seek && pos > 0 {
		return segment.ErrOffsetIndex // the index entry must point to a batch before the requested offset
	}
	r.pos, r.first, r.exact, r.firstBase = pos, h.Size, true, h.Base
	r.skip = !ok
	return nil
}

// cut moves the end of the slice to a batch boundary. The slice then ends before the offset limit and
// has at most maxBytes. If minOne is set, a larger first batch is returned alone.
func (r *reading) cut(maxBytes int64, minOne bool) error {
	if r.limited {
		if err := r.findLimit(); err != nil {
			return err
		}
	}
	if r.end-r.pos <= maxBytes {
		return nil
	}
	e, _ := r.index.ByPosition(r.base, r.pos+maxBytes)
	sc := segment.NewScanner(r.file, max(e.Position, r.pos), r.end)
	defer sc.Close()
	stop := r.pos + maxBytes
	for {
		h, at, err := sc.Next()
		if err != nil {
			return err // the log has more than maxBytes here, so io.EOF also means damage
		}
		if at == r.pos {
			r.first = h.Size
		}
		if at+int64(h.Size) <= stop {
			continue
		}
		r.end, r.endOffset = at, h.Base
		if at == r.pos && minOne {
			r.end, r.endOffset = at+int64(h.Size), h.Next()
		}
		return nil
	}
}

// findLimit moves the end of the slice to the batch that contains the offset limit.
func (r *reading) findLimit() error {
	e, _ := r.index.ByOffset(r.base, r.limit)
	_, pos, _, err := segment.Seek(r.file, max(e.Position, r.pos), r.size, r.limit)
	r.end = max(pos, r.pos)
	return err
}
