package faultdisk

import (
	"io"
	"io/fs"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// handle is an open file, volume or lock of a Mount.
type handle struct {
	mount *Mount
	disk  *Disk
	inner io.Closer
}

// track registers c for Close. It is called during an operation, so the Mount is not closed.
func (m *Mount) track(d *Disk, c io.Closer) *handle {
	h := &handle{m, d, c}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open[h] = struct{}{}
	return h
}

// Close works during every fault, because it writes nothing.
func (h *handle) Close() error {
	h.mount.mu.Lock()
	_, open := h.mount.open[h]
	delete(h.mount.open, h)
	h.mount.mu.Unlock()
	if !open {
		return fs.ErrClosed
	}
	return h.inner.Close()
}

func (h *handle) sync(name string, sync func() error) error {
	if err := h.mount.begin(h.disk, "sync", name, true); err != nil {
		return err
	}
	defer h.mount.end()
	if h.disk.storage == Temporary {
		return nil
	}
	return sync()
}

type volume struct {
	*handle
	v vfs.Volume
}

func (v *volume) Sync() error               { return v.sync(v.disk.dir, v.v.Sync) }
func (v *volume) ID() string                { return v.v.ID() }
func (v *volume) Contains(name string) bool { return v.v.Contains(name) }

type file struct {
	*handle
	f vfs.File
}

func (f *file) Name() string { return f.f.Name() }

func (f *file) Sync() error {
	if fault := f.disk.fault.Load(); fault != nil {
		time.Sleep(fault.SyncDelay)
	}
	return f.sync(f.f.Name(), f.f.Sync)
}

// Fd hides the descriptor during a fault, because sendfile would bypass the fault.
func (f *file) Fd() uintptr {
	if fault := f.disk.fault.Load(); fault != nil && !fault.Full {
		return vfs.NoFd
	}
	return f.f.Fd()
}

// do runs an operation that makes the file at least `size` bytes long.
func (f *file) do(op string, transfer bool, size int64, run func() error) error {
	if err := f.mount.begin(f.disk, op, f.f.Name(), transfer); err != nil {
		return err
	}
	defer f.mount.end()
	if size > 0 && f.disk.isFull() {
		if now, err := f.f.Size(); err == nil && size > now {
			return &fs.PathError{Op: op, Path: f.f.Name(), Err: vfs.ErrNoSpace}
		}
	}
	return run()
}

func (f *file) ReadAt(p []byte, off int64) (n int, err error) {
	f.awaitPages(off, int64(len(p)))
	err = f.do("read", true, 0, func() error {
		n, err = f.f.ReadAt(p, off)
		f.disk.observe("read", f.f.Name(), n)
		return err
	})
	return n, err
}

func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	if c := f.cache(); c != nil {
		f.awaitPages(off-off%vfs.BlockSize, off%vfs.BlockSize) // the kernel reads a page before it changes a part of it
		c.each(f.Name(), off, int64(len(p)), func(p page) { c.readyAt[p] = time.Now() })
	}
	err = f.do("write", true, off+int64(len(p)), func() error {
		n, err = f.f.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f *file) Size() (size int64, err error) {
	err = f.do("stat", false, 0, func() error {
		size, err = f.f.Size()
		return err
	})
	return size, err
}

func (f *file) Truncate(size int64) error {
	return f.do("truncate", false, size, func() error { return f.f.Truncate(size) })
}

func (f *file) Allocate(size int64) error {
	return f.do("allocate", false, size, func() error { return f.f.Allocate(size) })
}

func (f *file) Forget(off, n int64) error {
	if c := f.cache(); c != nil {
		c.each(f.Name(), off, n, func(p page) { delete(c.readyAt, p) })
	}
	return f.do("fadvise", false, 0, func() error { return f.f.Forget(off, n) })
}

func (f *file) StartWriteback(off, n int64) {
	if f.disk.storage != Durable {
		return
	}
	_ = f.do("write", false, 0, func() error { // the next Sync reports errors
		f.f.StartWriteback(off, n)
		return nil
	})
}
