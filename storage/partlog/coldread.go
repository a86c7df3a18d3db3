package partlog

import (
	"errors"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Records are cold if they are not in the page cache. Read waits for them. TryRead refuses them, so that its caller can serve
// other partitions while Load runs in the background.

// Query is one read of a log. Log.Read describes its fields.
type Query struct {
	Log         *Log
	From, Limit ids.Offset
	MaxBytes    int
	MinOneBatch bool

	noWait bool
	// loadBytes is the length of the slice's beginning that must be in the page cache when the read returns.
	loadBytes int64
	usedDisk  bool // a result
}

// Read waits for the disk. It loads only the beginning of a long slice, because its callers may use only the first batches.
func (q Query) Read() (Slice, error) {
	q.loadBytes = 1 << 20
	return q.run()
}

// TryRead returns vfs.ErrNotCached if it, or a read of the slice, would wait for the disk.
func (q Query) TryRead() (Slice, error) {
	q.noWait = true
	return q.run()
}

// Load brings the whole slice into the page cache, and reports whether the records were cold.
func (q Query) Load() (s Slice, wereCold bool, err error) {
	q.loadBytes = math.MaxInt64
	s, err = q.run()
	return s, q.usedDisk, err
}

// errLoadFiles is returned by locate before it would load the files of a segment under the lock.
var errLoadFiles = errors.New("the segment is not loaded")

// locateCached is like locate, but does not wait for the disk while it holds the lock.
func (q *Query) locateCached() (reading, error) {
	var files segment.Files
	r, err := q.locate(&files)
	if err != errLoadFiles {
		return r, err
	}
	if !files.Cached() {
		if q.noWait {
			return reading{}, vfs.ErrNotCached
		}
		files.Prefetch()
	}
	return q.locate(nil)
}

// searchMargin is the number of bytes that a search usually reads beyond MaxBytes, before and after the slice.
const searchMargin = 16 << 10

// searchOld is search for records that may be cold.
func (r *reading) searchOld(q *Query) error {
	file := r.file
	defer func() { r.file = file }()
	expected := min(int64(q.MaxBytes)+searchMargin, r.size-r.seek)
	if q.noWait {
		cached := &vfs.CachedOnly{File: file.File}
		_ = cached.Check(r.seek, expected) // if this succeeds, the other checks need no system call
		r.file = file.Through(cached)
		if err := r.search(q); err != nil || r.skip {
			return err
		}
		return cached.Check(r.pos, r.end-r.pos)
	}
	old := vfs.OldPagesOf(r.log.dir.FS)
	q.usedDisk = old.Load(file, r.seek, min(expected, q.loadBytes)) || r.seek < r.verifiedFrom
	r.file = file.Through(old.Reader(file.File, r.size))
	err := r.search(q)
	if err == nil && !r.skip && r.end > r.seek+expected { // a large batch
		old.Load(file, r.pos, min(r.end-r.pos, q.loadBytes))
	}
	return err
}
