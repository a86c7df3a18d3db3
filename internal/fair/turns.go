package fair

import (
	"context"
	"sync"

	"github.com/gregorbroker/gregor/internal/semaphore"
)

// Turns limits how many callers work at the same time. When all slots are taken, the waiting applications get them in
// rotation, so an application gains nothing from many connections. Turns takes no lock while a slot is free.
type Turns struct {
	slots *semaphore.Weighted

	mu     sync.Mutex
	queues map[Owner]*queue // by Owner.Application
}

// queue orders the waiting callers of one application. Only the first of them waits for a slot.
type queue struct {
	first   *semaphore.Weighted
	callers int // guarded by Turns.mu
}

// NewTurns returns Turns with the given number of slots.
func NewTurns(slots int) *Turns {
	return &Turns{slots: semaphore.New(int64(slots)), queues: map[Owner]*queue{}}
}

// Take waits for a slot, and returns false if ctx ends first. A nil owner is the node itself.
func (t *Turns) Take(ctx context.Context, o *Owner) bool {
	if t.slots.TryAcquire(1) {
		return true
	}
	var application Owner
	if o != nil {
		application = o.Application()
	}
	q := t.join(application)
	defer t.leave(application, q)
	if q.first.Acquire(ctx, 1) != nil {
		return false
	}
	defer q.first.Release(1)
	return t.slots.Acquire(ctx, 1) == nil
}

// Release gives a slot back.
func (t *Turns) Release() { t.slots.Release(1) }

func (t *Turns) join(application Owner) *queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[application]
	if q == nil {
		q = &queue{first: semaphore.New(1)}
		t.queues[application] = q
	}
	q.callers++
	return q
}

func (t *Turns) leave(application Owner, q *queue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q.callers--
	if q.callers == 0 {
		delete(t.queues, application)
	}
}
