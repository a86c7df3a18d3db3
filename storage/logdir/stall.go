package logdir

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// stalledAfter is the age of a pending operation from which nobody else waits for its directory.
	stalledAfter = 500 * time.Millisecond
	// StallInterval is the time between two calls of Stalled while somebody waits.
	StallInterval = 50 * time.Millisecond
	probeFile     = privatefile.Probe
)

// Stall returns for how long operations in the directory have not returned. It does no I/O.
func (d *Dir) Stall() vfs.Stall { return d.watched.Stall() }

// Stalled reports whether an operation in the directory takes so long that work on other directories should not wait for it.
func (d *Dir) Stalled() bool {
	s := d.Stall()
	return max(s.Quick, s.Slow) >= stalledAfter
}

// Probe returns when the disk has answered a small write, and a sync if `sync` is set. See vfs.Watched.Probe.
func (d *Dir) Probe(sync bool) { d.watched.Probe(d.Path+"/"+probeFile, sync) }

// eachWorking does periodic work in one directory after the other. If a directory stalls, its work continues in the
// background, and the directory is left out until that work has ended.
func (s *Set) eachWorking(dirs []*Dir, work func(*Dir)) {
	for _, d := range dirs {
		if len(s.dirs) == 1 {
			work(d)
		} else if d.working.TryLock() {
			d.workUnlessStalled(work)
		}
	}
}

func (d *Dir) workUnlessStalled(work func(*Dir)) {
	await(func() {
		defer d.working.Unlock()
		work(d)
	}, d.Stalled)
}

// await runs work on another goroutine. It returns true when the work has ended, and false if giveUp returns true first.
func await(work func(), giveUp func() bool) bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	return Await(done, giveUp)
}

// Await returns true when it can receive from `done`, and false if giveUp returns true first. It calls giveUp every
// StallInterval.
func Await(done <-chan struct{}, giveUp func() bool) bool {
	look := time.NewTicker(StallInterval)
	defer look.Stop()
	for {
		select {
		case <-done:
			return true
		case <-look.C:
			if giveUp() {
				return false
			}
		}
	}
}

// unlessStalled does work in d for a partition that may be in another directory. If d stalls, it returns an error, and the
// work continues in the background.
func (s *Set) unlessStalled(d *Dir, work func() error) error {
	if len(s.dirs) == 1 {
		return work()
	}
	if !d.Stalled() {
		var err error
		if await(func() { err = work() }, d.Stalled) {
			return err
		}
	}
	return fmt.Errorf("%s has a deleted partition of this name, and does not answer", d.Path)
}

// awaitAnswer returns an error if the disk does not answer a small write in time. A timeout of 0 skips the test.
func (d *Dir) awaitAnswer(timeout time.Duration) error {
	if timeout > 0 && !await(func() { d.Probe(false) }, func() bool { s := d.Stall(); return max(s.Quick, s.Slow) >= timeout }) {
		return fmt.Errorf("the disk has not answered for %v (log.dir.failure.timeout.ms)", timeout)
	}
	return nil
}

// awaitWork waits for the work that eachWorking and tickLog have left running in online directories.
func (s *Set) awaitWork() {
	for _, d := range s.OnlineDirs() {
		d.working.Lock()
		defer d.working.Unlock()
		d.ticks.Wait()
	}
}

// withoutVolume is the file system of a disk that hangs at the start. Opening its volume would hang too.
type withoutVolume struct{ vfs.FS }

func (withoutVolume) OpenVolume(string) (vfs.Volume, error) { return nil, errors.ErrUnsupported }
