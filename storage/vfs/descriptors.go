package vfs

import (
	"errors"
	"math"
	"sync"
	"syscall"
)

// RanOut reports whether an operation failed because the process or the machine can open no more files.
func RanOut(err error) bool { return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) }

// Descriptors limits how many PooledFiles keep their descriptor between two operations. The limit shrinks when the process
// runs out of descriptors, for example because of many connections, and grows again afterwards.
type Descriptors struct {
	most int

	mu    sync.Mutex // locked after PooledFile.mu; it is not held during I/O
	limit int
	kept  map[*PooledFile]struct{}
}

// NewDescriptors returns a limit of `most` descriptors; 0 means no limit until the process runs out of them.
func NewDescriptors(most int) *Descriptors {
	if most <= 0 {
		most = math.MaxInt32
	}
	return &Descriptors{most: most, limit: most, kept: map[*PooledFile]struct{}{}}
}

const (
	// candidates is the number of files that are examined to find one whose descriptor can be taken.
	candidates = 4
	// minLimit is the limit below which a shortage does not push the files. Otherwise connections could take all descriptors.
	minLimit = 16
	// spare is the number of descriptors that Adjust keeps free for connections and for files that are open briefly.
	spare = 16
)

// admit reports whether f may keep its descriptor. At the limit, f takes the place of a file that was not used recently.
// The caller holds f.mu.
func (d *Descriptors) admit(f *PooledFile) bool {
	d.mu.Lock()
	var victim *PooledFile
	if len(d.kept) == d.limit {
		victim = d.pick(candidates, func(c *PooledFile) bool {
			used := c.used
			c.used = false
			return !used && !c.mustSync()
		})
	}
	admitted := len(d.kept) < d.limit
	if admitted {
		d.kept[f] = struct{}{}
	}
	d.mu.Unlock()
	if victim != nil {
		victim.closeDescriptor()
		victim.mu.Unlock()
	}
	return admitted
}

// pick examines up to n random files. It removes the first one that is not in use and is suitable, and returns it with
// its lock held. The caller holds d.mu.
func (d *Descriptors) pick(n int, suitable func(*PooledFile) bool) *PooledFile {
	for c := range d.kept {
		if n--; n < 0 {
			break
		}
		if !c.mu.TryLock() {
			continue
		}
		if c.users == 0 && !c.pinned && !c.shared() && suitable(c) {
			delete(d.kept, c)
			c.kept = false
			return c
		}
		c.mu.Unlock()
	}
	return nil
}

func (d *Descriptors) remove(f *PooledFile) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if delete(d.kept, f); len(d.kept) == 0 {
		d.kept = map[*PooledFile]struct{}{} // a map does not shrink
	}
}

// shrink lowers the limit by a quarter, and closes descriptors until it is met. It closes at least `least` of them if
// that is possible, and returns their number. It needs no free descriptor.
func (d *Descriptors) shrink(least int) (closed int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limit = min(d.limit, max(len(d.kept)*3/4, minLimit))
	for ; closed < least || len(d.kept) > d.limit; closed++ {
		victim := d.pick(len(d.kept), func(*PooledFile) bool { return true })
		if victim == nil {
			break
		}
		d.mu.Unlock()
		victim.closeDescriptor()
		victim.mu.Unlock()
		d.mu.Lock()
	}
	return closed
}

// retry repeats an operation that lacks a descriptor, as long as descriptors can be closed for it.
func (d *Descriptors) retry(op func() error) error {
	err := op()
	for tries := 0; RanOut(err) && tries < 3 && d.shrink(1) > 0; tries++ {
		err = op()
	}
	return err
}

// Adjust must be called periodically. It opens a file several times to find out whether the process has free descriptors,
// because a connection that cannot be accepted does not report this. It then lowers or raises the limit.
func (d *Descriptors) Adjust(fsys FS, name string) {
	d.mu.Lock()
	small := len(d.kept) <= minLimit && d.limit == d.most
	d.mu.Unlock()
	if small {
		return
	}
	if !canOpen(fsys, name, spare) {
		d.shrink(0)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limit += min(spare/2+d.limit/64, d.most-d.limit)
}

// canOpen reports whether there are descriptors to open a file n times.
func canOpen(fsys FS, name string, n int) bool {
	for range n {
		f, err := fsys.OpenFile(name, 0)
		if err != nil {
			return !RanOut(err)
		}
		defer f.Close()
	}
	return true
}
