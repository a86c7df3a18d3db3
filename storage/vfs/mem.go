package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"
)

// BlockSize is the size of the blocks that CrashClone keeps or loses, in bytes.
const BlockSize = 4096

// Mem is a file system in memory that can simulate a power cut (CrashClone). Create one with NewMem.
//
// Each file is stored twice: `cache` has the contents that reads return, and `disk` has the contents
// that were synced. One lock guards the whole file system.
type Mem struct {
	rules Rules
	top   FS // serves the operations that open files can prevent

	mu    sync.Mutex
	root  *memNode
	locks map[string]bool
	// `used` is the total size of all files in bytes, and `capacity` is the limit for this size. A
	// capacity of 0 means no limit.
	capacity, used int64
	clock          int64            // in seconds; every change adds 1, and the new value is the modification time of the changed file
	now            func() time.Time // replaces `clock` unless it is nil
}

type memNode struct {
	isDir bool
	// handles counts the open Files, and holders the calls of Hold.
	handles, holders int
	deniesWrites     bool
	// fields of a file
	cache, disk []byte
	dirty       map[int64]struct{} // blocks written since the last sync
	resized     bool               // size changed since the last sync
	// fields of a directory
	names, diskNames map[string]*memNode
	modTime          time.Time
}

var _ FS = (*Mem)(nil)

// NewMem returns an empty file system with a root directory.
func NewMem() *Mem {
	m := &Mem{root: newDirNode(), locks: map[string]bool{}}
	return m.WithRules(Rules(defaultRules))
}

// NewMemWithClock is like NewMem, but modification times come from now.
func NewMemWithClock(now func() time.Time) *Mem {
	m := NewMem()
	m.now = now
	return m
}

func newDirNode() *memNode {
	return &memNode{isDir: true, names: map[string]*memNode{}, diskNames: map[string]*memNode{}}
}

// SetCapacity limits the total size of all files. A write that would exceed the limit writes only the
// part that fits, and fails with ErrNoSpace.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.capacity = bytes
}

func clean(name string) string {
	return strings.TrimPrefix(path.Clean("/"+strings.ReplaceAll(name, `\`, "/")), "/")
}

func (m *Mem) lookup(name string) *memNode {
	n := m.root
	if name = clean(name); name == "" {
		return n
	}
	for part := range strings.SplitSeq(name, "/") {
		if n == nil || !n.isDir {
			return nil
		}
		n = n.names[m.spelled(n, part)]
	}
	return n
}

func (m *Mem) parent(name string) (*memNode, string) {
	dir, base := path.Split(clean(name))
	p := m.lookup(dir)
	if p == nil || !p.isDir {
		return nil, base
	}
	return p, m.spelled(p, base)
}

func pathErr(op, name string, err error) error { return &fs.PathError{Op: op, Path: name, Err: err} }

func (m *Mem) touch(n *memNode) {
	if m.now != nil {
		n.modTime = m.now()
		return
	}
	m.clock++
	n.modTime = time.Unix(m.clock, 0)
}

func (m bareMem) OpenFile(name string, flag int) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, base := m.parent(name)
	if p == nil || base == "" {
		return nil, pathErr("open", name, fs.ErrNotExist)
	}
	n := p.names[base]
	switch {
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathErr("open", name, fs.ErrNotExist)
	case n == nil && m.refusesName(base):
		return nil, pathErr("open", name, syscall.EINVAL)
	case n == nil:
		n = &memNode{dirty: map[int64]struct{}{}}
		p.names[base] = n
		m.touch(n)
	case flag&os.O_EXCL != 0:
		return nil, pathErr("open", name, fs.ErrExist)
	case n.isDir:
		return nil, pathErr("open", name, errIsDir)
	case n.deniesWrites && flag&os.O_RDWR != 0:
		return nil, pathErr("open", name, ErrBusy)
	}
	if flag&os.O_TRUNC != 0 {
		m.resize(n, 0)
	}
	n.handles++
	return &memFile{fs: m.Mem, n: n, name: name, writable: flag&(os.O_RDWR|os.O_WRONLY) != 0}, nil
}

func (m bareMem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, base := m.parent(name)
	if p == nil || p.names[base] == nil {
		return pathErr("remove", name, fs.ErrNotExist)
	}
	if n := p.names[base]; n.isDir && len(n.names) > 0 {
		return pathErr("remove", name, errNotEmpty)
	}
	if p.names[base].isHeld() {
		return pathErr("remove", name, ErrBusy)
	}
	m.used -= int64(len(p.names[base].cache))
	delete(p.names, base)
	return nil
}

func (m bareMem) RemoveAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p, base := m.parent(name); p != nil && p.names[base] != nil {
		if p.names[base].contains((*memNode).isHeld) {
			return pathErr("remove", name, ErrBusy)
		}
		m.used -= p.names[base].bytes()
		delete(p.names, base)
	}
	return nil
}

func (n *memNode) bytes() int64 {
	total := int64(len(n.cache))
	for _, c := range n.names {
		total += c.bytes()
	}
	return total
}

func (m bareMem) Rename(oldName, newName string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	op, ob := m.parent(oldName)
	np, nb := m.parent(newName)
	if op == nil || np == nil || op.names[ob] == nil {
		return pathErr("rename", oldName, fs.ErrNotExist)
	}
	if m.refusesName(nb) {
		return pathErr("rename", newName, syscall.EINVAL)
	}
	n := op.names[ob]
	if m.refusesRename(n, np.names[nb]) {
		return pathErr("rename", oldName, ErrBusy)
	}
	if old := np.names[nb]; old != nil && (np != op || nb != ob) {
		if old.isDir {
			return pathErr("rename", newName, fs.ErrExist)
		}
		m.used -= int64(len(old.cache))
	}
	delete(op.names, ob)
	delete(np.names, nb)
	np.names[path.Base(clean(newName))] = n
	return nil
}

// MkdirAll implements FS.
func (m *Mem) MkdirAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.root
	for part := range strings.SplitSeq(clean(name), "/") {
		if part == "" {
			continue
		}
		if m.refusesName(part) {
			return pathErr("mkdir", name, syscall.EINVAL)
		}
		c := n.names[m.spelled(n, part)]
		if c == nil {
			c = newDirNode()
			n.names[part] = c
			m.touch(c)
		}
		if !c.isDir {
			return pathErr("mkdir", name, fs.ErrExist)
		}
		n = c
	}
	return nil
}

// ReadDir implements FS.
func (m *Mem) ReadDir(name string) ([]Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.lookup(name)
	if n == nil || !n.isDir {
		return nil, pathErr("readdir", name, fs.ErrNotExist)
	}
	out := make([]Entry, 0, len(n.names))
	for k, c := range n.names {
		out = append(out, Entry{Name: k, IsDir: c.isDir})
	}
	return listing(out), nil
}

// Stat implements FS.
func (m *Mem) Stat(name string) (Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.lookup(name)
	if n == nil {
		return Info{}, pathErr("stat", name, fs.ErrNotExist)
	}
	return Info{Size: int64(len(n.cache)), ModTime: n.modTime, IsDir: n.isDir}, nil
}

// SetModTime implements FS.
func (m *Mem) SetModTime(name string, t time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.lookup(name)
	if n == nil {
		return pathErr("chtimes", name, fs.ErrNotExist)
	}
	n.modTime = t
	return nil
}

// SyncDir implements FS.
func (m *Mem) SyncDir(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.lookup(name)
	if n == nil || !n.isDir {
		return pathErr("sync", name, fs.ErrNotExist)
	}
	n.diskNames = maps.Clone(n.names)
	return nil
}

// Space implements FS. Without a capacity it returns a terabyte.
func (m *Mem) Space(string) (free, total int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.capacity == 0 {
		return 1 << 40, 1 << 40, nil
	}
	return m.capacity - m.used, m.capacity, nil
}

type memLock struct {
	m    *Mem
	name string
}

func (l memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	delete(l.m.locks, l.name)
	return nil
}

// Lock implements FS. A crash clone has no locks.
func (m *Mem) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, base := m.parent(name)
	if p == nil {
		return nil, pathErr("lock", name, fs.ErrNotExist)
	}
	if p.names[base] == nil {
		p.names[base] = &memNode{dirty: map[int64]struct{}{}}
	}
	if m.locks[clean(name)] {
		return nil, pathErr("lock", name, ErrLocked)
	}
	m.locks[clean(name)] = true
	return memLock{m, clean(name)}, nil
}

// resize sets the cached size and fills new bytes with zeros. Callers hold mu.
func (m *Mem) resize(n *memNode, size int64) {
	old := int64(len(n.cache))
	m.used += size - old
	if size < old {
		clear(n.cache[size:])
		n.cache = n.cache[:size]
		if size%BlockSize != 0 {
			n.dirty[size/BlockSize] = struct{}{}
		}
	} else {
		n.cache = resized(n.cache, int(size))
	}
	n.resized = true
	m.touch(n)
}

// OpenVolume implements FS.
func (m *Mem) OpenVolume(string) (Volume, error) {
	if m.rules != Ext4 {
		return nil, errors.ErrUnsupported
	}
	return memVolume{m}, nil
}

type memVolume struct{ m *Mem }

func (v memVolume) Sync() error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	v.m.root.syncTree()
	return nil
}

func (v memVolume) ID() string         { return fmt.Sprintf("%p", v.m) }
func (memVolume) Contains(string) bool { return true }
func (memVolume) Close() error         { return nil }

func (n *memNode) syncTree() {
	if !n.isDir {
		n.syncData()
		return
	}
	n.diskNames = maps.Clone(n.names)
	for _, c := range n.names {
		c.syncTree()
	}
}
