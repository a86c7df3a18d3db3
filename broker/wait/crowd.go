package wait

import (
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/machine"
)

const (
	// crowdMin is the number of waiters from which they share goroutines, and the least number for each of these goroutines.
	crowdMin = 16
	// crowdCheck is the time in which each crowd must fire crowdMin waiters. Otherwise it gets more goroutines.
	crowdCheck = 2 * time.Millisecond
)

// crowd is many waiters that fire because of one change. With a goroutine for each, every one of them would grow a new
// stack, and the requests of other clients would queue behind all of them.
type crowd struct {
	waiters []*Waiter
	next    atomic.Int64 // index of the next waiter to fire
}

// fireCrowd fires the waiters in order, on at most half of the processors. It does not wait for them.
func fireCrowd(waiters []*Waiter) {
	c := &crowd{waiters: waiters}
	workers := max(min(machine.Threads()/2, len(waiters)/crowdMin), 1)
	c.start(workers)
	c.supervise(workers, 0)
}

func (c *crowd) start(workers int) {
	for range workers {
		go func() {
			for i := c.next.Add(1) - 1; i < int64(len(c.waiters)); i = c.next.Add(1) - 1 {
				c.waiters[i].Fire(Enough)
			}
		}()
	}
}

// supervise doubles the goroutines whenever they are slow. A request may also read another partition, whose disk is slow or
// hangs. This must not stop the requests behind it.
func (c *crowd) supervise(workers int, before int64) {
	time.AfterFunc(crowdCheck, func() {
		next := c.next.Load()
		left := len(c.waiters) - int(next)
		if left <= 0 {
			return
		}
		if next-before < crowdMin {
			more := min(workers, left)
			c.start(more)
			workers += more
		}
		c.supervise(workers, next)
	})
}
