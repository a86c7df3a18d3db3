package window

import (
	"math"
	"time"

	"github.com/gregorbroker/gregor/internal/backoff"
)

// due returns the time, in ms, at which a delayed record becomes available. It is computed from the current settings,
// so that a change of them also applies to records that already wait.
func (r *record) due(s *Settings) int64 {
	if r.scheduled {
		return r.deadline
	}
	if r.stopped(s) {
		return math.MaxInt64
	}
	if s.BackoffMs == 0 {
		return r.deadline
	}
	return r.deadline + s.delayMs(r.deliveries) + 1 // the clock is rounded down
}

// delayMs returns the delay after a number of deliveries.
func (s *Settings) delayMs(deliveries int16) int64 {
	if s.BackoffMs == 0 {
		return 0
	}
	const ms = time.Millisecond
	return backoff.Delay(time.Duration(s.BackoffMs)*ms, time.Duration(max(s.BackoffMs, s.MaxBackoffMs))*ms, int(deliveries)).Milliseconds()
}

// unlock changes the state of a record whose lock or claim has ended.
func (r *record) unlock(to state, s *Settings, now int64) {
	if r.setState(to); to == available && (s.BackoffMs > 0 || r.stopped(s)) {
		r.state, r.next, r.deadline = delayed, delayed, now
	}
}

// stopped reports whether a record that is not locked blocks its key until an operator decides.
func (r *record) stopped(s *Settings) bool { return s.Block && r.counted() >= s.MaxDeliveries }

// HasRetries reports whether a record waits for its next delivery.
func (w *Window) HasRetries() bool {
	for i := range w.runs {
		if r := &w.runs[i]; r.state <= delayed && r.deliveries > 0 {
			return true
		}
	}
	return false
}
