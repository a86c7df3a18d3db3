package conn

import (
	"sync/atomic"
	"time"
)

// sessionEnd is the time at which the session of a login ends (KIP-368). Held calls are answered then, so that a long
// fetch returns no later records. The connection stays open, because clients authenticate again only before their
// next request.
type sessionEnd struct {
	at    atomic.Int64 // in ns since epoch; 0 = never
	timer *time.Timer  // only the reader uses it
}

// setSessionEnd replaces the end of the session. The zero time means never.
func (c *Conn) setSessionEnd(at time.Time) {
	end := &c.sessionEnd
	if end.timer != nil {
		end.timer.Stop()
	}
	if at.IsZero() {
		end.at.Store(0)
		return
	}
	end.at.Store(sinceEpoch(at))
	end.timer = time.AfterFunc(time.Until(at), c.answerHeldCalls)
}

func (e *sessionEnd) isReached() bool {
	at := e.at.Load()
	return at != 0 && sinceEpoch(time.Now()) >= at
}

func (c *Conn) answerHeldCalls() {
	c.mu.Lock()
	hooks := c.takeAllNotifyLocked()
	c.mu.Unlock()
	for _, f := range hooks {
		f(SessionEnded)
	}
}
