package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/cmd/gregor/client/backup"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/remote"
)

// requestBytes is the size from which batches are sent.
const requestBytes = 1 << 20

func (r *fromBackup) checkObjects(ctx context.Context, t *Copied, partition int) error {
	if r.skipDamaged && r.execute {
		return nil
	}
	err := r.place.Check(ctx, t.source.Key(partition), t.source.Partitions[partition].Segments, r.deep)
	if remote.IsDamage(err) && r.skipDamaged {
		r.lacks(t, partition, fmt.Errorf("records will be left out: %w", err))
		return nil
	}
	return err
}

// lacks reports missing records without ending the topic's restore.
func (r *fromBackup) lacks(t *Copied, partition int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.err = errors.Join(t.err, fmt.Errorf("%s-%d: %w", t.Topic, partition, err))
}

// findLeftOut reports the segments up to an offset whose end an earlier command has left out.
func (r *fromBackup) findLeftOut(ctx context.Context, t *Copied, partition int, end int64) error {
	for _, s := range t.source.Partitions[partition].Segments {
		if s.End > end {
			break
		}
		v, err := backup.BatchAt(ctx, t.leaders, int32(partition), r.waitLimit(), s.End-1)
		switch {
		case err != nil:
			return err
		case int64(v.BaseOffset()) >= s.End: // compaction also removes the mark, so only the object can show the damage
			if err := r.place.EachBatch(ctx, t.source.Key(partition), s, func(batch.View) error { return nil }); err != nil {
				r.lacks(t, partition, fmt.Errorf("the offsets %v may have been left out: %w", Range{s.Start, s.End}, err))
			}
		case isLeftOut(v):
			r.lacks(t, partition, fmt.Errorf("the offsets %v were left out by --skip-damaged; if their object is whole again, restore the topic with --as", Range{int64(v.BaseOffset()), s.End}))
		}
	}
	return nil
}

// isLeftOut recognizes the mark of logWriter.leaveOut: an append time without a time, which no broker writes.
func isLeftOut(v batch.View) bool {
	return v.Count() == 0 && v.TimestampType() == batch.LogAppendTime && v.MaxTimestamp() == batch.NoTimestamp
}

// copyPartition sends the batches after the partition's high watermark.
func (r *fromBackup) copyPartition(ctx context.Context, t *Copied, partition int) (err error) {
	p, w := &t.source.Partitions[partition], &logWriter{leaders: t.leaders, waitLimit: r.waitLimit, partition: int32(partition)}
	if _, w.next, err = t.leaders.Range(ctx, w.partition, r.waitLimit()); err != nil {
		return err
	}
	if err := r.findLeftOut(ctx, t, partition, w.next); err != nil {
		return err
	}
	for _, s := range p.Segments {
		if s.End <= w.next {
			continue
		}
		err := r.place.EachBatch(ctx, t.source.Key(partition), s, func(v batch.View) error {
			if int64(v.NextOffset()) <= max(w.next, p.Start) {
				return nil
			}
			return w.add(ctx, v)
		})
		if remote.IsDamage(err) && r.skipDamaged {
			r.lacks(t, partition, fmt.Errorf("the offsets %v are left out: %w", Range{max(w.next, s.Start), s.End}, err))
			w.leaveOut(s)
		} else if err != nil {
			return err
		}
	}
	w.batches = backup.AppendEmpty(w.batches, w.next, p.End)
	if err := r.skipSchemaIDs(ctx, t, w); err != nil {
		return err
	}
	if err := w.flush(ctx); err != nil || p.Start == 0 {
		return err
	}
	return w.deleteBefore(ctx, p.Start)
}

// logWriter sends consecutive batches to a partition. The leader ignores those that it has, so any request may be repeated.
type logWriter struct {
	leaders   *admin.Leaders
	waitLimit func() time.Duration
	partition int32
	batches   []byte
	next      int64 // after the batches
}

func (w *logWriter) add(ctx context.Context, v batch.View) error {
	w.batches, w.next = append(backup.AppendEmpty(w.batches, w.next, int64(v.BaseOffset())), v...), int64(v.NextOffset())
	if v.HasProducerID() { // the cluster may give the id to a new producer, whose batches would look like retries
		batch.View(w.batches[len(w.batches)-len(v):]).ClearProducer()
	}
	if len(w.batches) < requestBytes {
		return nil
	}
	return w.flush(ctx)
}

// leaveOut replaces the rest of a segment by empty batches. It marks the last one, so that a repeated command sees the loss.
func (w *logWriter) leaveOut(s backup.Segment) {
	if from := max(w.next, s.Start); from < s.End {
		w.batches, w.next = backup.AppendEmpty(backup.AppendEmpty(w.batches, w.next, from), from, s.End), s.End
		batch.View(w.batches[len(w.batches)-batch.HeaderSize:]).SetTimestamps(batch.LogAppendTime, batch.NoTimestamp)
	}
}

func (w *logWriter) flush(ctx context.Context) error {
	if len(w.batches) == 0 {
		return nil
	}
	defer func() { w.batches = w.batches[:0] }()
	return w.leaders.Do(ctx, w.partition, w.waitLimit(), func(leader *kgo.Broker, at logread.Position) error {
		req, p := kmsg.NewPtrProduceRequest(), kmsg.ProduceRequestTopicPartition{Partition: w.partition, Records: []byte{}}
		extensions.RestoredBatchesTag.Set(&p.UnknownTags, w.batches)
		req.Acks, req.Topics = -1, []kmsg.ProduceRequestTopic{{Topic: at.Topic, TopicID: at.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, admin.ErrNoAnswer)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// deleteBefore removes the empty batches before the log start.
func (w *logWriter) deleteBefore(ctx context.Context, start int64) error {
	return w.leaders.Do(ctx, w.partition, w.waitLimit(), func(leader *kgo.Broker, at logread.Position) error {
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: at.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: w.partition, Offset: start}}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, admin.ErrNoAnswer)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}
