// Package faultdisk has the disks of a cluster in one process. A Disk holds one directory, on the real file system or
// in memory, and can be slow, hang, fill up, fail and lose power. A Mount is the view that one run of a node has of its
// disks; it ends when the node crashes.
package faultdisk

import (
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/storage/vfs"
)

// Fault is the condition of a disk. The zero value is a healthy disk.
type Fault struct {
	Delay      time.Duration // of every read, write and sync
	SyncDelay  time.Duration // of every sync of a file, in addition
	QuickReads bool          // Delay spares reads, as the page cache does
	Hangs      bool          // every operation blocks
	Full       bool          // no file can grow, and no directory can be created
	Fails      bool          // every operation fails with EIO
	// ColdBytesPerSecond gives the disk a page cache that keeps pages only for CachedFor. The disk reads other pages at this
	// rate, one request at a time.
	ColdBytesPerSecond int
	// ColdLatency is added to each of those reads, and does not delay the next one, as on a cloud volume.
	ColdLatency time.Duration
}

type activeFault struct {
	Fault
	ended chan struct{}
	cache *pageCache // nil unless the disk is cold
}

// Storage says where a disk keeps its files.
type Storage int

const (
	// Durable is the real file system.
	Durable Storage = iota
	// Temporary is the real file system without syncs, for files that nobody reads after a crash of the machine.
	Temporary
	// Memory is a file system in memory. Only this storage can lose power.
	Memory
)

// Disk holds one directory. SetFault may be called at any time, LosePower and Wipe only while no Mount uses the disk.
type Disk struct {
	dir     string
	storage Storage
	rules   vfs.Rules // "" means the default of vfs.NewMem
	now     func() time.Time
	fs      vfs.FS
	fault   atomic.Pointer[activeFault] // nil while the disk is healthy

	observer atomic.Pointer[func(Read)] // may be nil
}

// New returns the disk of a directory, which it creates if necessary. Files in memory get their modification times from now.
func New(dir string, s Storage, now func() time.Time) (*Disk, error) {
	d := &Disk{dir: dir, storage: s, now: now, fs: vfs.OS}
	return d, d.create()
}

func (d *Disk) create() error {
	if d.storage != Memory {
		return d.fs.MkdirAll(d.dir)
	}
	m := vfs.NewMemWithClock(d.now)
	d.fs = m
	if err := m.MkdirAll(d.dir); err != nil {
		return err
	}
	d.SetRules(d.rules)
	for dir := d.dir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) { // a mount point survives a power cut
		if err := m.SyncDir(filepath.Dir(dir)); err != nil {
			return err
		}
	}
	return m.SyncDir("/") // on Windows, the drive is a folder in it
}

// SetRules makes a disk in memory imitate a file system; "" changes nothing. No Mount may use the disk.
func (d *Disk) SetRules(r vfs.Rules) {
	if m, ok := d.fs.(*vfs.Mem); ok && r != "" {
		d.rules, d.fs = r, m.WithRules(r)
	}
}

// Dir returns the directory of the disk.
func (d *Disk) Dir() string { return d.dir }

// SetFault replaces the condition of the disk. Operations that wait continue under the new condition.
func (d *Disk) SetFault(f Fault) {
	var next *activeFault
	if f != (Fault{}) {
		next = &activeFault{Fault: f, ended: make(chan struct{})}
	}
	if f.ColdBytesPerSecond > 0 {
		next.cache = &pageCache{bytesPerSecond: f.ColdBytesPerSecond, latency: f.ColdLatency, readyAt: map[page]time.Time{}}
	}
	if old := d.fault.Swap(next); old != nil {
		close(old.ended)
	}
}

// SetCapacity gives the disk a size in bytes; 0 means no limit. It has no effect unless the disk is in memory.
func (d *Disk) SetCapacity(bytes int64) {
	if m, ok := d.fs.(*vfs.Mem); ok {
		m.SetCapacity(bytes)
	}
}

// LosePower drops everything that was not synced. It has no effect unless the disk is in memory.
func (d *Disk) LosePower() {
	if m, ok := d.fs.(*vfs.Mem); ok {
		d.fs = m.CrashClone(0, rand.New(rand.NewPCG(0, 0)))
	}
}

// Wipe replaces the disk by a healthy, empty one.
func (d *Disk) Wipe() error {
	d.SetFault(Fault{})
	if err := d.fs.RemoveAll(d.dir); err != nil {
		return err
	}
	return d.create()
}

// Close frees the files in memory, once no Mount refers to them. Afterwards only SetFault and Dir may be called.
func (d *Disk) Close() { d.fs = nil }

func (d *Disk) isFull() bool {
	f := d.fault.Load()
	return f != nil && f.Full
}
