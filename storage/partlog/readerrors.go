package partlog

import (
	"errors"
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/storage/segment"
)

// Connections, queues and uploads read a log's files after the log has handed them out. Their errors come back here,
// and get the same treatment as those of the log's own reads.

// origin says from where a reader has its file.
type origin struct {
	log  *Log
	seg  *segment.Segment
	cuts int64 // Log.truncations when the reader got the file
}

// SliceOwner serves a reader that has only the file of a Slice. See the methods of segment.Segment.
type SliceOwner interface {
	ReadFailed(error)
	VerifyPart(f io.ReaderAt, start, end, pos, n int64) (from, to int64, err error)
}

// Owner returns the receiver of the slice's read errors, or nil if the batches are from elsewhere. It does not
// allocate.
func (s Slice) Owner() SliceOwner {
	if s.origin.seg == nil {
		return nil
	}
	return s.origin.seg
}

// ReportError takes the error of a read of the slice's file, which may be nil. An I/O error stops the log, and the
// result wraps ErrFailed. For damage or a file that ends too early it wraps ErrCorrupt. The result is ErrChanged if the
// log has removed the batches itself.
func (s Slice) ReportError(err error) error {
	if err == nil || s.origin.log == nil {
		return err
	}
	return s.origin.report(err)
}

func (o origin) report(err error) error {
	l := o.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations != o.cuts && !brokenDisk(err) {
		return l.errf("read", ErrChanged)
	}
	return l.readerFailed(o.seg, err)
}

// SegmentUnreadable implements segment.Owner. Unlike the other methods of logDefects, it takes Log.mu.
func (ld *logDefects) SegmentUnreadable(s *segment.Segment, err error) {
	ld.log.mu.Lock()
	defer ld.log.mu.Unlock()
	if errors.Is(err, segment.ErrCorrupt) { // a truncation looks the same to this reader, so the next read decides
		s.MarkUnverified(0)
		return
	}
	_ = ld.log.readerFailed(s, err) // the reader has given up already
}

// readerFailed handles the error of a read of s, and returns the error for the reader. Callers hold mu.
//
// A file that ends too early is no proof of damage, because a truncation has the same effect on a reader. So the next
// reads verify the segment again, and report what they find.
func (l *Log) readerFailed(s *segment.Segment, err error) error {
	if l.closed || !l.segs.contains(s) {
		return l.errf("read", ErrChanged)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		s.MarkUnverified(0)
		err = fmt.Errorf("%w: %s: the file is shorter than the log", segment.ErrCorrupt, s.Path())
	}
	l.defects.report(err)
	return l.diskErr("read", err)
}

// reportingFile is the log file of a segment for a reader that cannot tell its errors from those of its destination.
type reportingFile struct {
	file io.ReaderAt
	size int64
	seg  *segment.Segment
}

// ReadAt implements io.ReaderAt.
func (f reportingFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	if n < len(p) && off+int64(n) < f.size {
		f.seg.ReadFailed(err)
	}
	return n, err
}
