// Package workers runs the background goroutines of a replica manager and its parts, and stops them together.
package workers

import (
	"context"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/broker/tasks"
)

// Group is a set of goroutines that stop together.
type Group struct {
	sync.WaitGroup
	scheduler tasks.Scheduler
	ctx       context.Context
	cancel    context.CancelFunc
}

// NewGroup returns an empty group. Schedule and the pauses use the scheduler.
func NewGroup(scheduler tasks.Scheduler) *Group {
	ctx, cancel := context.WithCancel(context.Background())
	return &Group{scheduler: scheduler, ctx: ctx, cancel: cancel}
}

// Schedule runs work in the background, unless the group is stopping. Wait waits for it. Unlike Go, it uses the
// scheduler, so the simulation controls the work.
func (g *Group) Schedule(work func()) {
	if g.Stopping() {
		return
	}
	g.Add(1)
	g.scheduler.Go(func() {
		defer g.Done()
		work()
	})
}

// Stop asks the goroutines to end, and does not wait for them.
func (g *Group) Stop() { g.cancel() }

// Stopping reports whether Stop was called.
func (g *Group) Stopping() bool { return g.ctx.Err() != nil }

// Stopped returns a channel that Stop closes.
func (g *Group) Stopped() <-chan struct{} { return g.ctx.Done() }

// Context returns a context that Stop cancels.
func (g *Group) Context() context.Context { return g.ctx }

// Pause waits for the duration d. It returns false if the group is stopping.
func (g *Group) Pause(d time.Duration) bool { return g.PauseUntil(nil, d) }

// PauseUntil does the same as Pause, but returns earlier if the channel `early` is ready.
func (g *Group) PauseUntil(early <-chan struct{}, d time.Duration) bool {
	if d > 0 {
		g.scheduler.Sleep(g.ctx.Done(), early, d)
	}
	return !g.Stopping()
}
