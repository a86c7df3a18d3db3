// Package semaphore has a weighted semaphore that takes no lock while nobody waits. All connections share the semaphores of a
// node, and the one in golang.org/x/sync locks a mutex in each call.
package semaphore

import (
	"context"
	"sync/atomic"
)

// Weighted limits the sum of what its callers hold. Waiting callers are served in order, so that small requests do not delay a
// large one indefinitely.
type Weighted struct {
	size    atomic.Int64
	largest atomic.Int64 // the largest size so far
	free    atomic.Int64
	waiting atomic.Int32
	// first has an element while a caller is the first in line. The others wait to send theirs, and a channel serves them in order.
	first chan struct{}
	// released wakes the first caller. It raises `waiting` before it reads `free`, and Release does the opposite. So no
	// release is missed.
	released chan struct{}
}

// New returns a semaphore of the given size.
func New(size int64) *Weighted {
	s := &Weighted{first: make(chan struct{}, 1), released: make(chan struct{}, 1)}
	s.Resize(size)
	return s
}

// Resize changes the size. Callers keep what they hold. A caller whose amount has fit an earlier size is served when
// nothing else is held. Only one goroutine may call Resize at a time.
func (s *Weighted) Resize(size int64) {
	s.largest.Store(max(s.largest.Load(), size))
	s.Release(size - s.size.Swap(size))
}

// TryAcquire takes n if that much is free and nobody waits.
func (s *Weighted) TryAcquire(n int64) bool { return s.waiting.Load() == 0 && s.take(n) }

func (s *Weighted) take(n int64) bool {
	needed := n
	if n <= s.largest.Load() {
		needed = min(n, s.size.Load())
	}
	for free := s.free.Load(); free >= needed; free = s.free.Load() {
		if s.free.CompareAndSwap(free, free-n) {
			return true
		}
	}
	return false
}

// Acquire takes n, or returns the error of ctx. A caller that asks for more than the size delays nobody.
func (s *Weighted) Acquire(ctx context.Context, n int64) error {
	if n > s.largest.Load() {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil || s.TryAcquire(n) {
		return err
	}
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	select {
	case s.first <- struct{}{}:
		defer func() { <-s.first }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !s.take(n) {
		select {
		case <-s.released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Release gives back n.
func (s *Weighted) Release(n int64) {
	if s.free.Add(n); s.waiting.Load() == 0 {
		return
	}
	select {
	case s.released <- struct{}{}:
	default: // the first caller will look again anyway
	}
}
