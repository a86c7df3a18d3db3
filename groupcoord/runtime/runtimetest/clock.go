package runtimetest

import (
	"sync"
	"testing/synctest"
)

// Clock is a runtime.Clock that tests advance by hand. Each timer runs on its own goroutine, like a
// timer of a real clock.
//
// Set and Advance first wait until all other goroutines are idle. Otherwise a goroutine could read the
// time before the change, and set a timer after it, which would then fire too late. The test must
// therefore run in synctest.Test.
type Clock struct {
	mu     sync.Mutex
	steady int64
	set    int64 // total number of ms by which Set has moved the wall clock
	timers []*timer
}

type timer struct {
	at int64
	f  func()
}

// NewClock returns a clock that starts at the given time, in ms since 1970.
func NewClock(now int64) *Clock { return &Clock{steady: now} }

// Now implements runtime.Clock.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.steady + c.set
}

// ExpiryTime implements runtime.Clock.
func (c *Clock) ExpiryTime() int64 { return c.Now() }

// Monotonic implements runtime.Clock.
func (c *Clock) Monotonic() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.steady
}

// Set moves the wall clock forward by the given number of milliseconds, or back if the number is
// negative. Timers are not affected.
func (c *Clock) Set(ms int64) {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set += ms
}

// AfterFunc implements runtime.Clock.
func (c *Clock) AfterFunc(delay int64, f func()) func() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &timer{c.steady + delay, f}
	c.timers = append(c.timers, t)
	return func() bool { return c.drop(t) }
}

func (c *Clock) drop(t *timer) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.timers {
		if c.timers[i] == t {
			c.timers = append(c.timers[:i], c.timers[i+1:]...)
			return true
		}
	}
	return false
}

// Timers returns the number of timers that are set.
func (c *Clock) Timers() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.timers)
}

// Advance moves the clock forward by the given number of milliseconds, and fires every timer that is
// due.
func (c *Clock) Advance(ms int64) {
	synctest.Wait()
	c.mu.Lock()
	c.steady += ms
	var due []*timer
	kept := c.timers[:0]
	for _, t := range c.timers {
		if t.at <= c.steady {
			due = append(due, t)
		} else {
			kept = append(kept, t)
		}
	}
	c.timers = kept
	c.mu.Unlock()
	for _, t := range due {
		go t.f()
	}
}
