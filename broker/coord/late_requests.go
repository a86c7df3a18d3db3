package coord

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxSubjects is the largest number of subjects in a lateRequests.
const maxSubjects = 200_000

// lateRequests finds requests that their own retry may have overtaken, for the kinds of requests that have no epoch to show this.
// A request is about a subject of type S, such as a producer.
//
// A sender that gets no answer gives up its connection and repeats the request, here or at the next leader. The first copy can
// still arrive. It is suspect if, since it may have been sent, its subject has had another request or the leadership has returned.
// The caller refuses it with a retriable error: a sender that still waits repeats it on the same connection, and is admitted.
type lateRequests[S comparable] struct {
	replicas *replica.Manager
	seed     maphash.Seed

	mu      sync.Mutex           // guards the fields below; no other lock is taken while it is held
	latest  map[uint64]time.Time // the last admitted request, by the hash of its subject; a collision costs one retry
	cleared time.Time            // stands for the entries that were removed
}

func newLateRequests[S comparable](replicas *replica.Manager) *lateRequests[S] {
	return &lateRequests[S]{replicas: replicas, seed: maphash.MakeSeed(), latest: map[uint64]time.Time{}}
}

// admit reports whether a request for the leader of tp is not suspect, and records it if so. A request may ask several times.
func (l *lateRequests[S]) admit(a conn.Arrival, subject S, tp ids.TopicPartition) bool {
	if l.isSuspect(a, subject, tp) {
		return false
	}
	l.note(subject, a.At)
	return true
}

func (l *lateRequests[S]) isSuspect(a conn.Arrival, subject S, tp ids.TopicPartition) bool {
	if p, err := l.replicas.Get(tp); err == nil && p.ElectedWithin(time.Since(a.SentAfter).Milliseconds()) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	other, ok := l.latest[maphash.Comparable(l.seed, subject)]
	if !ok {
		other = l.cleared
	}
	return other.After(a.SentAfter) && !other.Equal(a.At)
}

func (l *lateRequests[S]) note(subject S, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.latest) >= maxSubjects {
		clear(l.latest)
		l.cleared = time.Now()
	}
	if key := maphash.Comparable(l.seed, subject); at.After(l.latest[key]) {
		l.latest[key] = at
	}
}
