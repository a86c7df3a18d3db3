package disks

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
)

// An operation on a disk cannot be cancelled, so the broker continues without the goroutine that waits for it:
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

// HangTimeout returns the time after which a disk that does not answer has failed.
func HangTimeout(v *configs.Values) time.Duration {
	return max(v.Time(prop.LogDirFailureTimeoutMs, time.Millisecond), shortestTimeout)
}

// HungDir returns the path of a log directory that hangs and has not failed yet, or "".
func (ds *Set) HungDir() string {
	for _, d := range ds.all {
		if d.hangs.Load() && d.Err() == nil {
			return d.Path
		}
	}
	return ""
}

// watchHangs calls checkDisks until the workers stop.
func (ds *Set) watchHangs() {
	for ds.opts.Workers.Pause(hangInterval) {
		ds.checkDisks()
	}
}

// checkDisks finds the disks that hang, and takes them offline after log.dir.failure.timeout.ms. It does no I/O.
func (ds *Set) checkDisks() {
	timeout := HangTimeout(ds.opts.Config())
	soon := min(hangsAfter, timeout/2)
	for _, d := range ds.all {
		s := d.Stall()
		if s.Quick >= hangInterval || s.Slow >= soon {
			d.stalledAt.Store(ds.opts.Monotonic())
		}
		d.hangs.Store(s.Quick >= soon || s.Slow >= timeout)
		if max(s.Quick, s.Slow) >= timeout {
			err := fmt.Errorf("the disk has not answered for %v (log.dir.failure.timeout.ms)", timeout)
			ds.opts.Logs.FailDir(d.Dir, err)
		} else if s.Slow >= soon && d.Err() == nil && d.BeginProbe() { // a sync may just have much to write
			go func() {
				defer d.EndProbe()
				d.Probe(true)
			}()
		}
	}
}

// Hangs reports whether the disk has not responded for so long that requests should not wait for it.
func (d *Disk) Hangs() bool { return d.hangs.Load() }

// BeginProbe reserves the disk for a call of Probe. It returns false if an earlier probe has not returned yet.
// Otherwise the caller must call EndProbe.
func (d *Disk) BeginProbe() bool { return d.probing.CompareAndSwap(false, true) }

// EndProbe allows the next probe.
func (d *Disk) EndProbe() { d.probing.Store(false) }

// StalledRecently reports whether appends or reads have stalled in the 3 s before `now`, a monotonic time in ms.
func (d *Disk) StalledRecently(now int64) bool {
	at := d.stalledAt.Load()
	return at != 0 && now-at < stallGraceMs
}

// AnyStalled reports whether an operation on any disk is stalled now.
func (ds *Set) AnyStalled() bool {
	return slices.ContainsFunc(ds.all, func(d *Disk) bool { return d.Stalled() })
}

// Separated reports whether there is another disk to protect from one that hangs.
func (ds *Set) Separated() bool { return ds.opts.Supervised && len(ds.all) > 1 }

// RunUnless calls f on another goroutine and returns its result. It returns false if giveUp returns true first.
func RunUnless[T any](giveUp func() bool, f func() T) (result T, ok bool) {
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

// UnlessHangs is for background tasks that serve all disks. It calls f and returns its result, or returns false if a
// disk begins to hang meanwhile. f then continues in the background.
func UnlessHangs[T any](ds *Set, f func() T) (result T, ok bool) {
	if !ds.Separated() {
		return f(), true
	}
	working := slices.DeleteFunc(slices.Clone(ds.all), func(d *Disk) bool { return d.hangs.Load() })
	ds.opts.Workers.Add(1)
	return RunUnless(func() bool { return slices.ContainsFunc(working, (*Disk).Hangs) }, func() T {
		defer ds.opts.Workers.Done()
		return f()
	})
}

// giveUpAtStop reports whether one of the disks hangs. It takes such a disk offline, because a shutdown must not
// last until log.dir.failure.timeout.ms.
func (ds *Set) giveUpAtStop(disks []*Disk) (hangs bool) {
	ds.checkDisks()
	for _, d := range disks {
		if d.hangs.Load() {
			ds.opts.Logs.FailDir(d.Dir, errors.New("the disk stopped responding during shutdown"))
			hangs = true
		}
	}
	return hangs
}

// StopUnlessHung runs a part of the broker's shutdown. If a disk hangs, it returns without waiting for that part.
func (ds *Set) StopUnlessHung(part func()) {
	if !ds.opts.Supervised {
		part()
		return
	}
	began := time.Now()
	RunUnless(func() bool { return ds.giveUpAtStop(ds.all) && time.Since(began) >= stopGrace }, func() bool {
		part()
		return true
	})
}

// CloseLogs closes the log directories after the replica manager has closed, except for those that hang.
func (ds *Set) CloseLogs(brokerEpoch int64, hw func(ids.TopicPartition) (ids.Offset, bool)) error {
	online := func() []*Disk {
		return slices.DeleteFunc(slices.Clone(ds.all), func(d *Disk) bool { return d.Err() != nil })
	}
	if ds.Separated() { // an idle disk may hang too, and must not keep the others from being closed
		var probes sync.WaitGroup
		for _, d := range online() {
			probes.Go(func() {
				RunUnless(func() bool { return ds.giveUpAtStop([]*Disk{d}) }, func() bool {
					d.Probe(false)
					return true
				})
			})
		}
		probes.Wait()
	}
	rest := online()
	giveUp := func() bool { return ds.giveUpAtStop(rest) }
	err, ok := RunUnless(giveUp, func() error { return ds.opts.Logs.Close(brokerEpoch, hw) })
	if !ok {
		return errors.New("a log directory was not closed, because its disk does not respond")
	}
	return err
}
