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
	// Enough is an offset from which on the reader may not use the records, or 0. The slice may then end soon after it,
	// which saves their verification.
	Enough ids.Offset
	// Reservation keeps what the query reads from the disk in the page cache. It may be nil.
	Reservation *vfs.Reservation

	noWait, wholeBlocks bool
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

// Load brings the whole slice into the page cache, and reports whether the records were cold. With wholeBlocks, the slice
// may exceed MaxBytes by a block of the file (vfs.BlockBytes).
func (q Query) Load(wholeBlocks bool) (s Slice, wereCold bool, err error) {
	q.loadBytes, q.wholeBlocks = math.MaxInt64, wholeBlocks
	s, err = q.run()
	return s, q.usedDisk, err
}

// OldPages returns the part of the page cache that the loads of all logs in this log's directory share, or nil.
func (l *Log) OldPages() *vfs.OldPages { return vfs.OldPagesOf(l.dir.FS) }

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

// searchRecent is search for records that are usually cached. It waits for the disk if they are not.
func (r *reading) searchRecent(q *Query) error {
	r.checkedEnd = min(min(r.seek+r.maxBytes, r.end)+searchMargin, r.size)
	if r.evicted = r.seek < r.checkedEnd && !r.file.IsResident(r.seek, r.checkedEnd-r.seek); r.evicted {
		r.log.markUnverified(r.seg, r.seek)
	}
	if r.evicted || r.checkedEnd >= r.end {
		return r.search(q)
	}
	// The search may read a header beyond the checked range.
	file := r.file
	defer func() { r.file = file }()
	view := r.loadingView()
	view.AssumeCached(r.seek, r.checkedEnd-r.seek)
	r.file = file.Through(view)
	return r.search(q)
}

// loadingView returns a view of the file that marks the batches as unverified before it reads them from the disk.
func (r *reading) loadingView() *vfs.OldReader {
	view := vfs.OldPagesOf(r.log.dir.FS).Reader(r.file.File, r.size)
	l, s := r.log, r.seg // the function must not move r to the heap
	view.BeforeLoad = func(pos int64) { l.markUnverified(s, pos) }
	return view
}

// searchOld is search for records that may be cold.
func (r *reading) searchOld(q *Query) error {
	file := r.file
	defer func() { r.file = file }()
	expected := min(r.maxBytes+searchMargin, r.end-r.seek)
	if q.noWait {
		cached := &vfs.CachedOnly{File: file.File}
		_ = cached.Check(r.seek, expected) // if this succeeds, the other checks need no system call
		r.file = file.Through(cached)
		if err := r.search(q); err != nil || r.skip {
			return err
		}
		return cached.Check(r.pos, r.end-r.pos)
	}
	view := r.loadingView()
	view.Reservation = q.Reservation
	if view.WholeBlocks = q.wholeBlocks; view.WholeBlocks {
		expected = r.extendToBlockEnd() - r.seek
	}
	q.usedDisk = view.Prepare(r.seek, min(expected, q.loadBytes))
	r.file = file.Through(view)
	err := r.search(q)
	if err == nil && !r.skip && r.end > r.seek+expected { // a large batch
		view.Prepare(r.pos, min(r.end-r.pos, q.loadBytes))
	}
	return err
}

// extendToBlockEnd returns the position up to which to load. It sets r.stop so that the search and the verification of the
// slice usually read nothing beyond that position.
func (r *reading) extendToBlockEnd() (end int64) {
	end = vfs.BlockEnd(r.seek + r.maxBytes + searchMargin)
	r.stop = end - searchMargin
	if end >= r.end {
		end, r.stop = r.end, r.end
	}
	return end
}
