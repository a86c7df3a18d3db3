package replica

import (
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/broker/replica/authority"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A write with acks=0 or acks=1 is unsafe: the producer forgets its records before they are replicated. The followers of
// a slow leader can be many seconds behind, so an election would lose many such records. A slow leader therefore
// reports these topics in its heartbeats, and keeps leading them.

// unsafeMs is the time for which an unsafe write lets a leader expect more of them. It is extended until a follower
// that still lacks the write has left the ISR.
const unsafeMs = 60_000

// unsafeWrites stores the time, in ms, until which a topic belongs to unsafeTopics.
type unsafeWrites struct{ until atomic.Int64 }

// note stores at most once a second, because all partitions of the topic share the field.
func (u *unsafeWrites) note(now, maxLag int64) {
	if until := now + max(unsafeMs, 2*maxLag); until > u.until.Load()+1000 {
		u.until.Store(until)
	}
}

// unsafeTopics returns the topics in which this leader has recently had unsafe writes.
func (m *Manager) unsafeTopics() (topics []ids.TopicID) {
	now := m.opts.Monotonic()
	m.mu.RLock()
	defer m.mu.RUnlock()
	for id, t := range m.byID {
		if now < t.unsafe.until.Load() {
			topics = append(topics, id)
		}
	}
	return topics
}

// mayAckUnreplicated reports whether a write with acks=1 may be answered before the followers have it. The caller holds p.mu.
func (p *Partition) mayAckUnreplicated() bool {
	return !p.transfer.Load().holdsAcks() && p.May(authority.AckUnreplicated, ids.NoEpoch) == nil
}

// releaseHeldWrites answers the writes with acks=1 that have waited for mayAckUnreplicated. They have no timeout,
// and the high watermark stands still below min.insync.replicas.
func (p *Partition) releaseHeldWrites() {
	p.mu.Lock()
	mustWait := !p.mayAckUnreplicated()
	var released completedAppends
	p.unacked = slices.DeleteFunc(p.unacked, func(u unacked) bool {
		if !u.held {
			return false
		}
		if mustWait || u.last >= p.core.flushedEnd() {
			p.m.Impairments.holdsWrites.Store(true)
			return false
		}
		released = append(released, u)
		return true
	})
	p.mu.Unlock()
	released.complete()
}
