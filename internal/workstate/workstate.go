// Package workstate records whether background work fails, and whether it has fallen behind. Metrics read the record
// without a lock, so work that hangs does not delay them.
package workstate

import (
	"sync/atomic"
	"time"
)

// Tracker follows one kind of work. Its zero value has nothing to do. It is safe for concurrent use.
type Tracker struct {
	failures atomic.Int64
	due      atomic.Pointer[time.Time] // nil while no work is unfinished
}

// Status is the state of a kind of work.
type Status struct {
	Failures int64         // since the start
	Overdue  time.Duration // time for which due work has been unfinished
}

// Begin records that there is work, which should be finished within the allowed time. Earlier unfinished work keeps its
// time.
func (t *Tracker) Begin(allowed time.Duration) {
	if t.due.Load() == nil {
		t.due.CompareAndSwap(nil, new(time.Now().Add(allowed)))
	}
}

// Fail counts a failed attempt. The work stays unfinished.
func (t *Tracker) Fail() { t.failures.Add(1) }

// Finish records that no work is left.
func (t *Tracker) Finish() { t.due.Store(nil) }

// Status returns the present state.
func (t *Tracker) Status() Status {
	s := Status{Failures: t.failures.Load()}
	if due := t.due.Load(); due != nil {
		s.Overdue = max(0, time.Since(*due))
	}
	return s
}
