package copying

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/storage/backup"
)

// Writer sends consecutive batches to a partition of a topic that refuses producers. The leader ignores those that it has, so
// any request may be repeated. Only one goroutine may use it.
type Writer struct {
	Leaders   *admin.Leaders
	Waits     *Waits
	Partition int32
	Next      int64 // after the batches that were added
	// RequestBytes is the size from which batches are sent.
	RequestBytes int

	batches []byte
}

// Add adds a batch, after empty ones for the offsets before it. It ignores a batch before Next.
func (w *Writer) Add(ctx context.Context, v batch.View) error {
	if int64(v.NextOffset()) <= w.Next {
		return nil
	}
	if v.Count() == 0 && int64(v.BaseOffset()) < w.Next {
		w.Skip(int64(v.NextOffset()))
		return nil
	}
	w.Skip(int64(v.BaseOffset()))
	w.batches, w.Next = append(w.batches, v...), int64(v.NextOffset())
	added := batch.View(w.batches[len(w.batches)-len(v):])
	if v.HasProducerID() { // the cluster may give the id to a new producer, whose batches would look like retries
		added.ClearProducer()
	}
	if v.HasDeleteHorizon() { // a consumer that reads the copy needs the whole delete.retention.ms to reach the tombstones
		added.ClearDeleteHorizon()
	}
	if len(w.batches) < w.RequestBytes {
		return nil
	}
	return w.Flush(ctx)
}

// Skip adds empty batches up to an offset.
func (w *Writer) Skip(end int64) {
	w.batches, w.Next = backup.AppendEmpty(w.batches, w.Next, end), max(w.Next, end)
}

// LeaveOut adds empty batches for the offsets in [from, to), which are lost. It marks the last one for IsLeftOut.
func (w *Writer) LeaveOut(from, to int64) {
	if to <= w.Next {
		return
	}
	w.Skip(from)
	w.Skip(to)
	batch.View(w.batches[len(w.batches)-batch.HeaderSize:]).SetTimestamps(batch.LogAppendTime, batch.NoTimestamp)
}

// IsLeftOut recognizes the mark of LeaveOut: an append time without a time, which no broker writes.
func IsLeftOut(v batch.View) bool {
	return v.Count() == 0 && v.TimestampType() == batch.LogAppendTime && v.MaxTimestamp() == batch.NoTimestamp
}

// Flush sends the batches, and waits until they are committed.
func (w *Writer) Flush(ctx context.Context) error {
	if len(w.batches) == 0 {
		return nil
	}
	defer func() { w.batches = w.batches[:0] }()
	return w.do(ctx, func(leader *kgo.Broker, at logread.Position) error {
		req, p := kmsg.NewPtrProduceRequest(), kmsg.ProduceRequestTopicPartition{Partition: w.Partition, Records: []byte{}}
		extensions.RestoredBatchesTag.Set(&p.UnknownTags, w.batches)
		req.Acks = -1
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: at.Topic, TopicID: at.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, admin.ErrNoAnswer)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// DeleteBefore moves the log start.
func (w *Writer) DeleteBefore(ctx context.Context, start int64) error {
	return w.do(ctx, func(leader *kgo.Broker, at logread.Position) error {
		req, p := kmsg.NewPtrDeleteRecordsRequest(), kmsg.DeleteRecordsRequestTopicPartition{Partition: w.Partition, Offset: start}
		req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: at.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{p}}}
		resp, err := req.RequestWith(ctx, leader)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(err, admin.ErrNoAnswer)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

func (w *Writer) do(ctx context.Context, f func(*kgo.Broker, logread.Position) error) error {
	err := w.Leaders.Do(ctx, w.Partition, w.Waits.Next(), f)
	w.Waits.Ended(err)
	return err
}
