package partlog

import (
	"io"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// OffsetForTimestamp returns the first record, by offset, whose timestamp is at least ts, in ms. `ok`
// is false if there is no such record.
func (l *Log) OffsetForTimestamp(ts int64) (found TimestampOffset, ok bool, err error) {
	q := beginTimeSearch(l)
	defer q.end()
	for from := ids.Offset(0); ; {
		b, err := q.batchAtTime(ts, from)
		if b != nil {
			found, ok, err = b.search(l.env.Slots, ts)
		}
		if err != nil {
			return found, false, l.searchFailed("search by time", err)
		}
		if ok || b == nil {
			return found, ok, nil
		}
		from = b.header.Next()
	}
}

// batchAtTime returns the first batch from an offset on whose largest timestamp is at least ts, or nil.
func (q timeSearch) batchAtTime(ts int64, from ids.Offset) (found *searchedBatch, err error) {
	l := q.log
	var passed *defects.Defect // directly before s
	err = l.eachSegment(func(s *segment.Segment, m segment.TimestampOffset, end ids.Offset) (done bool, err error) {
		if passed != nil && l.beginsAtOrAfter(s, ts) {
			return false, errHole(passed)
		}
		if m.Timestamp >= ts && end > from {
			found, err = q.searchByTime(s, ts, max(from, l.start))
		}
		if err == nil {
			passed = l.defects.holeIn(s)
		}
		return found != nil, err
	})
	return found, err
}

// beginsAtOrAfter reports whether the first batch of a segment is known to reach a timestamp. Callers hold mu.
func (l *Log) beginsAtOrAfter(s *segment.Segment, ts int64) bool {
	defer l.unloadAgain(s, s.Loaded())
	first, err := s.FirstTimestamp()
	return err == nil && first >= ts
}

// searchByTime is batchAtTime for one segment. Callers hold mu, see searchSegment.
func (q timeSearch) searchByTime(s *segment.Segment, ts int64, from ids.Offset) (*searchedBatch, error) {
	l := q.log
	b, err := q.searchSegment(s, func(x *segment.Search) (segment.Match, bool, error) { return x.ByTime(ts, from) })
	if err != segment.ErrTimeIndex {
		return b, err
	}
	wrong := &segment.CorruptError{Path: s.Path(), Reason: "its time index is wrong"}
	l.warn("a time index did not match the log and was rebuilt", wrong)
	if err := s.RebuildIndexes(l.config.Load().IndexIntervalBytes); err != nil {
		return nil, err
	}
	return q.searchSegment(s, func(x *segment.Search) (segment.Match, bool, error) { return x.Scan(ts, from) })
}

// MaxTimestampOffset returns the record with the largest timestamp. Records before the log's start are
// ignored. If several records have this timestamp, it returns the first.
func (l *Log) MaxTimestampOffset() (found TimestampOffset, ok bool, err error) {
	last := segment.TimestampOffset{Timestamp: -1}
	// The newest record is rarely a deleted one, and to exclude those takes a scan of the first segment.
	for excludesDeleted := false; ; excludesDeleted = true {
		top, err := l.maxTimestamp(excludesDeleted)
		if err == nil && top.Timestamp >= 0 {
			found, ok, err = l.recordAtTime(top)
		}
		if err != nil {
			return found, false, l.searchFailed("largest timestamp", err)
		}
		if ok || top.Timestamp < 0 || top == last {
			return found, ok, nil
		}
		if excludesDeleted {
			last = top // the log has changed since maxTimestamp was called, so search again
		}
	}
}

// maxTimestamp returns the largest timestamp and the last offset of the batch with this timestamp.
func (l *Log) maxTimestamp(excludesDeleted bool) (top segment.TimestampOffset, err error) {
	top.Timestamp = -1
	var partly *firstSegmentReader
	err = l.eachSegment(func(s *segment.Segment, m segment.TimestampOffset, _ ids.Offset) (_ bool, err error) {
		if m.Timestamp <= top.Timestamp {
			return false, nil
		}
		if excludesDeleted && s.Base < l.start && partly == nil {
			partly, err = l.readFromStart(s)
			return false, err
		}
		top = m
		return false, nil
	})
	if partly == nil {
		return top, err
	}
	defer partly.file.Release()
	if err != nil {
		return top, err
	}
	// The segment's largest timestamp may be the timestamp of a deleted record.
	m, err := partly.maxTimestamp(l.env.Slots, top.Timestamp)
	if m.Timestamp >= top.Timestamp {
		top = m
	}
	return top, err
}

// recordAtTime searches the batch at the offset top.Offset. It returns the first record whose
// timestamp is at least top.Timestamp.
func (l *Log) recordAtTime(top segment.TimestampOffset) (found TimestampOffset, ok bool, err error) {
	q := beginTimeSearch(l)
	defer q.end()
	b, err := q.batchAtOffset(top.Offset)
	if b == nil {
		return found, false, err
	}
	return b.search(l.env.Slots, top.Timestamp)
}

// batchAtOffset returns the batch at an offset, or nil.
func (q timeSearch) batchAtOffset(off ids.Offset) (*searchedBatch, error) {
	l := q.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		i := l.segs.floor(off)
		if l.closed || i < 0 {
			return nil, nil
		}
		b, err := q.searchSegment(l.segs[i], func(x *segment.Search) (segment.Match, bool, error) { return x.ByOffset(off) })
		if err != ErrChanged {
			return b, err
		}
	}
}

// firstSegmentReader holds the file and the positions that are needed to read the segment with the log's
// start offset. Reading needs no lock.
type firstSegmentReader struct {
	file      *segment.File
	pos, size int64
	start     ids.Offset
}

// readFromStart returns a firstSegmentReader for the segment. It returns nil if the segment has no
// record at or after the log's start. Callers hold mu, and must release the file.
func (l *Log) readFromStart(s *segment.Segment) (*firstSegmentReader, error) {
	defer l.unloadAgain(s, s.Loaded())
	_, pos, ok, err := s.Position(l.start, l.config.Load().IndexIntervalBytes)
	if err != nil || !ok {
		return nil, err
	}
	f, err := s.Log()
	if err != nil {
		return nil, err
	}
	return &firstSegmentReader{file: f.Acquire(), pos: pos, size: sizeOf(s), start: l.start}, nil
}

// maxTimestamp returns the largest timestamp of the records at or after the start. To save time,
// deleted records are excluded only if their timestamps are not smaller than `atLeast`. So a result
// below `atLeast` may be the timestamp of a deleted record.
func (r *firstSegmentReader) maxTimestamp(slots *batch.Slots, atLeast int64) (top segment.TimestampOffset, err error) {
	top.Timestamp = -1
	sc := segment.NewScanner(r.file, r.pos, r.size)
	defer sc.Close()
	for {
		h, at, err := sc.Next()
		if err == io.EOF {
			return top, nil
		}
		if err != nil {
			return top, err
		}
		largest := h.MaxTimestamp
		if h.Base < r.start && largest >= atLeast {
			largest = -1 // the log starts inside this batch
			b, err := readSearchedBatch(r.file, &h, at, r.start)
			if err != nil {
				return top, err
			}
			err = b.each(slots, func(rec *batch.Record) bool {
				largest = max(largest, rec.Timestamp)
				return true
			})
			if err != nil {
				return top, err
			}
		}
		if largest > top.Timestamp {
			top = segment.TimestampOffset{Timestamp: largest, Offset: h.Last}
		}
	}
}
