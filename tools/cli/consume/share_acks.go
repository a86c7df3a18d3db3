package consume

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const shareAckTimeout = 30 * time.Second

// shareAcks sends the acknowledgements of a member, and reports those that a broker has rejected.
type shareAcks struct {
	cl       *kgo.Client
	rejected atomic.Pointer[error]
}

func (a *shareAcks) onResults(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		a.rejected.Store(&err)
	}
}

// flush also works after a signal.
func (a *shareAcks) flush() error {
	ctx, cancel := context.WithTimeout(context.Background(), shareAckTimeout)
	defer cancel()
	err := a.cl.FlushAcks(ctx)
	if rejected := a.rejected.Load(); rejected != nil {
		return *rejected
	}
	return err
}

func accept(records []*kgo.Record) {
	for _, r := range records {
		r.Ack(kgo.AckAccept)
	}
}

// keepLocks returns Output.WhileWaiting for the records of one poll. It accepts the printed records, and renews the locks of the
// others when a third of their time has passed.
func (a *shareAcks) keepLocks(records []*kgo.Record) func(printed int) bool {
	lockedAt := time.Now()
	return func(printed int) bool {
		accept(records[:printed])
		if a.flush() != nil {
			return false
		}
		if printed == len(records) || time.Since(lockedAt) < records[printed].AcquisitionDeadline().Sub(lockedAt)/3 {
			return true
		}
		lockedAt = time.Now()
		a.cl.MarkAcks(kgo.AckRenew, records[printed:]...)
		err := a.flush()
		a.rejected.Store(nil) // the group may forbid renewals, and the records can still be accepted
		return err == nil
	}
}
