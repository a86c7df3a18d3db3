package segment

import (
	"errors"
	"io"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// indexBatch adds the index entries for the batch at pos.
func (s *Segment) indexBatch(hd *Header, pos int64, interval int32) {
	h := s.loaded
	if hd.MaxTimestamp > s.max.Timestamp {
		s.max = TimestampOffset{hd.MaxTimestamp, hd.Last}
	}
	if pos == 0 || s.first == onlyPlaceholders {
		s.first = hd.firstTimestamp()
	}
	if pos-h.last > int64(interval) {
		h.index.buf = appendOffsetEntry(h.index.buf, s.Base, OffsetPosition{hd.Last, pos})
		h.last = pos
		s.addTimeEntry()
	}
}

func (s *Segment) addTimeEntry() {
	t := &s.loaded.times
	last, _ := TimeIndex(t.buf).Last(s.Base)
	if s.max.Timestamp > last.Timestamp {
		t.buf = appendTimeEntry(t.buf, s.Base, s.max)
		t.synced = false
	}
}

// seal adds the time entry that closes a segment.
func (s *Segment) seal() { s.addTimeEntry() }

// Append writes whole batches at the end of the log file. A batch belongs to the log only after a call
// of AddBatch. If the write fails, Append cuts the file back and returns an AppendError. If the file
// cannot be cut either, Append returns both errors.
func (s *Segment) Append(buf []byte) error {
	f, err := s.Log()
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(buf, s.size); err != nil {
		if vfs.NotOpened(err) {
			return &AppendError{err}
		}
		if terr := deletion.Truncate(f, s.size, deletion.Unfinished); terr != nil {
			return errors.Join(err, terr)
		}
		return &AppendError{err}
	}
	return nil
}

// AppendError is the error of an append that left the log unchanged.
type AppendError struct{ Err error }

func (e *AppendError) Error() string { return "append undone: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *AppendError) Unwrap() error { return e.Err }

// AddBatch adds an appended batch to the segment and its indexes.
func (s *Segment) AddBatch(h *Header, interval int32) {
	s.indexBatch(h, s.size, interval)
	s.size += int64(h.Size)
	s.arrival = 0
}

// IndexFull reports whether a batch must go to a new segment, because an index is full or the batch's
// last offset is too far from the segment's base.
func (s *Segment) IndexFull(last ids.Offset, maxIndexBytes int32) bool {
	h := s.loaded
	return last-s.Base > 1<<31-1 ||
		len(h.index.buf)/offsetEntry >= int(maxIndexBytes)/offsetEntry ||
		len(h.times.buf)/timeEntry >= int(maxIndexBytes)/timeEntry-1
}

// Activate opens the log file and loads the indexes and timestamps, which appends need.
func (s *Segment) Activate(interval int32) error {
	if _, err := s.Log(); err != nil {
		return err
	}
	if err := s.LoadIndexes(interval); err != nil {
		return err
	}
	if _, err := s.MaxTimestamp(interval); err != nil {
		return err
	}
	if _, err := s.FirstTimestamp(); err != nil || !s.IndexFilesStale {
		return err
	}
	return s.indexTail(interval)
}

// indexTail adds the index entries that the files lack. It starts at the last entry that exists.
func (s *Segment) indexTail(interval int32) error {
	sc := NewScanner(s.loaded.log, s.loaded.last, s.size)
	defer sc.Close()
	for {
		h, pos, err := sc.Next()
		if err == io.EOF || errors.Is(err, ErrCorrupt) {
			return nil
		}
		if err != nil {
			return err
		}
		s.indexBatch(&h, pos, interval)
	}
}
