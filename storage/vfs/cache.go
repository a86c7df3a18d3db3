package vfs

import (
	"errors"
	"os"
)

// ErrNotCached is returned instead of waiting for the disk.
var ErrNotCached = errors.New("the data is not in the page cache")

// OnlyCached is a value for the flag of OpenFile. It is like os.O_RDONLY, but the error is ErrNotCached if the system
// would have to read the disk to find the file.
const OnlyCached = 1 << 30

// IsCached reports whether a file can be opened, and its first n bytes can be read, without waiting for the disk. It is
// also true if that would fail at once.
func IsCached(fsys FS, name string, n int64) bool {
	f, err := fsys.OpenFile(name, OnlyCached)
	if err != nil {
		return !errors.Is(err, ErrNotCached)
	}
	defer f.Close()
	size, err := f.Size()
	n = min(n, size)
	return err != nil || f.Cached(0, n) == n
}

// Prefetch brings the last n bytes of a file into the page cache. It leaves errors to the reader that follows.
func Prefetch(fsys FS, name string, n int64) {
	f, err := fsys.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return
	}
	defer f.Close()
	if size, err := f.Size(); err == nil {
		n = min(n, size)
		(*OldPages)(nil).Load(f, size-n, n)
	}
}

// CachedOnly is a file whose reads fail with ErrNotCached instead of waiting for the disk.
type CachedOnly struct {
	File
	from, to int64 // the largest range that Check has found in the cache
}

// Check returns ErrNotCached unless [off, off+n) is cached. It must not be called concurrently.
func (f *CachedOnly) Check(off, n int64) error {
	if f.from <= off && off+n <= f.to {
		return nil
	}
	if f.Cached(off, n) < n {
		return ErrNotCached
	}
	if n > f.to-f.from {
		f.from, f.to = off, off+n
	}
	return nil
}

// ReadAt implements File. It must not be called concurrently.
func (f *CachedOnly) ReadAt(p []byte, off int64) (int, error) {
	if err := f.Check(off, int64(len(p))); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}
