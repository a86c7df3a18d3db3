package segment

import (
	"errors"
	"io"
	"math"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The indexes have up to 5 MiB per GiB of records, and a lag monitor searches another segment each time. So a Search bisects
// the file of an index that is not in memory. Nothing has validated that file, and compaction may have replaced it. A Search
// therefore relies only on entries that match their batches.

// ErrTimeIndex is returned when a time entry does not describe the batch at its offset.
var ErrTimeIndex = errors.New("the time index does not match the log")

// ErrNeedsIndexes means that a Search has not succeeded with the index files. The owner must call LoadIndexes and repeat it.
var ErrNeedsIndexes = errors.New("the search needs the indexes in memory")

const (
	// indexWindow is the number of bytes of an index file at which a bisection ends with one read.
	indexWindow = 4096
	// smallSegment is the size up to which the indexes cost about as much as two windows, with the default interval.
	smallSegment = 4 << 20
)

// Search finds one batch in a segment. Its methods need no lock.
type Search struct {
	extent         Extent
	offsets, times indexSource
}

// indexSource is an index in memory, or the name of its file.
type indexSource struct {
	fs      vfs.FS
	name    string // empty if the index is in memory
	entries []byte
}

// Match is the batch that a Search has found.
type Match struct {
	Header
	Pos int64
	// previous is the position of the batch before this one, or Pos if the search has not read that batch.
	previous int64
}

// HasSmallIndexes reports whether it is cheaper to keep the indexes in memory than to open their files for each Search.
func (s *Segment) HasSmallIndexes() bool { return s.size != unknown && s.size <= smallSegment }

// LoadIndexes reads the offset index and the time index, and rebuilds them if they are invalid.
func (s *Segment) LoadIndexes(interval int32) error {
	if _, err := s.Index(interval); err != nil {
		return err
	}
	_, err := s.Times(interval)
	return err
}

// BeginSearch opens the log file. `next` is the base offset of the following segment. The caller must call Close.
func (s *Segment) BeginSearch(next ids.Offset, history epochs.History) (*Search, error) {
	size, err := s.Size()
	if err != nil {
		return nil, err
	}
	f, err := s.Log()
	if err != nil {
		return nil, err
	}
	s.MarkUnverified(0) // the search does not ask which of its reads need the disk
	return &Search{
		extent:  Extent{File: f.Acquire(), Base: s.Base, Next: next, Size: size, Epochs: history},
		offsets: s.sourceOf(&s.loaded.index, IndexSuffix),
		times:   s.sourceOf(&s.loaded.times, TimeSuffix),
	}, nil
}

func (s *Segment) sourceOf(index *entries, suffix string) indexSource {
	if index.loaded {
		return indexSource{entries: index.buf}
	}
	return indexSource{fs: s.dir.FS, name: s.name(suffix)}
}

// File returns the log file, which is valid until Close.
func (q *Search) File() *File { return q.extent.File }

// Close releases the log file.
func (q *Search) Close() { q.extent.File.Release() }

// ByTime returns the first batch from an offset on that has records, and whose largest timestamp is at least ts.
func (q *Search) ByTime(ts int64, from ids.Offset) (m Match, ok bool, err error) {
	older, some, err := q.entryBefore(ts)
	if err != nil {
		return m, false, err
	}
	if !some {
		return q.Scan(ts, from)
	}
	// All records up to the entry's offset are older than ts.
	m, ok, err = q.first(older.Offset, older.Offset, anyBatch)
	isDamaged := errors.Is(err, ErrCorrupt)
	switch {
	case err != nil && !isDamaged:
		return m, false, err
	case !isDamaged && (!ok || !older.describes(&m.Header)):
		return m, false, q.explain(ErrTimeIndex)
	case isDamaged || from > m.Last:
		return q.Scan(ts, max(from, older.Offset))
	}
	return q.scan(m.Pos, m.Pos+int64(m.Size), from, reaches(ts))
}

// Scan is like ByTime, but does not use the time index.
func (q *Search) Scan(ts int64, from ids.Offset) (m Match, ok bool, err error) {
	return q.first(from-1, from, reaches(ts))
}

// ByOffset returns the first batch whose last offset is not before the given one.
func (q *Search) ByOffset(off ids.Offset) (m Match, ok bool, err error) {
	return q.first(off-1, off, anyBatch)
}

func anyBatch(*Header) bool { return true }

func reaches(ts int64) func(*Header) bool {
	return func(h *Header) bool { return h.MaxTimestamp >= ts && h.Count != 0 }
}

// Verify checks a batch, and compares it with its neighbours. An error may be that of a
// neighbour, or of the leader-epoch history.
func (q *Search) Verify(m *Match) error {
	return q.extent.VerifyFrom(m.previous, m.Pos+int64(m.Size))
}

// entryBefore returns the last time entry whose timestamp is smaller than ts.
func (q *Search) entryBefore(ts int64) (e TimestampOffset, some bool, err error) {
	base := q.extent.Base
	isLater := func(entry []byte) bool { return TimeIndex(entry).At(base, 0).Timestamp >= ts }
	window, err := q.times.window(timeEntry, isLater)
	if err != nil {
		return e, false, err
	}
	if q.times.isFile() && (len(window) == 0 || TimeIndex(window).valid(base, math.MaxInt64) != len(window)) {
		return e, false, ErrNeedsIndexes
	}
	e, some = TimeIndex(window).ByTime(base, ts-1)
	return e, some, nil
}

// first returns the first selected batch whose last offset is not before `from`. The scan begins at or before the offset
// `begin`. If that is before `from`, Verify can compare the batch with the previous one.
func (q *Search) first(begin, from ids.Offset, selects func(*Header) bool) (m Match, ok bool, err error) {
	base := q.extent.Base
	isLater := func(entry []byte) bool { return OffsetIndex(entry).At(base, 0).Offset > begin }
	window, err := q.offsets.window(offsetEntry, isLater)
	if err != nil {
		return m, false, err
	}
	if q.offsets.isFile() && OffsetIndex(window).valid(base, q.extent.Size, math.MaxInt64) != len(window) {
		return m, false, ErrNeedsIndexes
	}
	e, _ := OffsetIndex(window).ByOffset(base, begin)
	return q.scan(e.Position, e.Position, from, selects)
}

// scan is like first, but begins at the position of a batch. `previous` is like Match.previous for that batch.
func (q *Search) scan(previous, pos int64, from ids.Offset, selects func(*Header) bool) (m Match, ok bool, err error) {
	sc := NewScanner(q.extent.File, pos, q.extent.Size)
	defer sc.Close()
	for m.Pos = previous; ; {
		m.previous = m.Pos
		m.Header, m.Pos, err = sc.Next()
		if err != nil {
			return m, false, q.explain(nilIf(err, io.EOF))
		}
		if m.Last >= from && selects(&m.Header) {
			return m, true, nil
		}
	}
}

// explain returns ErrNeedsIndexes instead of an error that an index file may have caused.
func (q *Search) explain(err error) error {
	readsFiles := q.offsets.isFile() || q.times.isFile()
	if readsFiles && (errors.Is(err, ErrCorrupt) || err == ErrTimeIndex) {
		return ErrNeedsIndexes
	}
	return err
}

func (x *indexSource) isFile() bool { return x.name != "" }

// window returns a part of the index that contains the entry before the later ones, if there is one. It leaves the errors
// of the file to LoadIndexes.
func (x *indexSource) window(entryBytes int64, isLater func(entry []byte) bool) ([]byte, error) {
	if !x.isFile() {
		return x.entries, nil
	}
	f, err := x.fs.OpenFile(x.name, os.O_RDONLY)
	if err != nil {
		return nil, ErrNeedsIndexes
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size%entryBytes != 0 {
		return nil, ErrNeedsIndexes
	}
	buf := make([]byte, min(size, indexWindow))
	low, high := int64(0), size/entryBytes
	for (high-low)*entryBytes > indexWindow {
		middle := (low + high) / 2
		if _, err := f.ReadAt(buf[:entryBytes], middle*entryBytes); err != nil {
			return nil, ErrNeedsIndexes
		}
		if isLater(buf) {
			high = middle
		} else {
			low = middle
		}
	}
	buf = buf[:(high-low)*entryBytes]
	if n, _ := f.ReadAt(buf, low*entryBytes); n < len(buf) {
		return nil, ErrNeedsIndexes
	}
	return buf, nil
}
