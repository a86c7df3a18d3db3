package conn

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/internal/bubble"
)

// One goroutine per server checks all connections, so that a request needs no timer. The time between
// two checks is a quarter of the shortest idle timeout, but always within these limits.
const (
	minCheckPeriod = 20 * time.Millisecond
	maxCheckPeriod = 10 * time.Second
)

// slowRate is the lowest rate at which a request is not slow, in bytes per second. See Options.SlowAfter.
const slowRate = 64 << 10

// epoch is the time to which all times in the struct `activity` are relative. Times since epoch are
// monotonic and fit into an atomic.Int64.
var epoch = bubble.Epoch

func sinceEpoch(t time.Time) int64 { return int64(t.Sub(epoch)) }

// activity is the progress of one connection. Times are nanoseconds since epoch.
type activity struct {
	last    atomic.Int64 // when the peer last sent bytes of a request or took bytes of a reply
	due     atomic.Int64 // when the request being received becomes slow; 0 = no request is being received
	held    atomic.Int64 // memory of the request being received, in bytes: the size of its buffer or the amount reserved in the memory budget, whichever is larger
	written atomic.Int64 // last progress of the current write; 0 = nothing is being written
	// keepsUntil is when the request being received loses its part of the memory budget, if others wait for it; 0 = it has none.
	keepsUntil atomic.Int64
	slowAfter  time.Duration // see Options
}

// expect calculates the time at which the next request becomes slow. This time depends on the size of
// the request, in bytes.
func (a *activity) expect(size int) {
	now := time.Now()
	a.last.Store(sinceEpoch(now))
	a.due.Store(sinceEpoch(now.Add(a.slowAfter + time.Duration(size)*time.Second/slowRate)))
}

// received is called when a part of a request has arrived.
func (a *activity) received() { a.last.Store(sinceEpoch(time.Now())) }

// budgetGrace is how far a request may fall behind slowRate while other requests wait for its memory.
func (a *activity) budgetGrace() time.Duration { return a.slowAfter / 6 }

// expectLarge does the work of expect for a request that has a part of the memory budget.
func (a *activity) expectLarge(size int) {
	a.expect(size)
	a.keepsUntil.Store(a.last.Load() + int64(a.budgetGrace()))
}

// receivedLarge is called when n bytes have arrived of a request that has a part of the memory budget.
func (a *activity) receivedLarge(n int) {
	a.received()
	earned := int64(time.Duration(n) * time.Second / slowRate)
	a.keepsUntil.Store(min(a.keepsUntil.Load()+earned, a.last.Load()+int64(a.budgetGrace())))
}

// complete is called when a request has arrived completely.
func (a *activity) complete(now time.Time) {
	a.last.Store(sinceEpoch(now))
	a.due.Store(0)
	a.held.Store(0)
	a.keepsUntil.Store(0)
}

func (a *activity) writeProgress() time.Time {
	t := time.Now()
	now := sinceEpoch(t)
	a.written.Store(now)
	a.last.Store(now)
	return t
}

// continueWrite is called when the peer has taken some bytes. It has no effect if nothing is being
// written.
func (a *activity) continueWrite() {
	if a.written.Load() != 0 {
		a.writeProgress()
	}
}

func (a *activity) writeEnds() { a.written.Store(0) }

// check returns the reason to close the connection now, or nil. The parameter `busy` is true if
// requests are being handled or replies are not written yet.
func (a *activity) check(idle time.Duration, now int64, busy bool) error {
	if idle <= 0 {
		return nil
	}
	if w := a.written.Load(); w != 0 {
		if now-w > int64(idle) {
			return ErrStalled
		}
		return nil
	}
	if !busy && now-a.last.Load() > int64(idle) {
		return ErrIdle
	}
	return nil
}

// closeIdle closes connections that exceed their limits, until the server closes.
func (s *Server) closeIdle() {
	defer s.wg.Done()
	for {
		period, stop := s.checkConns()
		if stop {
			return
		}
		t := time.NewTimer(period)
		select {
		case <-t.C:
		case <-s.wake:
			t.Stop()
		}
	}
}

// checkNow causes an immediate check of all connections.
func (s *Server) checkNow() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// checkConns checks every connection once. It returns the time until the next check, and whether the
// checks can stop because the server is closing and has no connection left.
func (s *Server) checkConns() (period time.Duration, stop bool) {
	ended := map[*Conn]error{}
	var slow []slowConn
	var stalled []stalledConn
	now := sinceEpoch(time.Now())
	s.mu.Lock()
	if s.closing && len(s.conns) == 0 {
		s.mu.Unlock()
		return 0, true
	}
	for c := range s.conns {
		c.mu.Lock()
		busy := len(c.queue) > 0
		c.mu.Unlock()
		if err := c.act.check(c.ln.options.Idle, now, busy); err != nil {
			ended[c] = err
		} else if until := c.act.keepsUntil.Load(); until != 0 && now > until && s.budget.awaited() {
			ended[c] = ErrBlocking
		} else if due := c.slowFrom(); due != 0 && now > due {
			slow = append(slow, slowConn{c, due, c.act.held.Load()})
		}
		if w := c.act.written.Load(); w != 0 && now-w > int64(c.act.budgetGrace()) {
			stalled = append(stalled, stalledConn{c, c.unread.Load()})
		}
	}
	for _, c := range s.tooMany() {
		ended[c] = fmt.Errorf("%w: at most %d may be open (max.connections)", errFull, s.limits.Total)
	}
	period = s.checkPeriod()
	s.mu.Unlock()
	for _, c := range s.tooManySlow(slow) {
		ended[c] = fmt.Errorf("%w: at most %d may be, with %d bytes of requests", ErrSlow, s.maxSlow, s.maxSlowBytes)
	}
	for _, c := range s.replies.toClose(stalled) {
		ended[c] = fmt.Errorf("%w, and unread replies may have at most %d bytes", ErrStalled, s.replies.limit.Load())
	}
	for c, err := range ended {
		c.end(err)
	}
	return period, false
}

// slowConn is a slow connection, see Options.SlowAfter.
type slowConn struct {
	*Conn
	due, held int64 // copies from activity
}

// tooManySlow returns the slow connections that must be closed because the limits for slow connections
// are exceeded. It selects the connections that have been slow for the longest time.
func (s *Server) tooManySlow(slow []slowConn) (out []*Conn) {
	n, held := len(slow), int64(0)
	for _, c := range slow {
		held += c.held
	}
	if n <= s.maxSlow && held <= s.maxSlowBytes {
		return nil
	}
	slices.SortFunc(slow, func(a, b slowConn) int { return cmp.Compare(a.due, b.due) })
	for _, c := range slow {
		if n > s.maxSlow || held > s.maxSlowBytes && c.held > 0 {
			out = append(out, c.Conn)
			n--
			held -= c.held
		}
	}
	return out
}

// slowFrom returns the time at which the connection becomes slow, in ns since epoch; 0 = never.
func (c *Conn) slowFrom() int64 {
	due := c.act.due.Load()
	if !c.authenticated.Load() && (due == 0 || due > c.loginDue) {
		return c.loginDue
	}
	return due
}

func (s *Server) checkPeriod() time.Duration {
	if s.closing {
		return minCheckPeriod
	}
	p := maxCheckPeriod
	if s.budget.scarce(sinceEpoch(time.Now())) || s.replies.exceeded() {
		p = scarceCheckPeriod
	}
	for _, ln := range s.listeners {
		if d := ln.options.Idle; d > 0 {
			p = min(p, d/4)
		}
	}
	return max(p, minCheckPeriod)
}
