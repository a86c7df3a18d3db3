package fair

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/semaphore"
)

// Budget limits the sum of what its callers hold. It takes no lock while the common part is enough.
type Budget struct {
	common     *semaphore.Weighted
	commonSize atomic.Int64

	mu      sync.Mutex
	reserve Reserve
	waiters []*waiter
}

// Holding is what one request has taken from a Budget. The zero value holds nothing.
type Holding struct {
	common, reserved atomic.Int64
	owner            *Owner // of the reserved part; guarded by Budget.mu
}

// Size returns how much is held.
func (h *Holding) Size() int64 { return h.common.Load() + h.reserved.Load() }

// waiter waits for the common part, and for its share of the reserve.
type waiter struct {
	holding *Holding
	owner   *Owner
	n       int64
	served  func() // is called when the waiter got n from the reserve
}

// NewBudget returns a budget of the given size, of which a quarter is the reserve.
func NewBudget(size int64) *Budget {
	b := &Budget{common: semaphore.New(0)}
	b.Resize(size)
	return b
}

// Resize changes the size. Holdings keep what they have.
func (b *Budget) Resize(size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserve.Size = size / 4
	b.common.Resize(size - b.reserve.Size)
	b.commonSize.Store(size - b.reserve.Size)
}

// TryTake adds n to the holding, if that needs no wait. A larger n than the common part takes that whole part.
// All calls for a holding must have the same owner.
func (b *Budget) TryTake(h *Holding, o *Owner, n int64) bool {
	n = min(n, b.commonSize.Load())
	if b.common.TryAcquire(n) {
		h.common.Add(n)
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.takeReservedLocked(h, o, n)
}

func (b *Budget) takeReservedLocked(h *Holding, o *Owner, n int64) bool {
	if !b.reserve.Take(*o, n) {
		return false
	}
	h.owner = o
	h.reserved.Add(n)
	return true
}

// Take is like TryTake, but waits. Callers get the common part in order. After an error of ctx, nothing was taken.
func (b *Budget) Take(ctx context.Context, h *Holding, o *Owner, n int64) error {
	if b.TryTake(h, o, n) {
		return nil
	}
	either, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &waiter{h, o, min(n, b.commonSize.Load()), cancel}
	if !b.enqueue(w) {
		return nil
	}
	err := b.common.Acquire(either, w.n)
	if err == nil {
		h.common.Add(w.n)
	}
	if !b.dequeue(w) {
		return nil
	}
	return err
}

// enqueue returns false if the reserve has served the waiter at once.
func (b *Budget) enqueue(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.takeReservedLocked(w.holding, w.owner, w.n) {
		return false
	}
	b.waiters = append(b.waiters, w)
	return true
}

// dequeue returns false if the reserve has served the waiter.
func (b *Budget) dequeue(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiters, w)
	if i >= 0 {
		b.waiters = slices.Delete(b.waiters, i, i+1)
	}
	return i >= 0
}

// Release gives back all of a holding. It may be called again, also concurrently.
func (b *Budget) Release(h *Holding) {
	if n := h.common.Swap(0); n > 0 {
		b.common.Release(n)
	}
	if h.reserved.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserve.Add(*h.owner, -h.reserved.Swap(0))
	b.waiters = slices.DeleteFunc(b.waiters, func(w *waiter) bool {
		served := b.takeReservedLocked(w.holding, w.owner, w.n)
		if served {
			w.served()
		}
		return served
	})
}
