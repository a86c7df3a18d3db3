package vfs

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Watched is an FS that knows for how long its operations have not returned. An operation costs two atomic additions,
// and reads no clock.
type Watched struct {
	FS
	quick, slow pendingOps
}

// Watch wraps fsys.
func Watch(fsys FS) *Watched { return &Watched{FS: fsys} }

// Stall says for how long the oldest pending operation has been seen, in two classes.
type Stall struct {
	// Quick is for operations that a working disk answers at once, such as opening a file or writing to the page cache.
	Quick time.Duration
	// Slow is for operations whose time depends on the amount of data, such as syncs and removals.
	Slow time.Duration
}

// Stall returns the present values. They only grow while Stall is called at least once per second, so that a pause of the
// whole process does not count.
func (w *Watched) Stall() Stall { return Stall{w.quick.age(), w.slow.age()} }

// Probe writes and removes a small file, and syncs it if `sync` is set. A sync that returns shows that pending slow
// operations only have much to do, so their time starts again. An error is an answer too.
func (w *Watched) Probe(name string, sync bool) {
	if f, err := w.OpenFile(name, os.O_RDWR|os.O_CREATE); err == nil {
		if _, err := f.WriteAt([]byte{0}, 0); err == nil && sync {
			_ = f.Sync()
		}
		_ = f.Close()
		_ = w.Remove(name)
	}
	if sync {
		w.slow.restart()
	}
}

// pendingOps counts running operations in two generations. New operations join the current one. When the former
// generation has ended, the two change places.
type pendingOps struct {
	count   [2]atomic.Int32
	current atomic.Int32

	mu     sync.Mutex
	looked time.Time     // time of the last call of age
	waited time.Duration // for the end of the former generation
}

func (p *pendingOps) begin() *atomic.Int32 {
	c := &p.count[p.current.Load()]
	c.Add(1)
	return c
}

func (p *pendingOps) age() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, former := time.Now(), 1-p.current.Load()
	if p.count[former].Load() == 0 {
		p.current.Store(former)
		p.waited = 0
	} else {
		p.waited += min(now.Sub(p.looked), time.Second)
	}
	p.looked = now
	return p.waited
}

func (p *pendingOps) restart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waited = 0
}

// OpenFile implements FS.
func (w *Watched) OpenFile(name string, flag int) (File, error) {
	defer w.quick.begin().Add(-1)
	f, err := w.FS.OpenFile(name, flag)
	if err != nil {
		return nil, err
	}
	if flag&Direct != 0 {
		return &watchedDirectFile{watchedFile{f, w}}, nil
	}
	return &watchedFile{f, w}, nil
}

// watchedDirectFile counts its writes as slow, because they include a sync.
type watchedDirectFile struct{ watchedFile }

func (f *watchedDirectFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.w.slow.begin().Add(-1)
	return f.File.WriteAt(p, off)
}

// Remove implements FS.
func (w *Watched) Remove(name string) error {
	defer w.slow.begin().Add(-1)
	return w.FS.Remove(name)
}

// RemoveAll implements FS.
func (w *Watched) RemoveAll(name string) error {
	defer w.slow.begin().Add(-1)
	return w.FS.RemoveAll(name)
}

// Rename implements FS.
func (w *Watched) Rename(oldName, newName string) error {
	defer w.slow.begin().Add(-1)
	return w.FS.Rename(oldName, newName)
}

// MkdirAll implements FS.
func (w *Watched) MkdirAll(name string) error {
	defer w.quick.begin().Add(-1)
	return w.FS.MkdirAll(name)
}

// ReadDir implements FS.
func (w *Watched) ReadDir(name string) ([]Entry, error) {
	defer w.slow.begin().Add(-1)
	return w.FS.ReadDir(name)
}

// Stat implements FS.
func (w *Watched) Stat(name string) (Info, error) {
	defer w.quick.begin().Add(-1)
	return w.FS.Stat(name)
}

// SetModTime implements FS.
func (w *Watched) SetModTime(name string, t time.Time) error {
	defer w.slow.begin().Add(-1)
	return w.FS.SetModTime(name, t)
}

// SyncDir implements FS.
func (w *Watched) SyncDir(name string) error {
	defer w.slow.begin().Add(-1)
	return w.FS.SyncDir(name)
}

// Space implements FS.
func (w *Watched) Space(name string) (free, total int64, err error) {
	defer w.quick.begin().Add(-1)
	return w.FS.Space(name)
}

// OpenVolume implements FS.
func (w *Watched) OpenVolume(dir string) (Volume, error) {
	v, err := w.FS.OpenVolume(dir)
	if err != nil {
		return nil, err
	}
	return &watchedVolume{v, w}, nil
}

type watchedVolume struct {
	Volume
	w *Watched
}

func (v *watchedVolume) Sync() error {
	defer v.w.slow.begin().Add(-1)
	return v.Volume.Sync()
}

func (v *watchedVolume) Contains(name string) bool {
	defer v.w.quick.begin().Add(-1)
	return v.Volume.Contains(name)
}

type watchedFile struct {
	File
	w *Watched
}

func (f *watchedFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.w.quick.begin().Add(-1)
	return f.File.ReadAt(p, off)
}

func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.w.quick.begin().Add(-1)
	return f.File.WriteAt(p, off)
}

func (f *watchedFile) Size() (int64, error) {
	defer f.w.quick.begin().Add(-1)
	return f.File.Size()
}

func (f *watchedFile) Truncate(size int64) error {
	defer f.w.slow.begin().Add(-1)
	return f.File.Truncate(size)
}

func (f *watchedFile) Allocate(size int64) error {
	defer f.w.slow.begin().Add(-1)
	return f.File.Allocate(size)
}

func (f *watchedFile) Sync() error {
	defer f.w.slow.begin().Add(-1)
	return f.File.Sync()
}

func (f *watchedFile) StartWriteback(off, n int64) {
	defer f.w.slow.begin().Add(-1)
	f.File.StartWriteback(off, n)
}

func (f *watchedFile) StartRead(off, n int64) {
	defer f.w.slow.begin().Add(-1)
	f.File.StartRead(off, n)
}

func (f *watchedFile) Load(off, n int64) {
	defer f.w.quick.begin().Add(-1)
	f.File.Load(off, n)
}

func (f *watchedFile) Close() error {
	defer f.w.slow.begin().Add(-1)
	return f.File.Close()
}
