package conn

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/frame"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Quotas limits what clients do. Many goroutines call its methods at the same time.
type Quotas interface {
	// ChargeWork is called after the server has worked on a request for the time d. It counts this time, and
	// returns how long the connection must pause.
	ChargeWork(c *Call, d time.Duration) time.Duration
	// Accept counts a new connection. If `refuse` is 0, the connection is accepted, but served only after
	// the time `delay`. If `refuse` is larger than 0, the connection is refused, and must be closed after
	// the time `refuse`.
	Accept(listener string, from netip.Addr) (delay, refuse time.Duration)
}

// Throttle makes the connection pause for d after the reply (KIP-219). The reply contains d as its
// throttle time. If Throttle is called several times, the longest pause counts. Throttle must be
// called before the call is finished.
func (c *Call) Throttle(d time.Duration) { c.pause = max(c.pause, d) }

// countWork charges the time of the handler to the client's quota.
func (c *Call) countWork() {
	if q := c.Conn.ln.options.Quotas; q != nil && !c.Exempt && !c.started.IsZero() {
		c.Throttle(q.ChargeWork(c, c.workTime()))
	}
}

// workTime returns how long the handler has run. If the handler returned before the reply was ready,
// the time between these two events is not included.
func (c *Call) workTime() time.Duration {
	if d := c.worked.Load(); d > 0 {
		return time.Duration(d)
	}
	return c.replied.Sub(c.started)
}

// throttleResponse sets the throttle time of resp. If resp came from the controller and already has a
// throttle time, the connection pauses at least for that time.
func (c *Call) throttleResponse(resp kmsg.Response) {
	r, ok := resp.(kmsg.ThrottleResponse)
	if !ok {
		return
	}
	own, _ := r.Throttle()
	c.Throttle(time.Duration(own) * time.Millisecond)
	if c.pause > 0 {
		resp.(kmsg.SetThrottleResponse).SetThrottle(int32(c.pause.Milliseconds()))
	}
}

// throttleHead does the work of throttleResponse for a reply that is encoded already.
func (c *Call) throttleHead(head []byte) {
	if c.pause == 0 {
		return
	}
	if at := frame.ThrottleAt(c.Header.Key, c.Header.Version); at > 0 && at+4 <= len(head) {
		binary.BigEndian.PutUint32(head[at:], uint32(c.pause.Milliseconds()))
	}
}

// muteLocked makes the reader wait for d before it handles the next request.
func (c *Conn) muteLocked(d time.Duration) {
	if until := time.Now().Add(d); until.After(c.mutedUntil) {
		c.mutedUntil = until
	}
	c.muted.Store(true)
}

// awaitUnmute blocks the reader while the connection is muted. The replies are written meanwhile.
func (c *Conn) awaitUnmute() {
	if c.muted.Load() {
		c.mu.Lock()
		c.awaitUnmuteLocked()
		c.mu.Unlock()
	}
}

// awaitOwnLimitsLocked blocks the reader while the connection is muted, or its owner has too many unread replies.
func (c *Conn) awaitOwnLimitsLocked(owner *fair.Owner) {
	c.awaitUnmuteLocked()
	for c.takesRequests() && c.srv.replies.blocks(owner) {
		c.muteLocked(replyPause)
		c.awaitUnmuteLocked()
	}
}

func (c *Conn) awaitUnmuteLocked() {
	for c.muted.Load() && c.takesRequests() {
		if c.readerWillFlush {
			c.yieldLocked()
			continue // mu was released: the state may have changed
		}
		left := time.Until(c.mutedUntil)
		if left <= 0 {
			c.muted.Store(false)
			return
		}
		wake := time.AfterFunc(left, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.changed.Broadcast()
		})
		c.changed.Wait()
		wake.Stop()
	}
}
