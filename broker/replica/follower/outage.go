package follower

import (
	"sync"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"go.uber.org/zap"
)

// outage follows the failures of the requests to one leader.
type outage struct {
	mu     sync.Mutex // guards the fields below; no other lock is acquired while mu is held
	since  int64      // time at which the first failed request was sent, in ms; 0 while requests succeed
	logged bool
	closed bool // the fetcher has ended
}

// failed records that a request has failed, which was sent at the given time. An outage is logged once: when the delay
// between attempts is at its maximum, or earlier if the attempts themselves take that long.
func (o *outage) failed(m *Manager, leader ids.NodeID, sent int64, longestDelay bool, err error) {
	waited := int64(m.Config().Int(prop.ReplicaFetchWaitMaxMs)) + 2*int64(m.Config().Int(prop.ReplicaFetchBackoffMs))
	o.mu.Lock()
	if o.since == 0 {
		o.since = sent
	}
	due := !o.logged && !o.closed && (longestDelay || m.Monotonic()-o.since > waited)
	if due {
		o.logged = true
		m.Failing.Add(1)
	}
	o.mu.Unlock()
	if due {
		m.Log.Warn("Cannot fetch from a leader; retrying", zap.Int32("leader", int32(leader)), zap.Error(err))
	}
}

// end is called after a request has succeeded.
func (o *outage) end(m *Manager) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.logged {
		m.Failing.Add(-1)
	}
	o.since, o.logged = 0, false
}

// close is called when the fetcher ends.
func (o *outage) close(m *Manager) {
	o.mu.Lock()
	o.closed = true
	o.mu.Unlock()
	o.end(m)
}
