package segment

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// The owner of a segment holds a lock that appends need too. So it first brings the pages that it will read into the page cache
// without that lock, with the functions of this file.

// Files names files of a segment. Its methods need no lock.
type Files struct {
	fs      vfs.FS
	log     string   // must only be opened; empty if it is open
	indexes []string // are read whole
}

// FilesToLoad returns the log file unless it is open, and those of the indexes with the given suffixes that are not in memory.
func (s *Segment) FilesToLoad(suffixes ...string) Files {
	h, files := s.loaded, Files{fs: s.dir.FS}
	if h == nil || h.log == nil {
		files.log = s.Path()
	}
	for _, suffix := range suffixes {
		if !s.inMemory(suffix) {
			files.indexes = append(files.indexes, s.name(suffix))
		}
	}
	return files
}

func (s *Segment) inMemory(suffix string) bool {
	switch h := s.loaded; {
	case suffix == TxnSuffix && s.noAborts:
		return true
	case h == nil:
		return false
	case suffix == TxnSuffix:
		return h.hasTxn
	case suffix == TimeSuffix:
		return h.times.loaded
	default:
		return h.index.loaded
	}
}

// TxnsNeedFiles reports whether the segment has aborts that are not in memory, or were not compared with the log yet.
func (s *Segment) TxnsNeedFiles() bool {
	return s.Aborts > 0 && (!s.inMemory(TxnSuffix) || s.TxnIndex == TxnIndexUnchecked)
}

// None reports whether the segment needs no file.
func (f Files) None() bool { return f.log == "" && len(f.indexes) == 0 }

// Cached reports whether the segment can load the files without waiting for the disk.
func (f Files) Cached() bool {
	for _, name := range f.indexes {
		if !vfs.IsCached(f.fs, name, math.MaxInt64) {
			return false
		}
	}
	return f.log == "" || vfs.IsCached(f.fs, f.log, 0)
}

// Prefetch waits until the files are cached.
func (f Files) Prefetch() {
	for _, name := range f.indexes {
		vfs.Prefetch(f.fs, name, math.MaxInt64)
	}
	if f.log != "" {
		vfs.Prefetch(f.fs, f.log, 0)
	}
}

// Prefetcher repeats one step on a private copy of a segment, which opens its own files and needs no lock. So it reads the same
// pages as the step will. It changes nothing, and leaves errors to the step itself.
type Prefetcher struct {
	copy     *Segment
	interval int32
}

// Prefetcher must be called with the owner's lock.
func (s *Segment) Prefetcher(interval int32) Prefetcher {
	c := *s
	c.dir = &Dir{FS: s.dir.FS, Path: s.dir.Path}
	if s.loaded != nil {
		h := *s.loaded
		h.log, h.verified, h.txns = nil, nil, slices.Clip(h.txns)
		h.index.buf, h.times.buf = slices.Clip(h.index.buf), slices.Clip(h.times.buf)
		c.loaded = &h
	}
	return Prefetcher{&c, interval}
}

// MaxTimestamp prepares Segment.MaxTimestamp.
func (p Prefetcher) MaxTimestamp() {
	defer p.copy.Unload()
	_, _ = p.copy.MaxTimestamp(p.interval)
}

// Txns prepares Segment.Txns, and the comparison of each abort with its first and its last batch. The argument is for the
// segment before this one, in which transactions may have begun.
func (p Prefetcher) Txns(previous Prefetcher) {
	defer p.copy.Unload()
	defer previous.copy.Unload()
	txns, _ := p.copy.Txns()
	if p.copy.TxnIndex != TxnIndexUnchecked {
		return
	}
	for _, a := range txns {
		begins := p.copy
		if a.First < begins.Base {
			begins = previous.copy
		}
		_, _, _, _ = begins.Position(a.First, p.interval)
		_, _, _, _ = p.copy.Position(a.Last, p.interval)
	}
}

// Through returns a file that reads through a view of f. It takes over the caller's reference, and must not be acquired again.
func (f *File) Through(view vfs.File) *File { return &File{File: view, Release: f.Release} }
