package backup

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// BatchAt returns the first batch that ends after an offset, which must be below the high watermark.
func BatchAt(ctx context.Context, l *admin.Leaders, partition int32, wait time.Duration, offset int64) (v batch.View, err error) {
	err = l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		for b, err := range fetchOne(ctx, logread.Reader{Send: leader.Request, MaxBytes: 1}, at, offset, -1).Batches(0) {
			v = b.View
			return err
		}
		return logread.ErrNoRecords
	})
	return v, err
}

// fetchOne returns errDiverged in the answer unless the leader has `lastEpoch` up to the offset. It keeps the pause of a quota.
func fetchOne(ctx context.Context, reader logread.Reader, at logread.Position, offset int64, lastEpoch int32) *logread.Answer {
	reader.Wait = 500 * time.Millisecond // for tiered storage and transactions
	at.Offset, at.MaxBytes, at.LastEpoch = offset, reader.MaxBytes, &lastEpoch
	answers, pause := reader.Fetch(ctx, at)
	if a := &answers[0]; a.Err == nil && a.DivergingEpoch.EndOffset >= 0 {
		a.Err = logread.Permanent(errDiverged)
	}
	if pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return &answers[0]
}

// HasEndOf reports whether a log still has the last batch of a copy. Leader epochs alone do not show that, because a cluster that
// has gone back to a copy of its disks uses them again.
func HasEndOf(ctx context.Context, l *admin.Leaders, partition int32, wait time.Duration, p *Partition) (same bool, _ error) {
	err := l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		a := fetchOne(ctx, logread.Reader{Send: leader.Request, MaxBytes: 1}, at, p.End-1, p.LastEpoch)
		for b, err := range a.Batches(0) {
			same = err == nil && (isCompacted(b.View, p.End-1) || b.HasDeleteHorizon() || b.CRC() == p.LastCRC && int64(b.NextOffset()) == p.End)
			return err
		}
		if a.HighWatermark < p.End {
			return nil
		}
		return logread.ErrNoRecords
	})
	if errors.Is(err, errDiverged) {
		return false, nil
	}
	return same, err
}
