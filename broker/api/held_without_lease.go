package api

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// heldCheckInterval is how often a request that waits for another node looks at the lease.
const heldCheckInterval = 500 * time.Millisecond

// unlessCutOff limits a request's wait for another node. If this broker is cut off, the request would block its client until
// request.timeout.ms, although other brokers can serve it. The result passes the outcome of the wait to done(). If cutOff()
// becomes true before, done() gets the refusal, and the outcome is dropped.
func unlessCutOff[T any](cutOff func() bool, refusal T, done func(T)) func(T) {
	var mu sync.Mutex
	var timer *time.Timer // nil when done() is called
	finish := func(outcome T) {
		mu.Lock()
		pending := timer
		timer = nil
		mu.Unlock()
		if pending != nil {
			pending.Stop()
			done(outcome)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(heldCheckInterval, func() {
		if cutOff() {
			finish(refusal)
		}
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			timer.Reset(heldCheckInterval)
		}
	})
	return finish
}

// leasedProducerIDs ends the wait for the controller's next block of producer ids when the broker has no lease.
type leasedProducerIDs struct {
	ids      ProducerIDs
	hasLease func() bool
}

// Next implements ProducerIDs. An id that arrives too late is never used.
func (p leasedProducerIDs) Next(done func(id int64, err error)) {
	type outcome struct {
		id  int64
		err error
	}
	lacksLease := func() bool { return !p.hasLease() }
	finish := unlessCutOff(lacksLease, outcome{-1, kerr.CoordinatorLoadInProgress}, func(o outcome) { done(o.id, o.err) })
	p.ids.Next(func(id int64, err error) { finish(outcome{id, err}) })
}
