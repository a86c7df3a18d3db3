package transfer

import (
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/protocol/logread"
)

// DefaultWait is the default time for which a copy waits for a leader or a transaction. It exceeds the time after which
// a coordinator aborts the transaction of a Java client that has died.
const DefaultWait = 75 * time.Second

// Waits shortens the wait for a leader after each one that has failed, because a dead broker may have thousands of partitions.
type Waits struct {
	Full   time.Duration
	failed atomic.Int64
}

// Next returns the time that the next wait may take.
func (w *Waits) Next() time.Duration {
	if n := w.failed.Load(); n > 0 {
		return w.Full / time.Duration(20+n)
	}
	return w.Full
}

// Ended records the result of a wait.
func (w *Waits) Ended(err error) {
	if err != nil && logread.IsTemporary(err) {
		w.failed.Add(1)
	}
}
