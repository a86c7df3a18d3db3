package segment

import (
	"errors"
	"io"
	"math"
)

// VerifyNewest sets IndexesPartial if the batch with the largest timestamp, or one soon after it, is damaged. The time index may have
// been built from the damaged log, also by an earlier process. It makes one short read, once. MaxTimestamp must have been called.
func (s *Segment) VerifyNewest(interval int32) error {
	if s.newestVerified || s.IndexesPartial {
		return nil
	}
	_, pos, ok, err := s.Position(s.max.Offset, interval)
	if err == nil && ok {
		err = Extent{File: s.loaded.log, Base: s.Base, Next: math.MaxInt64, Size: s.size}.VerifyFrom(pos, min(pos+shortRead, s.size))
	}
	s.newestVerified, s.IndexesPartial = err == nil, s.IndexesPartial || errors.Is(err, ErrCorrupt)
	return nilIf(err, ErrCorrupt)
}

// TimeEntryMatches reports whether the batch that a time entry points to has the entry's timestamp. It
// also returns true if the batch is damaged.
func (s *Segment) TimeEntryMatches(e TimestampOffset, interval int32) (bool, error) {
	h, _, ok, err := s.Position(e.Offset, interval)
	if err != nil {
		return errors.Is(err, ErrCorrupt), nilIf(err, ErrCorrupt)
	}
	return ok && e.describes(&h), nil
}

// describes reports whether the entry has an offset and the largest timestamp of this batch.
func (e TimestampOffset) describes(h *Header) bool {
	return h.Base <= e.Offset && e.Offset <= h.Last && h.MaxTimestamp == e.Timestamp
}

func nilIf(err, is error) error {
	if errors.Is(err, is) {
		return nil
	}
	return err
}

// FirstTimestamp returns the largest timestamp of the first batch that is no placeholder, or -1. The age of a segment,
// which segment.ms limits, is counted from this timestamp.
func (s *Segment) FirstTimestamp() (int64, error) {
	if s.first != unknown {
		return max(s.first, -1), nil
	}
	f, err := s.Log()
	if err != nil {
		return -1, err
	}
	size, err := s.Size()
	if err != nil {
		return -1, err
	}
	sc := NewScanner(f, 0, size)
	defer sc.Close()
	first := int64(-1)
	for more := true; more; more = first == onlyPlaceholders {
		h, _, err := sc.Next()
		if err == io.EOF {
			break
		}
		if err != nil { // not stored in s.first, because another replica's copy may replace a damaged batch
			return -1, nilIf(err, ErrCorrupt)
		}
		first = h.firstTimestamp()
	}
	s.first = first
	return max(first, -1), nil
}

// HasOnlyPlaceholders reports whether the segment has batches, and all are placeholders.
func (s *Segment) HasOnlyPlaceholders(interval int32) (bool, error) {
	if newest, err := s.MaxTimestamp(interval); err != nil || newest.Timestamp >= 0 {
		return false, err
	}
	_, err := s.FirstTimestamp()
	return s.first == onlyPlaceholders, err
}

// IsPlaceholder reports whether the batch has neither records nor a timestamp. Copies have such batches for the offsets of
// markers, and of aborted or compacted records.
func (h *Header) IsPlaceholder() bool { return h.Count == 0 && h.MaxTimestamp < 0 }

// firstTimestamp returns Segment.first for a segment that begins with this batch.
func (h *Header) firstTimestamp() int64 {
	if h.IsPlaceholder() {
		return onlyPlaceholders
	}
	return max(h.MaxTimestamp, -1)
}
