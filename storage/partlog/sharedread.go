package partlog

import (
	"bytes"
	"sync/atomic"
)

// Many consumers at the end of a log all get the same few bytes. They share one copy, which saves a system call for each.
const (
	// shareAfter is the number of equal slices in a row from which they share. The logs of a few groups need no memory for it.
	shareAfter = 16
	// maxShared is the size of the largest shared slice, in bytes. A log keeps at most one.
	maxShared = 4096
)

// repeatedReads counts the equal slices that a log has returned in a row. It is a part of the hints, so a truncation or
// a repair discards it, and an idle log has none.
type repeatedReads struct {
	off    int64
	length int32
	count  int32
	shared *sharedRead
}

// add counts a slice, and returns its shared copy or nil.
func (r *repeatedReads) add(s *Slice) *sharedRead {
	if s.Len > maxShared {
		return nil
	}
	if r.off != s.Off || int(r.length) != s.Len {
		*r = repeatedReads{off: s.Off, length: int32(s.Len)}
	}
	r.count = min(r.count+1, shareAfter)
	if r.count < shareAfter {
		return nil
	}
	if r.shared == nil || r.shared.SliceFile != s.File {
		r.shared = &sharedRead{SliceFile: s.File, off: s.Off, length: s.Len}
	}
	return r.shared
}

// sharedRead is a file that keeps one range in memory after the first read of it.
type sharedRead struct {
	SliceFile
	off     int64
	length  int
	content atomic.Pointer[[]byte]
}

// ReadAt implements io.ReaderAt. It takes no lock, so readers that arrive together each read the file.
func (r *sharedRead) ReadAt(p []byte, off int64) (int, error) {
	if off != r.off || len(p) != r.length {
		return r.SliceFile.ReadAt(p, off)
	}
	if content := r.content.Load(); content != nil {
		return copy(p, *content), nil
	}
	n, err := r.SliceFile.ReadAt(p, off)
	if n == len(p) {
		r.content.Store(new(bytes.Clone(p)))
	}
	return n, err
}

// SharedFile is like the field File, but may return the slice's bytes from memory. So it does not show new damage on the disk.
func (s Slice) SharedFile() SliceFile {
	if s.shared != nil {
		return s.shared
	}
	return s.File
}
