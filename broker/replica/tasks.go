package replica

import (
	"context"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/sleep"
)

// Tasks runs the background work of a Manager. The simulation in tests/faults/cores/replication
// replaces goroutines and timers with its own scheduler.
type Tasks interface {
	// Go runs f in the background.
	Go(f func())
	// Sleep waits until the channel `wake` has a value or the channel `done` is closed. It waits for at
	// most the duration d; if d is 0, there is no time limit.
	Sleep(done, wake <-chan struct{}, d time.Duration)
}

// goroutines is the default of Options.Tasks.
type goroutines struct{}

func (goroutines) Go(f func()) { go f() }

func (goroutines) Sleep(done, wake <-chan struct{}, d time.Duration) {
	var over <-chan time.Time
	if d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		over = t.C
	}
	select {
	case <-done:
	case <-wake:
	case <-over:
	}
}

// workers are the goroutines of a Manager and its parts. Close cancels ctx, and waits for them.
type workers struct {
	sync.WaitGroup
	ctx    context.Context
	cancel context.CancelFunc
	stop   <-chan struct{} // ctx.Done()
}

// stopping reports whether Close was called.
func (w *workers) stopping() bool { return w.ctx.Err() != nil }

// pause waits for the duration d. It returns false if the manager stops.
func (w *workers) pause(d time.Duration) bool { return sleep.For(w.ctx, d) }

// pauseUntil does the same as pause, but returns earlier if the channel `early` is closed.
func (w *workers) pauseUntil(early <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-w.stop:
		return false
	case <-early:
		return true
	case <-t.C:
		return true
	}
}
