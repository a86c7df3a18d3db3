package backup

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

var errDeleted = errors.New("the topic was deleted during the run")

// unknownFor is the time for which a topic's id must be unknown before the topic counts as deleted. A broker may have old metadata.
const unknownFor = 5 * time.Second

// Leaders finds the leaders of one topic. It is safe for concurrent use.
type Leaders struct {
	Client *kgo.Client
	Topic  string
	ID     [16]byte

	known atomic.Pointer[kmsg.MetadataResponseTopic]
	gone  atomic.Bool
}

// Do calls f with a partition's leader until it succeeds, its error is permanent, or the time has passed. The position has no offset.
func (l *Leaders) Do(ctx context.Context, partition int32, wait time.Duration, f func(*kgo.Broker, logread.Position) error) error {
	return l.do(ctx, partition, wait, func(leader int32, at logread.Position) error { return f(l.Client.Broker(int(leader)), at) })
}

func (l *Leaders) do(ctx context.Context, partition int32, wait time.Duration, f func(int32, logread.Position) error) error {
	seen := time.Now()
	return logread.Retry(ctx, wait, func() error {
		if l.gone.Load() {
			return logread.Permanent(errDeleted)
		}
		t := l.known.Load()
		if t == nil {
			found, err := client.FindTopics(ctx, l.Client, l.Topic)
			if err != nil {
				seen = time.Now()
				return err
			}
			if t = new(found[l.Topic]); t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
				return kerr.ErrorForCode(t.ErrorCode)
			} else if t.TopicID != l.ID {
				l.gone.CompareAndSwap(false, time.Since(seen) > unknownFor)
				return kerr.UnknownTopicID
			}
			l.known.Store(t)
		}
		var err error = kerr.LeaderNotAvailable
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.Partition == partition && p.Leader >= 0 {
				err = f(p.Leader, logread.Position{Topic: l.Topic, TopicID: l.ID, Partition: partition, LeaderEpoch: p.LeaderEpoch})
			}
		}
		if seen = time.Now(); err != nil {
			l.known.Store(nil)
		}
		return err
	})
}

// Range returns the log start and the high watermark of a partition.
func (l *Leaders) Range(ctx context.Context, partition int32, wait time.Duration) (start, end int64, err error) {
	err = l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		listed := logread.Reader{Send: leader.Request}.List(ctx, []logread.Position{at}, logread.Start, logread.End)[0]
		start, end = listed.Offsets[0], listed.Offsets[1]
		return listed.Err
	})
	return start, end, err
}

// endOfEpoch returns the offset after the records of a leader epoch, or -1 if the leader does not know it.
func (l *Leaders) endOfEpoch(ctx context.Context, partition int32, wait time.Duration, epoch int32) (end int64, err error) {
	err = l.Do(ctx, partition, wait, func(leader *kgo.Broker, at logread.Position) error {
		req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: at.Topic,
			Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: at.LeaderEpoch, LeaderEpoch: epoch}}}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, offsets.ErrNoAnswer)
		}
		end = resp.Topics[0].Partitions[0].EndOffset
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return end, err
}

// BatchAt returns the first batch that ends after an offset, which must be below the high watermark.
func (l *Leaders) BatchAt(ctx context.Context, partition int32, wait time.Duration, offset int64) (v batch.View, err error) {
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
func (l *Leaders) HasEndOf(ctx context.Context, partition int32, wait time.Duration, p *Partition) (same bool, _ error) {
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
