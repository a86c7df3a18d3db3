package segment

import (
	"errors"
	"io"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A time index that lacks its last entries still looks valid, and earlier releases have left such files after power cuts. So the
// last entry says only that no earlier batch is newer. It counts as the segment's largest timestamp once a TailScan has read the
// headers of the later batches, or if the owner has stored the result of DistantMax.

// shortRead is a number of bytes that takes so little time to read that readers and appends may wait for it.
const shortRead = 1 << 20

// MaxTimestamp returns the largest timestamp and the last offset of the batch with this timestamp.
// Without timestamps it returns -1. The first call may need a TailScan, which the owner can run beforehand without its lock.
func (s *Segment) MaxTimestamp(interval int32) (TimestampOffset, error) {
	scan, err := s.BeginTailScan(interval)
	if scan != nil {
		scan.Run()
		err = s.EndTailScan(scan)
	}
	return s.max, err
}

// KnowsMaxTimestamp reports whether MaxTimestamp reads no file.
func (s *Segment) KnowsMaxTimestamp() bool { return s.max.Timestamp != unknown }

// KnownMaxTimestamp is MaxTimestamp for a segment that KnowsMaxTimestamp.
func (s *Segment) KnownMaxTimestamp() TimestampOffset { return s.max }

// TailScan reads the batch headers from the last entry of the time index to the end of the segment, and indexes them.
// If the timestamps rise, these are only a few batches.
type TailScan struct {
	file     *File
	interval int32
	last     TimestampOffset // the last entry of the time index
	from     int64           // the position of the offset entry at or before that entry
	indexed  Segment         // holds the indexes up to the last batch that was read
	reached  bool            // the batch of `last` was read
	err      error
}

// BeginTailScan returns nil if the largest timestamp is known without a scan. Otherwise the caller must call Run and EndTailScan.
func (s *Segment) BeginTailScan(interval int32) (*TailScan, error) {
	if s.max.Timestamp == unknown && !s.Loaded() {
		s.readMaxFromEnds()
	}
	if s.max.Timestamp != unknown {
		return nil, nil
	}
	times, err := s.Times(interval)
	if err != nil || s.max.Timestamp != unknown {
		return nil, err
	}
	last, some := times.Last(s.Base)
	if !some { // the segment is empty
		s.max = last
		return nil, nil
	}
	matches, err := s.TimeEntryMatches(last, interval)
	switch {
	case err != nil || s.max.Timestamp != unknown: // the offset index may just have been rebuilt
		return nil, err
	case !matches:
		return nil, s.rebuild(interval)
	case s.isDistantMax(last.Offset):
		s.max = last
		return nil, nil
	}
	return s.newTailScan(last, interval)
}

func (s *Segment) newTailScan(last TimestampOffset, interval int32) (*TailScan, error) {
	f, err := s.Log()
	if err != nil {
		return nil, err
	}
	from, _ := OffsetIndex(s.loaded.index.buf).ByOffset(s.Base, last.Offset)
	h := &loaded{index: s.loaded.index, times: s.loaded.times, last: from.Position}
	h.index.truncate(OffsetIndex(h.index.buf).firstAtOrAfter(s.Base, from.Position+1) * offsetEntry)
	h.times.truncate(len(h.times.buf)) // so that new entries go to another array
	indexed := Segment{Base: s.Base, facts: facts{size: s.size, max: last}, loaded: h}
	return &TailScan{file: f.Acquire(), interval: interval, last: last, from: from.Position, indexed: indexed}, nil
}

// IsLong reports whether the scan covers so many bytes that readers and appends should not wait for it.
func (t *TailScan) IsLong() bool { return t.indexed.size-t.from > shortRead }

// Run reads the headers. It does not use the segment, so it needs no lock.
func (t *TailScan) Run() {
	defer t.file.Release()
	sc := NewScanner(t.file, t.from, t.indexed.size)
	defer sc.Close()
	sc.shallow = true // indexes have only last offsets
	for {
		h, pos, err := sc.Next()
		if err != nil {
			t.err = nilIf(err, io.EOF)
			return
		}
		t.reached = t.reached || h.Last >= t.last.Offset
		t.indexed.indexBatch(&h, pos, t.interval)
	}
}

// EndTailScan sets the largest timestamp, and completes the indexes if the time index was short. The next save writes them.
// It does nothing if the segment was changed or examined during the scan.
func (s *Segment) EndTailScan(t *TailScan) error {
	if s.max.Timestamp != unknown || s.size != t.indexed.size {
		return nil
	}
	damaged := errors.Is(t.err, ErrCorrupt)
	if t.err != nil && !damaged {
		return t.err
	}
	if damaged && !t.reached {
		return s.reindexForMax(t.last, t.interval)
	}
	s.max, s.IndexesPartial = t.indexed.max, s.IndexesPartial || damaged
	if !damaged && t.IsLong() {
		s.SetDistantMax(s.max.Offset)
	}
	if s.max == t.last {
		return nil
	}
	t.indexed.seal()
	h, complete := s.ensureLoaded(), t.indexed.loaded
	h.times = complete.times
	if !damaged { // otherwise only the old offset index leads to the batches after the damage
		h.index, h.last = complete.index, complete.last
	}
	return nil
}

// reindexForMax is for a scan that has not reached the batch of the last time entry. Either the offset entry at which the scan
// began is wrong, or the log is damaged. In the second case the time entry is all that is known of the hidden batches.
func (s *Segment) reindexForMax(last TimestampOffset, interval int32) error {
	if err := s.LoadIndexes(interval); err != nil { // Reindex may keep the old indexes
		return err
	}
	if _, err := s.Reindex(interval); err != nil {
		return err
	}
	if s.max.Timestamp == unknown || s.IndexesPartial && s.max.Timestamp < last.Timestamp {
		s.max = last
	}
	return nil
}

// DistantMax returns the offset of the batch with the largest timestamp, if that is known and the next process would need a
// long TailScan to confirm it. The owner stores the result together with the segment's size.
func (s *Segment) DistantMax() (ids.Offset, bool) {
	switch h := s.loaded; {
	case s.IndexesPartial:
		return 0, false
	case s.max.Timestamp == unknown:
	case h != nil && h.index.loaded:
		s.distantMax = 0
		e, _ := OffsetIndex(h.index.buf).ByOffset(s.Base, s.max.Offset)
		if s.max.Timestamp >= 0 && s.size-e.Position > shortRead {
			s.SetDistantMax(s.max.Offset)
		}
	case !s.isDistantMax(s.max.Offset):
		s.distantMax = 0
	}
	return s.Base + ids.Offset(s.distantMax) - 1, s.distantMax > 0
}

// SetDistantMax passes on what DistantMax has returned in an earlier process. The segment must still have the same size.
// If its time index ends with an entry for this offset, the index is complete.
func (s *Segment) SetDistantMax(off ids.Offset) { s.distantMax = uint32(off-s.Base) + 1 }

func (s *Segment) isDistantMax(off ids.Offset) bool { return off-s.Base+1 == ids.Offset(s.distantMax) }

// SealedTimes returns the time index of a sealed segment, whose last entry has the largest timestamp.
func (s *Segment) SealedTimes(interval int32) (TimeIndex, error) {
	if _, err := s.MaxTimestamp(interval); err != nil {
		return nil, err
	}
	if _, err := s.Times(interval); err != nil {
		return nil, err
	}
	s.seal()
	return TimeIndex(s.loaded.times.buf), nil
}
