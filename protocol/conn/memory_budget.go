package conn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

// budget limits the memory for the requests of all connections together, in bytes. A nil
// budget has no limit. Waiting requests get their memory in order, so that small requests
// do not delay a large one indefinitely.
type budget struct {
	*fair.Budget
	limit atomic.Int64
	// overdraft has an element while one request exceeds the budget. Requests whose buffers grow could otherwise
	// hold the whole budget and wait for each other.
	overdraft chan struct{}

	waiting  atomic.Int32 // requests that wait for memory
	lastWait atomic.Int64 // when the last wait began, in ns since epoch; 0 = never
}

func newBudget(limit int64) *budget {
	if limit <= 0 {
		return nil
	}
	b := &budget{Budget: fair.NewBudget(limit), overdraft: make(chan struct{}, 1)}
	b.limit.Store(limit)
	return b
}

// ResizeBudgets replaces Options.RequestBytes and Options.ReplyBytes. A server without a limit for requests gets none.
func (s *Server) ResizeBudgets(requestBytes, replyBytes int64) {
	if s.budget != nil {
		s.budget.Resize(requestBytes)
		s.budget.limit.Store(requestBytes)
	}
	s.replies.setLimit(replyBytes)
}

// acquire takes n bytes for a call. If acquire must wait, it first calls the callback `waits`. It returns an error if
// ctx ends before the bytes are available.
func (b *budget) acquire(ctx context.Context, call *Call, n int64, waits func()) error {
	if b == nil || b.TryTake(&call.claimed, call.owner, n) {
		return nil
	}
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	waits()
	return b.Take(ctx, &call.claimed, call.owner, n)
}

// extend takes n more bytes for a call that has a part of the budget. If they are not available, it calls `waits`,
// and waits for the bytes or for the overdraft. A call that has the overdraft needs no more of the budget.
func (b *budget) extend(ctx context.Context, call *Call, n int64, waits func()) error {
	if b == nil || call.overdrawn.Load() {
		return nil
	}
	if b.TryTake(&call.claimed, call.owner, n) {
		return nil
	}
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	waits()
	either, cancel := context.WithCancel(ctx)
	overdrawn := make(chan bool, 1)
	go func() {
		select {
		case b.overdraft <- struct{}{}:
			cancel()
			overdrawn <- true
		case <-either.Done():
			overdrawn <- false
		}
	}()
	_ = b.Take(either, &call.claimed, call.owner, n) // it fails if the call has got the overdraft, or ctx has ended
	cancel()
	call.overdrawn.Store(<-overdrawn)
	return ctx.Err()
}

// release gives back the call's part of the budget.
func (b *budget) release(call *Call) {
	if b == nil {
		return
	}
	b.Release(&call.claimed)
	if call.overdrawn.Load() && call.overdrawn.Swap(false) {
		<-b.overdraft
	}
}

// While requests wait for the budget, and for scarceFor after a wait has begun, the connections are checked every
// scarceCheckPeriod. A client that stops in the middle of a request must not keep the budget from the others.
const (
	scarceFor         = 10 * time.Second
	scarceCheckPeriod = time.Second
)

// beginWait records that a request begins to wait. It reports whether the budget was not scarce before.
func (b *budget) beginWait(now int64) bool {
	last := b.lastWait.Swap(now)
	return last == 0 || now-last > int64(scarceFor)
}

// awaited reports whether a request waits for memory.
func (b *budget) awaited() bool { return b != nil && b.waiting.Load() > 0 }

// scarce reports whether a request waits for memory, or has begun to wait within scarceFor.
func (b *budget) scarce(now int64) bool {
	if b == nil {
		return false
	}
	last := b.lastWait.Load()
	return b.awaited() || last != 0 && now-last <= int64(scarceFor)
}
