package vfs

import (
	"errors"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
)

// Pool is the file system of one log directory. It can have more files open than the process has descriptors (OpenPooled),
// and can sync all files at once (SyncAll). If an operation lacks a descriptor, Pool closes those of pooled files.
type Pool struct {
	FS
	descriptors *Descriptors
	volume      Volume // nil if files can only be synced one by one
	old         *OldPages

	syncMu bubble.Mutex
	failed error // of a SyncAll; the system reports an error only once
	// begun and ended count the calls of Volume.Sync that have begun, and that have succeeded.
	begun, ended atomic.Uint64
}

// NewPool returns the Pool of a directory. It must be closed.
func NewPool(fsys FS, dir string, d *Descriptors) *Pool {
	p := &Pool{FS: fsys, descriptors: d}
	if v, err := fsys.OpenVolume(dir); err == nil {
		p.volume = v
	}
	return p
}

// Close releases the directory. SyncAll then fails.
func (p *Pool) Close() {
	if p.volume != nil {
		_ = p.volume.Close() // nothing was written through it
	}
}

// CanSyncAll reports whether SyncAll covers a file or directory.
func (p *Pool) CanSyncAll(name string) bool { return p.volume != nil && p.volume.Contains(name) }

// HasVolume reports whether CanSyncAll is true for any name.
func (p *Pool) HasVolume() bool { return p.volume != nil }

// SyncAll makes all files and names durable for which CanSyncAll is true. Concurrent callers share one sync.
func (p *Pool) SyncAll() error { return p.awaitSync(p.begun.Load() + 1) }

// SyncAllOnce is SyncAll, unless one has succeeded before. It is for the files that an earlier process has written.
func (p *Pool) SyncAllOnce() error { return p.awaitSync(1) }

// awaitSync returns when the sync with the given number has ended. It begins that sync if necessary.
func (p *Pool) awaitSync(number uint64) error {
	if p.ended.Load() >= number {
		return nil
	}
	p.syncMu.Lock()
	defer p.syncMu.Unlock()
	if p.failed != nil || p.ended.Load() >= number {
		return p.failed
	}
	p.begun.Add(1)
	if p.failed = p.volume.Sync(); p.failed == nil {
		p.ended.Add(1)
	}
	return p.failed
}

// OpenFile implements FS.
func (p *Pool) OpenFile(name string, flag int) (f File, err error) {
	err = p.descriptors.retry(func() error {
		f, err = p.FS.OpenFile(name, flag)
		return err
	})
	return f, err
}

// ReadDir implements FS.
func (p *Pool) ReadDir(name string) (list []Entry, err error) {
	err = p.descriptors.retry(func() error {
		list, err = p.FS.ReadDir(name)
		return err
	})
	return list, err
}

// SyncDir implements FS.
func (p *Pool) SyncDir(name string) error {
	return p.descriptors.retry(func() error { return p.FS.SyncDir(name) })
}

// RemoveAll implements FS.
func (p *Pool) RemoveAll(name string) error {
	return p.descriptors.retry(func() error { return p.FS.RemoveAll(name) })
}

// OpenPooled opens a file for reading and writing. While shared() is true, the file's descriptor is not closed, because
// somebody may use the result of Fd.
func (p *Pool) OpenPooled(name string, flag int, shared func() bool) (*PooledFile, error) {
	file, err := p.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	f := &PooledFile{pool: p, shared: shared, name: name, file: file, users: 1}
	f.end(false)
	return f, nil
}

// PooledFile is a file whose descriptor may be closed between two operations. The next operation opens it again by its name.
// So its owner must call Pin before it renames or removes the file.
//
// The system may forget that a write has failed once the file has no descriptor. So a written file is synced before its
// descriptor is closed, unless SyncAll covers it. In that case its next Sync includes a SyncAll, which reports the error.
type PooledFile struct {
	pool   *Pool
	shared func() bool

	mu     bubble.Mutex
	name   string
	file   File  // nil while there is no descriptor
	err    error // every operation fails with it
	users  int   // running operations
	kept   bool  // the file is in Descriptors.kept
	pinned bool
	used   bool // since Descriptors.admit last examined the file

	dirty            bool   // written through `file` since the last Sync
	examined, inBulk bool   // inBulk is the result of CanSyncAll; valid if `examined` is set
	needsSync        uint64 // number of the SyncAll that covers the writes through closed descriptors, 0 if there are none
}

// begin returns the open file for one operation, which ends with a call of end.
func (f *PooledFile) begin() (File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.open(); err != nil {
		return nil, err
	}
	f.users++
	return f.file, nil
}

func (f *PooledFile) open() error {
	if f.err != nil || f.file != nil {
		return f.err
	}
	file, err := f.pool.OpenFile(f.name, os.O_RDWR)
	if err == nil {
		f.file = file
	}
	return err
}

func (f *PooledFile) end(written bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.users--
	f.used, f.dirty = f.kept, f.dirty || written
	if written && !f.examined {
		f.examined, f.inBulk = true, f.pool.CanSyncAll(f.name)
	}
	f.settle()
}

// settle closes the descriptor unless it is in use or may be kept. Callers hold f.mu.
func (f *PooledFile) settle() {
	if f.users > 0 || f.kept || f.pinned || f.file == nil {
		return
	}
	if f.kept = f.pool.descriptors.admit(f); !f.kept {
		f.closeDescriptor()
	}
}

// mustSync reports whether closeDescriptor would wait for the disk.
func (f *PooledFile) mustSync() bool { return f.dirty && !f.inBulk }

// closeDescriptor closes the descriptor until the next operation. Callers hold f.mu.
func (f *PooledFile) closeDescriptor() {
	if f.mustSync() {
		if err := f.file.Sync(); !NotOpened(err) { // a suspended movableFile has no descriptor to lose
			f.err = err
		}
	} else if f.dirty {
		f.needsSync = f.pool.begun.Load() + 1
	}
	_ = f.file.Close() // a sync reports failed writes
	f.file, f.dirty = nil, false
}

// Pin makes the file keep a descriptor, so that it can be renamed or removed. If there is no descriptor, all later operations
// fail, until Unpin is called.
func (f *PooledFile) Pin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pinned, f.err = true, f.open()
}

// Unpin reverses Pin. The argument is the name that the file has now.
func (f *PooledFile) Unpin(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.name, f.pinned = name, false; Unavailable(f.err) {
		f.err = nil
	}
	f.settle()
}

// Close implements File.
func (f *PooledFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kept {
		f.pool.descriptors.remove(f)
	}
	file := f.file
	f.file, f.kept, f.err = nil, false, pathErr("use", f.name, fs.ErrClosed)
	if file == nil {
		return nil
	}
	return file.Close()
}

// Fd returns NoFd if the file has no descriptor that stays open while the file is shared.
func (f *PooledFile) Fd() uintptr {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.kept {
		return NoFd
	}
	f.used = true
	return f.file.Fd()
}

// Name implements File.
func (f *PooledFile) Name() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.name
}

// Sync implements File.
func (f *PooledFile) Sync() error {
	file, err := f.begin()
	if err != nil {
		return err
	}
	defer f.end(false)
	f.mu.Lock()
	number := f.needsSync
	f.dirty = false
	f.mu.Unlock()
	return errors.Join(file.Sync(), f.pool.awaitSync(number))
}

// do runs one operation on the open file.
func (f *PooledFile) do(writes bool, op func(File) error) error {
	file, err := f.begin()
	if err != nil {
		return err
	}
	defer f.end(writes)
	return op(file)
}

// ReadAt implements File.
func (f *PooledFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.do(false, func(file File) error {
		n, err = file.ReadAt(p, off)
		return err
	})
	return n, err
}

// WriteAt implements File.
func (f *PooledFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.do(true, func(file File) error {
		n, err = file.WriteAt(p, off)
		return err
	})
	return n, err
}

// Size implements File.
func (f *PooledFile) Size() (size int64, err error) {
	err = f.do(false, func(file File) error {
		size, err = file.Size()
		return err
	})
	return size, err
}

// Truncate implements File.
func (f *PooledFile) Truncate(size int64) error {
	return f.do(true, func(file File) error { return file.Truncate(size) })
}

// Allocate implements File.
func (f *PooledFile) Allocate(size int64) error {
	return f.do(true, func(file File) error { return file.Allocate(size) })
}

// Forget implements File.
func (f *PooledFile) Forget(off, n int64) error {
	return f.do(false, func(file File) error { return file.Forget(off, n) })
}

// StartWriteback implements File.
func (f *PooledFile) StartWriteback(off, n int64) {
	_ = f.do(false, func(file File) error { // the next Sync reports errors
		file.StartWriteback(off, n)
		return nil
	})
}

// Cached implements File.
func (f *PooledFile) Cached(off, n int64) int64 {
	_ = f.do(false, func(file File) error { // the read itself reports errors
		n = file.Cached(off, n)
		return nil
	})
	return n
}

// IsResident implements File.
func (f *PooledFile) IsResident(off, n int64) (resident bool) {
	_ = f.do(false, func(file File) error { // the read itself reports errors
		resident = file.IsResident(off, n)
		return nil
	})
	return resident
}

// StartRead implements File.
func (f *PooledFile) StartRead(off, n int64) {
	_ = f.do(false, func(file File) error { // the read itself reports errors
		file.StartRead(off, n)
		return nil
	})
}

// Load implements File.
func (f *PooledFile) Load(off, n int64) {
	_ = f.do(false, func(file File) error { // the read itself reports errors
		file.Load(off, n)
		return nil
	})
}

// VolumeID returns Volume.ID, or "" if the file system has no volumes.
func (p *Pool) VolumeID() string {
	if p.volume == nil {
		return ""
	}
	return p.volume.ID()
}
