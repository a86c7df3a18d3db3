package conn

import (
	"sync"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
)

// maxTurn ends the turn of a call that waits for a sick disk or peer, so that other calls go on.
const maxTurn = time.Second

// AwaitTurn waits until the handler may build a large reply. The limit for unread replies knows only finished replies,
// which are several times smaller than the memory for building them. The turn ends with the call. Only the goroutine of
// Handle may call AwaitTurn, and not for a Produce.
func (c *Call) AwaitTurn(turns *fair.Turns) {
	srv, owner := c.Conn.srv, c.Owner()
	srv.budget.release(c) // the call may wait for its own client below
	c.Conn.Yield()
	// The wait is time in the queue. As work, it would count for the quota of a client that has not caused it.
	worked := time.Since(c.started)
	defer func() { c.started = time.Now().Add(-worked) }()
	for mayWait := true; turns.Take(srv.ctx, owner); {
		if !mayWait || !srv.replies.blocks(owner) {
			release := sync.OnceFunc(turns.Release)
			timer := time.AfterFunc(maxTurn, release)
			c.endTurn = func() {
				timer.Stop()
				release()
			}
			return
		}
		turns.Release()
		mayWait = c.Conn.awaitOwnLimits(owner)
	}
}

// awaitOwnLimits is awaitOwnLimitsLocked with the lock. It returns false if the connection handles no more requests.
func (c *Conn) awaitOwnLimits(owner *fair.Owner) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitOwnLimitsLocked(owner)
	return c.takesRequests()
}
