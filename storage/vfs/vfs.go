// Package vfs is the file-system interface of storage. The log uses the disk only through FS and File,
// so the same code runs on the operating system (OS), on a file system in memory that can lose power
// (Mem), and with injected faults (Faulty).
//
// Callers may rely only on these rules:
//   - Written data is durable only after File.Sync returned nil.
//   - A created, renamed or removed name is durable only after SyncDir of its directory
//     returned nil.
//   - Volume.Sync has the effect of both, for all files and directories.
//   - After an error of File.Sync the written data may be lost. Later reads may still
//     return this data, and a second sync may succeed, because fsync reports an error
//     only once. So the process must not use the file any more.
//   - An open file stays usable when it or its folder is renamed or removed, also on Windows (open_files.go).
//   - An operation may return ErrBusy, which is no failure of the disk. A full disk returns ErrNoSpace on every system.
//   - A directory may ignore the case of names; see IgnoresCase.
//
// Names are paths of the system, so take them apart with package filepath. A slash joins their parts everywhere.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"time"
)

// FS is a file system. All methods are safe for concurrent use. Errors contain the path, and errors.Is
// finds fs.ErrNotExist and similar errors.
type FS interface {
	// OpenFile accepts os.O_RDONLY or os.O_RDWR, with os.O_CREATE, os.O_EXCL and os.O_TRUNC. It also accepts OnlyCached and Direct.
	OpenFile(name string, flag int) (File, error)
	Remove(name string) error
	RemoveAll(name string) error
	// Rename replaces newName atomically if it exists.
	Rename(oldName, newName string) error
	MkdirAll(name string) error
	// ReadDir lists names in ascending order, without those of IsDesktopEntry.
	ReadDir(name string) ([]Entry, error)
	Stat(name string) (Info, error)
	// SetModTime changes Info.ModTime of a file. The change is not durable.
	SetModTime(name string, t time.Time) error
	// SyncDir makes the directory's entries durable.
	SyncDir(name string) error
	// Lock takes an exclusive lock that ends with the process. The error is ErrLocked if
	// another process holds it.
	Lock(name string) (io.Closer, error)
	// Space returns the free and total bytes of the file system that holds name. The total is 0 if the file
	// system reports no size.
	Space(name string) (free, total int64, err error)
	// OpenVolume returns the file system that holds a directory. The error is errors.ErrUnsupported if its files can
	// only be synced one by one.
	OpenVolume(dir string) (Volume, error)
}

// Volume is a whole file system.
type Volume interface {
	// Sync makes all its files and names durable. It reports every write that has failed since the Volume was opened,
	// also to files that are closed now, but only once.
	Sync() error
	// Contains reports whether a file or directory is on this file system.
	Contains(name string) bool
	// ID differs for volumes that share no space, also on other machines. It is empty if that is not known. It does no I/O.
	ID() string
	io.Closer
}

// Entry is an entry of a directory.
type Entry struct {
	Name  string
	IsDir bool
}

// Info describes a file.
type Info struct {
	Size    int64
	ModTime time.Time
	IsDir   bool
}

// File is an open file. All goroutines may use it at the same time, but callers must
// serialise writes.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Truncate(size int64) error
	// Allocate reserves disk space up to size and sets the file's size, as Kafka does with
	// preallocate=true.
	Allocate(size int64) error
	Sync() error
	// StartWriteback asks the kernel to begin writing [off, off+n) to the disk, so that a later Sync has less to do. It
	// makes nothing durable. That Sync reports errors.
	StartWriteback(off, n int64)
	// Cached returns how many bytes at the beginning of [off, off+n) are in the page cache, or n if the system does not
	// tell. It does not wait for the disk. The range must be inside the file.
	Cached(off, n int64) int64
	// IsResident reports whether all of [off, off+n) is known to be in the page cache, or on its way there. Unlike
	// Cached, it is false if the system does not tell, or if asking costs more than reading the range.
	IsResident(off, n int64) bool
	// StartRead asks the kernel to begin reading [off, off+n) into the page cache.
	StartRead(off, n int64)
	// Load reads [off, off+n) into the page cache, and waits for it. A block (see BlockBytes) needs the least CPU time. The
	// next read reports errors.
	Load(off, n int64)
	// Forget drops the cached clean pages of [off, off+n), so that the next read comes from the disk. If a
	// sync has failed in this process or in an earlier process, the cache may have data that the disk does
	// not have.
	Forget(off, n int64) error
	Size() (int64, error)
	// Fd returns the file descriptor for sendfile, or NoFd.
	Fd() uintptr
	Name() string
}

var errTooLong = errors.New("file is longer than any valid one")

// NoFd is returned by Fd for files that the kernel does not know, or that have no descriptor at the moment.
const NoFd = ^uintptr(0)

// ErrLocked is returned when another process holds the lock.
var ErrLocked error = lockedError{}

type lockedError struct{}

func (lockedError) Error() string { return "the lock is held by another process" }

// SyncFile makes a file durable. A missing file is no error.
func SyncFile(fsys FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// ReadFile reads a whole file. A file of more than max bytes is an error.
func ReadFile(fsys FS, name string, max int64) ([]byte, error) {
	f, err := fsys.OpenFile(name, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > max {
		return nil, &fs.PathError{Op: "read", Path: name, Err: errTooLong}
	}
	buf := make([]byte, size)
	if _, err := f.ReadAt(buf, 0); err != nil && err != io.EOF {
		return nil, err
	}
	return buf, nil
}
