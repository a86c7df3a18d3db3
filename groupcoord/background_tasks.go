package groupcoord

import (
	"sync"
	"sync/atomic"
)

// backgroundTasks runs work that would block a shard's goroutine for too long. At most `limit` tasks
// run at once; the others are queued and use no goroutine. The tasks are the assignments of large groups,
// and the matching of regular expressions, which every such group queues when a topic is created.
type backgroundTasks struct {
	limit   int
	stopped atomic.Bool // read by running tasks
	ended   sync.WaitGroup

	mu      sync.Mutex // no other lock is taken while mu is held
	running int
	queue   []func()
}

// do runs f on another goroutine, unless stop was called.
func (a *backgroundTasks) do(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.stopped.Load():
	case a.running == a.limit:
		a.queue = append(a.queue, f)
	default:
		a.running++
		a.ended.Go(func() { a.work(f) })
	}
}

func (a *backgroundTasks) work(f func()) {
	for ; f != nil; f = a.next() {
		f()
	}
}

// next returns the next task. If it returns nil, the calling goroutine must end.
func (a *backgroundTasks) next() func() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.queue) == 0 || a.stopped.Load() {
		a.running--
		return nil
	}
	f := a.queue[0]
	a.queue[0] = nil
	a.queue = a.queue[1:]
	return f
}

// stop discards the queued tasks and waits until the running tasks have ended.
func (a *backgroundTasks) stop() {
	a.mu.Lock()
	a.stopped.Store(true)
	a.queue = nil
	a.mu.Unlock()
	a.ended.Wait()
}
