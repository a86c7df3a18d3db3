package vfs

import (
	"cmp"
	"io/fs"
	"sync"
)

// movableFile is a file of openFiles. It is suspended, which means closed, while its folder is renamed.
type movableFile struct {
	owner *openFiles
	name  string
	flag  int

	mu     sync.RWMutex // operations hold it for reading; it is locked after the lock of the path
	file   File         // nil while the file is suspended
	closed bool
}

// suspend closes the file until resume succeeds. The callers of both hold the lock of its path.
func (f *movableFile) suspend() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file != nil && !f.closed {
		_ = f.file.Close() // the next Sync covers the writes through all handles
		f.file = nil
	}
}

func (f *movableFile) resume() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file != nil || f.closed {
		return nil
	}
	file, err := f.owner.FS.OpenFile(f.owner.index.pathOf(f), f.flag)
	if err == nil {
		f.file = file
	}
	return err
}

// acquire resumes the file if necessary. Unless it fails, it returns with mu locked for reading.
func (f *movableFile) acquire() error {
	for {
		f.mu.RLock()
		if f.file != nil || f.closed {
			return nil
		}
		f.mu.RUnlock()
		path := f.owner.index.pathOf(f)
		err := f.owner.locks.with(func() error {
			if f.owner.index.pathOf(f) != path { // it was renamed meanwhile, so this is the wrong lock
				return nil
			}
			return f.resume()
		}, path)
		if err != nil {
			return err
		}
	}
}

// do returns the error of opening the file only if op has never run; see NotOpened.
func (f *movableFile) do(op func() error) error {
	var result error
	return repeatWhileBusy(shortWait, func() error {
		if err := f.acquire(); err != nil {
			return cmp.Or(result, err)
		}
		defer f.mu.RUnlock()
		if f.closed {
			return pathErr("use", f.name, fs.ErrClosed)
		}
		result = op()
		return result
	})
}

func (f *movableFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.owner.index.drop(f)
	f.closed = true
	if f.file == nil {
		return nil
	}
	return f.file.Close()
}

func (f *movableFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.do(func() error {
		n, err = f.file.ReadAt(p, off)
		return err
	})
	return n, err
}

func (f *movableFile) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.do(func() error {
		n, err = f.file.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f *movableFile) Size() (size int64, err error) {
	err = f.do(func() error {
		size, err = f.file.Size()
		return err
	})
	return size, err
}

func (f *movableFile) Truncate(size int64) error {
	return f.do(func() error { return f.file.Truncate(size) })
}

func (f *movableFile) Allocate(size int64) error {
	return f.do(func() error { return f.file.Allocate(size) })
}

func (f *movableFile) Forget(off, n int64) error {
	return f.do(func() error { return f.file.Forget(off, n) })
}

func (f *movableFile) Sync() error  { return f.do(func() error { return f.file.Sync() }) }
func (f *movableFile) Name() string { return f.name }

// The descriptor may be closed at any time, so nobody else can use it. Windows also lacks the other calls.

func (*movableFile) Fd() uintptr                 { return NoFd }
func (*movableFile) Cached(_, n int64) int64     { return n }
func (*movableFile) IsResident(_, _ int64) bool  { return false }
func (*movableFile) Load(int64, int64)           {}
func (*movableFile) StartRead(int64, int64)      {}
func (*movableFile) StartWriteback(int64, int64) {}
