package broker

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// handOverTimeout limits the wait for the controller's confirmation of a shutdown.
const handOverTimeout = 10 * time.Second

// quorumLossTimeout limits the wait for the controller during a shutdown. If no active controller was reached for
// this time, the other controllers were probably stopped too, and the shutdown continues.
const quorumLossTimeout = 2 * time.Second

var errNoQuorum = errors.New("no active controller can be reached: most controllers may be stopped")

// HandOver asks the controller to move all leaderships to other brokers. After a failure or the end of ctx, the
// shutdown can continue.
func (b *Broker) HandOver(ctx context.Context) {
	if err := b.handOver(ctx); errors.Is(err, errNoQuorum) { // as on the last nodes when a whole cluster is stopped
		b.o.Logger.Info("The controller did not confirm the shutdown", zap.Error(err))
	} else if err != nil {
		b.o.Logger.Warn("The controller did not confirm the shutdown", zap.Error(err))
	}
}

// SkipTransfers lets the controller replace this leader without an announcement, which a failed node may never apply.
func (b *Broker) SkipTransfers() { b.lifecycle.SkipTransfers() }

func (b *Broker) handOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, handOverTimeout, errors.New("no answer in time"))
	defer cancel()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	look := time.NewTicker(quorumLossTimeout / 10)
	defer look.Stop()
	done := make(chan error, 1)
	go func() { done <- b.lifecycle.Shutdown(ctx) }()
	for led := time.Now(); ; {
		select {
		case err := <-done:
			if err != nil {
				err = context.Cause(ctx)
			}
			return err
		case now := <-look.C:
			if b.o.Links.Reports.Connected() {
				led = now
			} else if now.Sub(led) > quorumLossTimeout {
				giveUp(errNoQuorum)
			}
		}
	}
}

// UnlessHung runs a part of the node's shutdown. If a log directory hangs, it returns without waiting for the end of that part.
func (b *Broker) UnlessHung(part func()) { b.replicas.Disks().StopUnlessHung(part) }

// StopServices ends the coordinators and the heartbeats. The listeners must be closed before. Publish may still be called.
func (b *Broker) StopServices() {
	b.stopServices.Do(func() {
		b.reach.stop()
		b.holds.Close()
		b.clientMetrics.Close()
		b.schemas.Close()
		b.stopRemoteStorage()
		b.UnlessHung(func() {
			b.lags.stop()
			b.claims.Close()
			b.readers.Stop()
			b.groups.Close()
			b.txns.Close()
			b.shares.Close()
		})
		if b.joining.Load() {
			b.lifecycle.Close()
		}
	})
}

// Close ends the broker and closes its logs. Publish must no longer be called. If clean is false, nothing more is
// written, and the next start recovers the logs as after a crash.
func (b *Broker) Close(clean bool) error {
	b.StopServices()
	if !clean {
		b.replicas.Close()
		b.UnlessHung(b.o.Logs.CloseUnclean)
		return nil
	}
	if b.tier != nil {
		b.UnlessHung(b.tier.SaveSnapshot)
	}
	hw := b.watermarks()
	b.replicas.Close()
	return b.replicas.Disks().CloseLogs(b.epoch(), hw)
}

// watermarks reads the high watermarks of all partitions once, and returns a function that looks them
// up.
func (b *Broker) watermarks() func(ids.TopicPartition) (ids.Offset, bool) {
	known := map[ids.TopicPartition]ids.Offset{}
	b.replicas.Each(func(p *replica.Partition) bool {
		if hw, ok := b.replicas.Committed(p.TP()); ok {
			known[p.TP()] = hw
		}
		return true
	})
	return func(tp ids.TopicPartition) (ids.Offset, bool) {
		hw, ok := known[tp]
		return hw, ok
	}
}
