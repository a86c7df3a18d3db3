package segment

import "slices"

// A disk may return bytes that differ from the written bytes, and the operating system does not report that it has read
// a page again. Any program, and the kernel's read-ahead, can cause that read. So a write or a verification counts only for
// a short time, and only for a reader that finds the pages in the cache (vfs.File.IsResident).

const (
	// VerifiedForMs is that time. It lets live readers, and the fetch that follows a load, do without a verification.
	VerifiedForMs = 1000
	// mergeMs is the age up to which a range grows. All its batches expire with the first one.
	mergeMs = VerifiedForMs / 4
	// maxVerifiedRanges allows for several readers at different positions of one segment.
	maxVerifiedRanges = 32
)

// verifiedRange is a part of the log file whose batches were written or verified at a time in ms, or later.
type verifiedRange struct{ from, to, at int64 }

// isYounger is false if the clock was set back.
func (r verifiedRange) isYounger(ms, now int64) bool { return r.at <= now && now < r.at+ms }

// MarkVerified records that the batches in [from, to) were written or verified. `now` is the current time in ms.
func (s *Segment) MarkVerified(from, to, now int64) {
	h := s.loaded
	if h == nil {
		return
	}
	for i := len(h.verified) - 1; i >= 0; i-- {
		if r := &h.verified[i]; r.to == from && r.isYounger(mergeMs, now) {
			r.to = to
			return
		}
	}
	h.verified = slices.DeleteFunc(h.verified, func(r verifiedRange) bool { return !r.isYounger(VerifiedForMs, now) })
	if len(h.verified) == maxVerifiedRanges {
		h.verified = slices.Delete(h.verified, 0, 1)
	}
	h.verified = append(h.verified, verifiedRange{from, to, now})
}

// FirstUnverified returns the position of the first batch from pos on that needs a verification even if it is cached.
// pos must be the start of a batch.
func (s *Segment) FirstUnverified(pos, now int64) int64 {
	for moved := s.loaded != nil; moved; {
		moved = false
		for _, r := range s.loaded.verified {
			if r.from <= pos && pos < r.to && r.isYounger(VerifiedForMs, now) {
				pos, moved = r.to, true
			}
		}
	}
	return pos
}

// MarkUnverified records that the bytes from pos on may change. A reader must call it before it reads them from the
// disk, because the next reader will find them in the cache.
func (s *Segment) MarkUnverified(pos int64) {
	s.invalidations++
	if h := s.loaded; h != nil {
		h.verified = slices.DeleteFunc(h.verified, func(r verifiedRange) bool { return r.to > pos })
	}
}

// Invalidations counts the calls of MarkUnverified. A verification during which it has changed must not be recorded.
func (s *Segment) Invalidations() uint32 { return s.invalidations }
