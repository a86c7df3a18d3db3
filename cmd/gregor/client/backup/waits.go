package backup

import (
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/logread"
)

// Waits shortens the wait for a leader after each one that has failed, because a dead broker may have thousands of partitions.
type Waits struct{ failed atomic.Int64 }

// Next returns the part of the full time that the next wait may take.
func (w *Waits) Next(full time.Duration) time.Duration {
	if n := w.failed.Load(); n > 0 {
		return full / time.Duration(20+n)
	}
	return full
}

// Ended records the result of a wait.
func (w *Waits) Ended(err error) {
	if err != nil && logread.IsTemporary(err) {
		w.failed.Add(1)
	}
}
