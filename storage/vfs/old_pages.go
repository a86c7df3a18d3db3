package vfs

import (
	"container/list"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// OldPages limits the page cache that old records take: those that are read from the disk, and those that are written
// as a copy. The kernel would evict the newest records for them, and consumers that lag a little would then need the disk
// too. Above the limit, the ranges that were added first are dropped, and those of a Reservation last. Pages that a reader
// finds in the cache do not count.
//
// A nil OldPages has no limit.
type OldPages struct {
	fsys        FS
	limit       int64
	queue       *loadQueue
	waiting     atomic.Int64              // calls of Load that need the disk
	pausedUntil atomic.Pointer[time.Time] // see append_priority.go
	appendBegan atomic.Pointer[time.Time] // of one append that is running, or nil

	mu            sync.Mutex  // no I/O is done while mu is held
	ranges        []fileRange // that are not reserved, oldest first
	bytes         int64       // of ranges
	reservations  list.List   // of *Reservation, oldest first
	reservedBytes int64       // that they have loaded
	expectedBytes int64       // that they will load
}

// fileRange names its file, because a descriptor would keep a deleted file on the disk.
type fileRange struct {
	name     string
	from, to int64
}

// BlockBytes is the size and the alignment of the ranges that File.Load reads most cheaply.
const BlockBytes = 2 << 20

const (
	// readUnit is the alignment of reads from the disk. Cloud disks limit the number of reads, and not only their bytes.
	readUnit = 64 << 10
	// readAheadUnit is the number of bytes that a SequentialReader asks for at a time.
	readAheadUnit = 1 << 20
	// writebackUnit is the number of bytes that Written passes to the disk at a time.
	writebackUnit = 2 << 20
	// A new range is merged with one of the latest mergeWindow ranges, while that has less than mergedBytes.
	mergeWindow = 32
	mergedBytes = 2 << 20
)

// LimitOldPages sets the limit of the Pool's OldPages, in bytes. It must be called before the Pool is used.
func (p *Pool) LimitOldPages(limit int64) { p.old = newOldPages(p, limit) }

func newOldPages(fsys FS, limit int64) *OldPages {
	return &OldPages{fsys: fsys, limit: limit, queue: newLoadQueue()}
}

// OldPagesOf returns the OldPages of a log directory's Pool, and nil for other file systems.
func OldPagesOf(fsys FS) *OldPages {
	if p, ok := fsys.(*Pool); ok {
		return p.old
	}
	return nil
}

// Load brings [off, off+n) into the page cache, and reports whether it needed the disk. It leaves errors to the reader
// that follows.
func (o *OldPages) Load(f File, off, n int64) (usedDisk bool) { return o.load(f, off, n, nil, nil) }

func (o *OldPages) load(f File, off, n int64, keep *Reservation, before func(pos int64)) (usedDisk bool) {
	for pos, end := off, off+n; pos < end; {
		if pos += f.Cached(pos, end-pos); pos == end {
			break
		}
		if o != nil && !usedDisk {
			o.waiting.Add(1)
			defer o.waiting.Add(-1)
		}
		from := pos &^ (readUnit - 1)
		if before != nil {
			before(from)
		}
		pos = o.loadStep(f, from, min(roundUp(pos+1, BlockBytes), roundUp(end, readUnit)), keep)
		usedDisk = true
	}
	return usedDisk
}

// loadStep reads as much of [from, to) as fits into the disk's queue, and returns the end of that part.
func (o *OldPages) loadStep(f File, from, to int64, keep *Reservation) (end int64) {
	if o == nil {
		f.Load(from, to-from)
		return to
	}
	end = min(to, from+o.queue.stepBytes(o.waiting.Load()))
	o.queue.run(end-from, func() {
		o.yieldToAppends() // counts as time of the disk, which would otherwise seem fast after each pause
		o.add(fileRange{f.Name(), from, end}, keep)
		f.Load(from, end-from)
	})
	return end
}

// startRead asks the disk for the part of [from, to) that is not cached. The kernel's own read-ahead is avoided, because its
// pages could not be counted.
func (o *OldPages) startRead(f File, from, to int64) {
	if missing := from + f.Cached(from, to-from); missing < to {
		r := fileRange{f.Name(), missing &^ (readUnit - 1), roundUp(to, readUnit)}
		f.StartRead(r.from, r.to-r.from)
		o.add(r, nil)
	}
}

// BlockEnd returns the first position from pos on at which a block ends.
func BlockEnd(pos int64) int64 { return roundUp(pos, BlockBytes) }

func roundUp(n, unit int64) int64 { return (n + unit - 1) &^ (unit - 1) }

// Limit returns the limit in bytes, or 0 if there is none.
func (o *OldPages) Limit() int64 {
	if o == nil {
		return 0
	}
	return o.limit
}

// OldReader is a view of a file whose reads from the disk count as old pages. It is not safe for concurrent use.
type OldReader struct {
	File
	// WholeBlocks lets a read from the disk continue to the end of its block.
	WholeBlocks bool
	// Reservation keeps what is read from the disk. It may be nil.
	Reservation *Reservation
	// BeforeLoad is called before each read from the disk, with the position at which that read begins. It may be nil.
	BeforeLoad func(pos int64)
	old        *OldPages
	size       int64
	from, to   int64 // the range of Prepare
}

// Reader returns a view of a file of the given size.
func (o *OldPages) Reader(f File, size int64) *OldReader {
	return &OldReader{File: f, old: o, size: size}
}

// Prepare is OldPages.Load for a range that is read next.
func (r *OldReader) Prepare(off, n int64) (usedDisk bool) {
	r.AssumeCached(off, n)
	r.Reservation.need(fileRange{r.Name(), r.from, r.to})
	return r.old.load(r.File, off, n, r.Reservation, r.BeforeLoad)
}

// AssumeCached is like Prepare, for a range that the caller has found in the cache.
func (r *OldReader) AssumeCached(off, n int64) { r.from, r.to = off, off+n }

// ReadAt implements File.
func (r *OldReader) ReadAt(p []byte, off int64) (int, error) {
	end := min(off+int64(len(p)), r.size)
	isPrepared := r.from <= off && end <= r.to
	if off < end && !isPrepared && r.Cached(off, end-off) < end-off {
		if r.WholeBlocks {
			end = min(BlockEnd(end), r.size)
		}
		r.old.load(r.File, off, end-off, r.Reservation, r.BeforeLoad)
	}
	return r.File.ReadAt(p, off)
}

// SequentialReader is like Reader, but the disk reads ahead while the caller works.
func (o *OldPages) SequentialReader(f File, size int64) File { return &sequentialReader{f, o, size} }

type sequentialReader struct {
	File
	old  *OldPages
	size int64
}

func (r *sequentialReader) ReadAt(p []byte, off int64) (int, error) {
	if end := off + int64(len(p)); off < r.size {
		r.old.startRead(r.File, off, min(roundUp(end+readAheadUnit/2, readAheadUnit), r.size))
	}
	return r.File.ReadAt(p, off)
}

// Written is called after old records were appended at [from, to). It begins to write the completed units to the disk, and
// makes nothing durable. Otherwise the next sync would write a whole segment at once, and delay all other logs on the disk.
func (o *OldPages) Written(f File, from, to int64) {
	from, to = from&^(writebackUnit-1), to&^(writebackUnit-1)
	if from < to {
		f.StartWriteback(from, to-from)
		o.add(fileRange{f.Name(), from, to}, nil)
	}
}

// add counts a range, and drops the oldest ones if the limit is exceeded. The reservation may be nil.
func (o *OldPages) add(r fileRange, keep *Reservation) {
	if o == nil {
		return
	}
	var excess []fileRange
	o.mu.Lock()
	if !keep.keepLocked(r) {
		o.mergeLocked(r)
	}
	o.expireLocked()
	for o.reservedBytes > o.maxReserved() {
		o.oldestLocked().releaseLocked()
	}
	for o.bytes+o.reservedBytes > o.limit && len(o.ranges) > 1 {
		oldest := o.ranges[0]
		o.bytes -= oldest.to - oldest.from
		o.ranges = o.ranges[1:]
		if !o.rescueLocked(oldest) {
			excess = append(excess, oldest)
		}
	}
	o.mu.Unlock()
	for _, r := range excess {
		o.drop(r)
	}
}

// mergeLocked adds the part of r that no recent range covers. A page looks missing until the disk has delivered it, so
// readers may report it several times.
func (o *OldPages) mergeLocked(r fileRange) {
	var previous *fileRange
	for i := max(len(o.ranges)-mergeWindow, 0); i < len(o.ranges); i++ {
		if known := &o.ranges[i]; known.from <= r.from && r.from <= known.to && known.name == r.name {
			previous, r.from = known, known.to
		}
	}
	if r.from >= r.to {
		return
	}
	o.bytes += r.to - r.from
	if previous != nil && previous.to-previous.from < mergedBytes {
		previous.to = r.to
	} else {
		o.ranges = append(o.ranges, r)
	}
}

// drop removes a range from the cache. It keeps the end of the file, which the next append would have to read again. If the
// file was renamed or cannot be opened, its pages are left to the kernel.
func (o *OldPages) drop(r fileRange) {
	f, err := o.fsys.OpenFile(r.name, os.O_RDONLY)
	if err != nil {
		return
	}
	defer f.Close()
	size, err := f.Size()
	if end := min(r.to, size&^(readUnit-1)); err == nil && r.from < end {
		_ = f.Forget(r.from, end-r.from)
	}
}
