package runtime

import (
	"time"

	"github.com/gregorbroker/gregor/internal/bubble"
)

// SystemClock is the clock of the operating system.
type SystemClock struct {
	Wall   func() time.Time // replaces time.Now for Now; it may be nil
	Expiry func() int64     // replaces Now for ExpiryTime; it may be nil
}

// Now returns the wall clock in milliseconds since 1970.
func (c SystemClock) Now() int64 {
	if c.Wall != nil {
		return c.Wall().UnixMilli()
	}
	return time.Now().UnixMilli()
}

// ExpiryTime implements Clock.
func (c SystemClock) ExpiryTime() int64 {
	if c.Expiry != nil {
		return c.Expiry()
	}
	return c.Now()
}

// Monotonic returns a time in milliseconds that does not jump when the system time is changed.
func (SystemClock) Monotonic() int64 { return time.Since(bubble.Epoch).Milliseconds() }

// AfterFunc calls f after delay milliseconds.
func (SystemClock) AfterFunc(delay int64, f func()) func() bool {
	return time.AfterFunc(time.Duration(delay)*time.Millisecond, f).Stop
}
