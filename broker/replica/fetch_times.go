package replica

import (
	"sync"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// fetchTimes holds the times of the fetch requests of each follower broker. Each request proves
// that the broker is alive. The times are stored per broker and not per partition, because a request
// names only the partitions whose position has changed. A nil fetchTimes is empty.
type fetchTimes struct {
	mu sync.RWMutex
	at map[ids.NodeID]fetchRun
}

// fetchRun is a series of fetch requests without a long gap. Times are in ms. `first` is 0 if the series has ended.
type fetchRun struct{ first, last int64 }

// steadyAfter is the length from which a series counts, in ms. Requests that have waited in the network, or for a paused
// process, arrive together and say nothing about the present.
const steadyAfter = 300

func (r fetchRun) steady(now, silence int64) bool {
	return r.first != 0 && r.last-r.first >= steadyAfter && now-r.last < silence
}

func (t *fetchTimes) last(id ids.NodeID) int64 {
	if t == nil {
		return 0
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.at[id].last
}

// steady reports whether a follower keeps fetching, with gaps of less than `silence`.
func (t *fetchTimes) steady(id ids.NodeID, now, silence int64) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.at[id].steady(now, silence)
}

func (t *fetchTimes) anySteady(now, silence int64) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, r := range t.at {
		if r.steady(now, silence) {
			return true
		}
	}
	return false
}

// FollowerSeen records that a broker has sent a fetch request as a follower.
func (m *Manager) FollowerSeen(id ids.NodeID) {
	t, now := &m.fetches, m.opts.Monotonic()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.at == nil {
		t.at = map[ids.NodeID]fetchRun{}
	}
	r := t.at[id]
	if r.first == 0 || now-r.last >= m.lease.silence {
		r.first = now
	}
	r.last = now
	t.at[id] = r
}

// FollowerLeft records a sign that a follower has newer metadata than this broker, such as a closed connection. Its
// earlier fetches then no longer show that it has no other leader.
func (m *Manager) FollowerLeft(id ids.NodeID) {
	t := &m.fetches
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, ok := t.at[id]; ok {
		t.at[id] = fetchRun{last: r.last}
	}
}
