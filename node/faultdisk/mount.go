package faultdisk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/storage/vfs"
)

var errCrashed = errors.New("the node has crashed")

// Mount is the file system of one run of a node. It has only the directories of its disks.
type Mount struct {
	disks   []*Disk
	stores  []vfs.FS      // of the disks, at the time of NewMount
	crashed chan struct{} // closed by Crash

	running bubble.RWMutex // operations hold it for reading, so that Crash can wait for them
	dead    bool

	mu   sync.Mutex
	open map[*handle]struct{}
}

var _ vfs.FS = (*Mount)(nil)

// NewMount returns a file system on the disks. It must be closed.
func NewMount(disks []*Disk) *Mount {
	m := &Mount{disks: disks, crashed: make(chan struct{}), open: map[*handle]struct{}{}}
	for _, d := range disks {
		m.stores = append(m.stores, d.fs)
	}
	return m
}

// Crash makes all operations fail, also those that hang. When it returns, nothing more reaches the disks.
func (m *Mount) Crash() {
	m.running.Lock()
	defer m.running.Unlock()
	if !m.dead {
		m.dead = true
		close(m.crashed)
	}
}

// Close calls Crash, and releases the files and locks that are still open, as the end of a process does.
func (m *Mount) Close() {
	m.Crash()
	m.mu.Lock()
	open := m.open
	m.open = nil
	m.mu.Unlock()
	for h := range open {
		_ = h.inner.Close() // their owner has ended
	}
}

// begin admits one operation on d. If it returns nil, the caller must call end. Only a transfer of data is delayed.
func (m *Mount) begin(d *Disk, op, name string, transfer bool) error {
	if d.fault.Load() != nil {
		if err := m.applyFault(d, op, transfer); err != nil {
			return &fs.PathError{Op: op, Path: name, Err: err}
		}
	}
	m.running.RLock()
	if m.dead {
		m.running.RUnlock()
		return &fs.PathError{Op: op, Path: name, Err: errCrashed}
	}
	return nil
}

func (m *Mount) end() { m.running.RUnlock() }

// applyFault waits as long as the fault of d demands, and returns the error that the fault causes.
func (m *Mount) applyFault(d *Disk, op string, transfer bool) error {
	for f := d.fault.Load(); f != nil; f = d.fault.Load() {
		var delayed <-chan time.Time
		switch {
		case f.Fails:
			return syscall.EIO
		case f.Hangs:
		case f.QuickReads && op == "read":
			return nil
		case f.Delay > 0 && transfer:
			delayed = time.After(f.Delay)
		default:
			return nil
		}
		select {
		case <-f.ended:
		case <-delayed:
			return nil
		case <-m.crashed:
			return errCrashed
		}
	}
	return nil
}

// do runs an operation on the disk that holds name.
func (m *Mount) do(op, name string, transfer bool, f func(*Disk, vfs.FS) error) error {
	for i, d := range m.disks {
		if rest, ok := strings.CutPrefix(name, d.dir); !ok || rest != "" && !os.IsPathSeparator(rest[0]) {
			continue
		}
		if err := m.begin(d, op, name, transfer); err != nil {
			return err
		}
		defer m.end()
		return f(d, m.stores[i])
	}
	return &fs.PathError{Op: op, Path: name, Err: fs.ErrNotExist}
}

// OpenFile implements vfs.FS.
func (m *Mount) OpenFile(name string, flag int) (out vfs.File, err error) {
	err = m.do("open", name, false, func(d *Disk, s vfs.FS) error {
		d.observe("open", name, 0)
		f, err := s.OpenFile(name, flag)
		if err == nil {
			out = &file{m.track(d, f), f}
		}
		return err
	})
	return out, err
}

// Remove implements vfs.FS.
func (m *Mount) Remove(name string) error {
	return m.do("remove", name, false, func(_ *Disk, s vfs.FS) error { return s.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (m *Mount) RemoveAll(name string) error {
	return m.do("remove", name, false, func(_ *Disk, s vfs.FS) error { return s.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (m *Mount) Rename(oldName, newName string) error {
	return m.do("rename", oldName, false, func(_ *Disk, s vfs.FS) error { return s.Rename(oldName, newName) })
}

// MkdirAll implements vfs.FS.
func (m *Mount) MkdirAll(name string) error {
	return m.do("mkdir", name, false, func(d *Disk, s vfs.FS) error {
		if d.isFull() {
			if _, err := s.Stat(name); err != nil {
				return &fs.PathError{Op: "mkdir", Path: name, Err: vfs.ErrNoSpace}
			}
		}
		return s.MkdirAll(name)
	})
}

// ReadDir implements vfs.FS.
func (m *Mount) ReadDir(name string) (list []vfs.Entry, err error) {
	err = m.do("readdir", name, false, func(d *Disk, s vfs.FS) error {
		d.observe("readdir", name, 0)
		list, err = s.ReadDir(name)
		return err
	})
	return list, err
}

// Stat implements vfs.FS.
func (m *Mount) Stat(name string) (info vfs.Info, err error) {
	err = m.do("stat", name, false, func(d *Disk, s vfs.FS) error {
		d.observe("stat", name, 0)
		info, err = s.Stat(name)
		return err
	})
	return info, err
}

// SetModTime implements vfs.FS.
func (m *Mount) SetModTime(name string, t time.Time) error {
	return m.do("chtimes", name, false, func(_ *Disk, s vfs.FS) error { return s.SetModTime(name, t) })
}

// SyncDir implements vfs.FS.
func (m *Mount) SyncDir(name string) error {
	return m.do("sync", name, true, func(d *Disk, s vfs.FS) error {
		if d.storage == Temporary {
			_, err := s.Stat(name)
			return err
		}
		return s.SyncDir(name)
	})
}

// Lock implements vfs.FS.
func (m *Mount) Lock(name string) (lock io.Closer, err error) {
	err = m.do("lock", name, false, func(d *Disk, s vfs.FS) error {
		l, err := s.Lock(name)
		if err == nil {
			lock = m.track(d, l)
		}
		return err
	})
	return lock, err
}

// Space implements vfs.FS.
func (m *Mount) Space(name string) (free, total int64, err error) {
	err = m.do("statfs", name, false, func(d *Disk, s vfs.FS) error {
		if free, total, err = s.Space(name); d.isFull() {
			free = 0
		}
		return err
	})
	return free, total, err
}

// OpenVolume implements vfs.FS.
func (m *Mount) OpenVolume(dir string) (out vfs.Volume, err error) {
	err = m.do("open", dir, false, func(d *Disk, s vfs.FS) error {
		v, err := s.OpenVolume(dir)
		if err == nil {
			out = &volume{m.track(d, v), v}
		}
		return err
	})
	return out, err
}

// Hold is vfs.Mem.Hold. The file stays held when the Mount ends.
func (m *Mount) Hold(name string) (release func(), err error) {
	err = m.do("open", name, false, func(_ *Disk, s vfs.FS) error {
		mem, ok := s.(*vfs.Mem)
		if !ok {
			return errors.ErrUnsupported
		}
		release, err = mem.Hold(name)
		return err
	})
	return release, err
}
