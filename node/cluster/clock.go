package cluster

import (
	"sync/atomic"
	"time"
)

// wallClock is the time of day of the nodes whose clocks are right.
type wallClock struct {
	advanced atomic.Int64 // the time.Duration that AdvanceClock has added
}

func (w *wallClock) now() time.Time { return time.Now().Round(0).Add(time.Duration(w.advanced.Load())) }

func (w *wallClock) advance(d time.Duration) { w.advanced.Add(int64(max(d, 0))) }

// of returns the system clock of a node.
func (w *wallClock) of(m *member) func() time.Time {
	return func() time.Time { return w.now().Add(time.Duration(m.clockError.Load())) }
}
