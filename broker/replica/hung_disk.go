package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// An operation on a disk cannot be cancelled, so the rest of the broker goes on without the goroutine that waits for it:
//
//	stalled  after 0.5 s: the metadata (steps.go), periodic work, reports and metrics no longer wait for the disk
//	hangs    after 5 s: if there are other disks, requests for this one are refused, so that they block no connection
//	failed   after log.dir.failure.timeout.ms: the controller elects other leaders
//
// Each disk also has its own fetchers.

const (
	hangInterval = 500 * time.Millisecond // time between two looks at the disks
	hangsAfter   = 5 * time.Second
	// shortestTimeout is the lower limit of log.dir.failure.timeout.ms for this purpose. Working disks stall for less.
	shortestTimeout = 2 * time.Second
	// stallGraceMs is the time after a stall of the leader's disk in which its followers can catch up.
	stallGraceMs = 3000
	// stopGrace is the time for which each part of a shutdown waits although a disk hangs.
	stopGrace = 500 * time.Millisecond
)

var errDiskHangs = fmt.Errorf("%w: its disk does not answer", ErrOffline)

// HangTimeout returns the time after which a disk that does not answer has failed.
func HangTimeout(v *configs.Values) time.Duration {
	return max(v.Time(prop.LogDirFailureTimeoutMs, time.Millisecond), shortestTimeout)
}

// HungDir returns the path of a log directory that hangs and has not failed yet, or "".
func (ds *Disks) HungDir() string {
	for _, d := range ds.all {
		if d.hangs.Load() && d.Err() == nil {
			return d.Path
		}
	}
	return ""
}

// watchHangs calls checkDisks until the manager stops.
func (ds *Disks) watchHangs() {
	for ds.workers.Pause(hangInterval) {
		ds.checkDisks()
	}
}

// checkDisks finds the disks that hang, and takes them offline after log.dir.failure.timeout.ms. It does no I/O.
func (ds *Disks) checkDisks() {
	timeout := HangTimeout(ds.broker.Load())
	soon := min(hangsAfter, timeout/2)
	for _, d := range ds.all {
		s := d.Stall()
		if s.Quick >= hangInterval || s.Slow >= soon {
			d.stalledAt.Store(ds.monotonic())
		}
		d.hangs.Store(s.Quick >= soon || s.Slow >= timeout)
		if max(s.Quick, s.Slow) >= timeout {
			ds.logs.FailDir(d.Dir, fmt.Errorf("the disk has not answered for %v (log.dir.failure.timeout.ms)", timeout))
		} else if s.Slow >= soon && d.Err() == nil && d.probing.CompareAndSwap(false, true) { // a sync may just have much to write
			go func() {
				defer d.probing.Store(false)
				d.Probe(true)
			}()
		}
	}
}

func (d *disk) stalledRecently(now int64) bool {
	at := d.stalledAt.Load()
	return at != 0 && now-at < stallGraceMs
}

func (ds *Disks) anyStalled() bool {
	return slices.ContainsFunc(ds.all, func(d *disk) bool { return d.Stalled() })
}

// separated reports whether there is another disk to protect from one that hangs.
func (ds *Disks) separated() bool { return ds.supervised && len(ds.all) > 1 }

// Stalled reports whether a call that needs the partition's log could wait for long. A sync in the background
// counts only when it has lasted as long as checkDisks allows.
func (p *Partition) Stalled() bool {
	d := p.disk()
	return d != nil && d.stalledRecently(p.m.opts.Monotonic())
}

// lockUnlessStalled locks p.mu, for callers that also work for other disks. It returns false if the lock's holder waits for a
// stalled disk. The followers are then checked, and the reports repeated, when the lock is free again.
func (p *Partition) lockUnlessStalled() bool {
	switch {
	case !p.m.disks.separated():
		p.mu.Lock()
		return true
	case p.mu.TryLock():
		return true
	case p.blocked.Load() > 0:
		return false
	}
	locked, gaveUp := make(chan struct{}), make(chan struct{})
	go func() {
		p.mu.Lock()
		select {
		case locked <- struct{}{}:
		case <-gaveUp:
			p.blocked.Add(-1)
			p.mu.Unlock()
			p.checkFollowers()
			p.m.reporter.enqueue(p)
		}
	}()
	if logdir.Await(locked, p.m.disks.anyStalled) {
		return true
	}
	p.blocked.Add(1)
	close(gaveUp)
	return false
}

// openedUnlessStalled is opened() for a fetch, which also reads other disks and cannot be interrupted. It returns an error if
// the log is being opened, or is locked, while its disk stalls.
func (p *Partition) openedUnlessStalled() (*partlog.Log, error) {
	if l := p.log.Load(); !p.m.disks.separated() || l != nil && !l.Busy() {
		return p.opened()
	}
	stalled := func() bool {
		if d := p.disk(); d != nil {
			return d.Stalled()
		}
		return slices.ContainsFunc(p.m.disks.all, func(d *disk) bool { return d.Err() == nil && d.Stalled() })
	}
	err, ok := runUnless(stalled, func() error {
		l, err := p.opened()
		if err == nil {
			l.StartOffset() // waits for the lock
		}
		return err
	})
	if !ok {
		return nil, errDiskHangs
	}
	if err != nil {
		return nil, err
	}
	return p.opened()
}

// runUnless calls f on another goroutine and returns its result. It returns false if giveUp returns true first.
func runUnless[T any](giveUp func() bool, f func() T) (result T, ok bool) {
	var got T
	done := make(chan struct{})
	go func() {
		defer close(done)
		got = f()
	}()
	if !logdir.Await(done, giveUp) {
		return result, false
	}
	return got, true
}

// unlessHangs is for background tasks that serve all disks. It calls f and returns its result, or returns false if a disk
// begins to hang meanwhile. f then continues in the background. If p is not nil and its disk hangs, f is not called.
func unlessHangs[T any](ds *Disks, p *Partition, f func() T) (result T, ok bool) {
	if !ds.separated() {
		return f(), true
	}
	if p != nil && errors.Is(p.refusal(), ErrOffline) {
		return result, false
	}
	working := slices.DeleteFunc(slices.Clone(ds.all), func(d *disk) bool { return d.hangs.Load() })
	ds.workers.Add(1)
	return runUnless(func() bool { return slices.ContainsFunc(working, func(d *disk) bool { return d.hangs.Load() }) }, func() T {
		defer ds.workers.Done()
		return f()
	})
}

// giveUpAtStop reports whether one of the disks hangs. It takes such a disk offline, because a shutdown must not last until
// log.dir.failure.timeout.ms.
func (ds *Disks) giveUpAtStop(disks []*disk) (hangs bool) {
	ds.checkDisks()
	for _, d := range disks {
		if d.hangs.Load() {
			ds.logs.FailDir(d.Dir, errors.New("the disk does not answer during the shutdown"))
			hangs = true
		}
	}
	return hangs
}

// StopUnlessHung runs a part of the broker's shutdown. If a disk hangs, it returns without waiting for the end of that part.
func (ds *Disks) StopUnlessHung(part func()) {
	if !ds.supervised {
		part()
		return
	}
	began := time.Now()
	runUnless(func() bool { return ds.giveUpAtStop(ds.all) && time.Since(began) >= stopGrace }, func() bool {
		part()
		return true
	})
}

// CloseLogs closes the log directories after Close, except for those that hang.
func (ds *Disks) CloseLogs(brokerEpoch int64, hw func(ids.TopicPartition) (ids.Offset, bool)) error {
	online := func() []*disk {
		return slices.DeleteFunc(slices.Clone(ds.all), func(d *disk) bool { return d.Err() != nil })
	}
	if ds.separated() { // an idle disk may hang too, and must not keep the others from being closed
		var probes sync.WaitGroup
		for _, d := range online() {
			probes.Go(func() {
				runUnless(func() bool { return ds.giveUpAtStop([]*disk{d}) }, func() bool {
					d.Probe(false)
					return true
				})
			})
		}
		probes.Wait()
	}
	rest := online()
	err, ok := runUnless(func() bool { return ds.giveUpAtStop(rest) }, func() error { return ds.logs.Close(brokerEpoch, hw) })
	if !ok {
		return errDiskHangs
	}
	return err
}
