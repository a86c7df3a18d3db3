// Package throttle limits background work: the bytes per second and the share of the
// time that the cleaner, the copies between directories and the scrubber use.
package throttle

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Throttle limits the bytes per second that all its users read and write together. The
// zero value has no limit. Unlike a tokens.Bucket it saves nothing while it is idle, and it counts in ns.
type Throttle struct {
	// Burst is a duration. The bytes that the rate allows in this duration can be used without waiting. So
	// small amounts do not cause short sleeps.
	Burst time.Duration
	// Pause waits for the given time. It returns false if the background work must end. Only Wait calls
	// Pause.
	Pause func(time.Duration) bool

	mu      sync.Mutex
	rate    float64 // bytes per second, 0 for no limit
	limiter rate.Limiter
	latest  time.Time // of the calls; the limiter would count the time after an earlier one twice
}

// SetRate sets the limit in bytes per second, and reports whether it has changed. 0, negative, NaN
// and very large rates mean no limit.
func (t *Throttle) SetRate(bytesPerSecond float64) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if bytesPerSecond > 1<<62 || !(bytesPerSecond > 0) {
		bytesPerSecond = 0
	}
	changed = t.rate != bytesPerSecond
	t.rate = bytesPerSecond
	return changed
}

// Wait counts n used bytes and waits until the rate allows them. It returns false if the background
// work must end. A nil Throttle has no limit.
func (t *Throttle) Wait(n int) bool {
	if t == nil {
		return true
	}
	wait := t.Add(n, time.Now())
	return wait <= 0 || t.Pause(wait)
}

// Add counts n used bytes and returns how long to wait.
func (t *Throttle) Add(n int, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		t.limiter = rate.Limiter{}
		return 0
	}
	if now.Before(t.latest) {
		now = t.latest
	}
	t.latest = now
	// A limiter reserves at most its burst, and saves up to its burst while it is idle. So it has one only for this call.
	t.limiter.SetLimitAt(now, rate.Limit(t.rate))
	t.limiter.SetBurstAt(now, n)
	wait := t.limiter.ReserveN(now, n).DelayFrom(now)
	t.limiter.SetBurstAt(now, 0)
	if wait < t.Burst {
		return 0
	}
	return wait
}
