package partlog

import "github.com/gregorbroker/gregor/storage/segment"

// Another program, or a repair of the file system, may shorten a log file. A reader then meets the end of the file. But
// an append or a roll fills the gap with zeros, which are in the page cache, so the writer must notice the gap itself.

// recordWrite is called after n bytes were written at the end of s, before they are added to it. fileSize is the result
// of Segment.FileSize before the write. Callers hold wmu and mu.
func (l *Log) recordWrite(s *segment.Segment, n int, fileSize int64) {
	end := sizeOf(s)
	if fileSize < end {
		l.defects.SegmentShortened(s, fileSize)
	}
	s.MarkVerified(end, end+int64(n), l.env.Clock())
}

// SegmentShortened implements segment.Owner. It reports the first batch that has lost bytes, which starts the repair.
func (ld *logDefects) SegmentShortened(s *segment.Segment, fileSize int64) {
	s.MarkUnverified(fileSize)
	x, err := s.Index(ld.log.Config().IndexIntervalBytes)
	if err != nil {
		return // a reader gets this error again
	}
	e, _ := x.ByPosition(s.Base, fileSize)
	_ = ld.log.verifyLocked(s, e.Position, sizeOf(s)) // the write has succeeded, and the damage is in the list
}
