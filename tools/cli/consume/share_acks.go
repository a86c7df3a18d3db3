package consume

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ShareAcks sends the acknowledgements of a member, and reports those that a broker has rejected.
type ShareAcks struct {
	Status  kgo.AckStatus // of the printed records
	Timeout time.Duration // for each wait for the brokers

	cl       *kgo.Client
	rejected atomic.Pointer[error]
}

// Options returns what the member's client needs.
func (a *ShareAcks) Options() []kgo.Opt {
	return []kgo.Opt{kgo.WithHooks(a), kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
		if err := results.Error(); err != nil {
			a.rejected.Store(&err)
		}
	})}
}

// OnNewClient implements kgo.HookNewClient.
func (a *ShareAcks) OnNewClient(cl *kgo.Client) { a.cl = cl }

// Finish acknowledges the printed records, and releases the others of the last poll.
func (a *ShareAcks) Finish(printed []*kgo.Record) error {
	a.mark(printed)
	a.cl.MarkAcks(kgo.AckRelease) // the records that have no status yet
	return a.flush()
}

// flush also works after a signal.
func (a *ShareAcks) flush() error {
	ctx, cancel := context.WithTimeout(context.Background(), a.Timeout)
	defer cancel()
	err := a.cl.FlushAcks(ctx)
	if rejected := a.rejected.Load(); rejected != nil {
		return *rejected
	}
	return err
}

func (a *ShareAcks) mark(records []*kgo.Record) {
	for _, r := range records {
		r.Ack(a.Status)
	}
}

// KeepLocks returns Output.WhileWaiting for the records of one poll. It acknowledges the printed records, and renews the locks of the
// others when a third of their time has passed.
func (a *ShareAcks) KeepLocks(records []*kgo.Record) func(printed int) bool {
	lockedAt := time.Now()
	return func(printed int) bool {
		a.mark(records[:printed])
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
