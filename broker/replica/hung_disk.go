package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// Package disks detects a disk that hangs. The functions in this file keep callers that also work for other disks from
// waiting for a partition on that disk.

var errDiskHangs = fmt.Errorf("%w: its disk is not responding", ErrOffline)

// Stalled reports whether a call that needs the partition's log could wait for long. A sync in the background
// counts only when it has lasted as long as package disks allows.
func (p *Partition) Stalled() bool {
	d := p.disk()
	return d != nil && d.StalledRecently(p.m.opts.Monotonic())
}

// lockUnlessStalled locks p.mu, for callers that also work for other disks. It returns false if the lock's holder waits for a
// stalled disk. The followers are then checked, and the reports repeated, when the lock is free again.
func (p *Partition) lockUnlessStalled() bool {
	switch {
	case !p.m.disks.Separated():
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
	if logdir.Await(locked, p.m.disks.AnyStalled) {
		return true
	}
	p.blocked.Add(1)
	close(gaveUp)
	return false
}

// openedUnlessStalled is opened() for a fetch, which also reads other disks and cannot be interrupted. It returns an error if
// the log is being opened, or is locked, while its disk stalls.
func (p *Partition) openedUnlessStalled() (*partlog.Log, error) {
	if l := p.log.Load(); !p.m.disks.Separated() || l != nil && !l.Busy() {
		return p.opened()
	}
	stalled := func() bool {
		if d := p.disk(); d != nil {
			return d.Stalled()
		}
		return slices.ContainsFunc(p.m.disks.All(), func(d *disks.Disk) bool { return d.Err() == nil && d.Stalled() })
	}
	err, ok := disks.RunUnless(stalled, func() error {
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

// unlessOffline is disks.UnlessHangs for work on one partition. If the broker has several disks, and that of the
// partition hangs or has failed, it does not call f.
func unlessOffline[T any](p *Partition, f func() T) (result T, ok bool) {
	if p.m.disks.Separated() && errors.Is(p.refusal(), ErrOffline) {
		return result, false
	}
	return disks.UnlessHangs(p.m.disks, f)
}

// eachStep runs f as a step for each partition that `want` selects.
func (m *Manager) eachStep(want func(*Partition) bool, f func(*Partition)) {
	var steps []disks.Step
	for p := range m.Each {
		if want == nil || want(p) {
			steps = append(steps, p.step(f))
		}
	}
	m.steps.Run(steps)
}

func (p *Partition) step(f func(*Partition)) disks.Step {
	return disks.Step{Key: replicaKey(p.TopicID(), p.index), Do: func() { f(p) }}
}

// outdated reports whether the metadata has taken the leadership away, and the step that applies this is late.
func (p *Partition) outdated() bool {
	if !p.m.steps.AnyLate() {
		return false
	}
	t := p.m.Image().Topics.ByID(p.TopicID())
	return t == nil || t.Partition(p.index) == nil || t.Partition(p.index).Leader != p.m.opts.Node
}
