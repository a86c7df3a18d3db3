package transfer

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

// Sequence has consecutive batches in the form in which a copy stores them.
type Sequence struct {
	Batches []byte
	Next    int64 // after the batches that were added
}

// Add adds a batch, after empty ones for the offsets before it. It ignores a batch before Next.
func (s *Sequence) Add(v batch.View) {
	if int64(v.NextOffset()) <= s.Next {
		return
	}
	if v.Count() == 0 && int64(v.BaseOffset()) < s.Next {
		s.Skip(int64(v.NextOffset()))
		return
	}
	s.Skip(int64(v.BaseOffset()))
	s.Batches, s.Next = append(s.Batches, v...), int64(v.NextOffset())
	added := batch.View(s.Batches[len(s.Batches)-len(v):])
	if v.HasProducerID() { // the cluster may give the id to a new producer, whose batches would look like retries
		added.ClearProducer()
	}
	if v.HasDeleteHorizon() { // a consumer that reads the copy needs the whole delete.retention.ms to reach the tombstones
		added.ClearDeleteHorizon()
	}
}

// Skip adds empty batches up to an offset.
func (s *Sequence) Skip(end int64) {
	s.Batches, s.Next = archive.AppendEmpty(s.Batches, s.Next, end), max(s.Next, end)
}

// Writer sends a sequence to a partition of a closed topic. For a restore, the leader ignores the batches that it has, so
// any request may be repeated. Only one goroutine may use it.
type Writer struct {
	Sequence
	Leaders   *admin.Leaders
	Waits     *Waits
	Partition int32
	// RequestBytes is the size from which batches are sent.
	RequestBytes int
	// ClosedFor is the topic's gregor.mirror.source, and "" for a restore.
	ClosedFor string
}

// Add adds a batch to the sequence, and sends that if it is large enough.
func (w *Writer) Add(ctx context.Context, v batch.View) error {
	w.Sequence.Add(v)
	if len(w.Batches) < w.RequestBytes {
		return nil
	}
	return w.Flush(ctx)
}

// LeaveOut adds empty batches for the offsets in [from, to), which are lost. It marks the last one for IsLeftOut.
func (w *Writer) LeaveOut(from, to int64) {
	if to <= w.Next {
		return
	}
	w.Skip(from)
	w.Skip(to)
	batch.View(w.Batches[len(w.Batches)-batch.HeaderSize:]).SetTimestamps(batch.LogAppendTime, batch.NoTimestamp)
}

// IsLeftOut recognizes the mark of LeaveOut: an append time without a time, which no broker writes.
func IsLeftOut(v batch.View) bool {
	return v.Count() == 0 && v.TimestampType() == batch.LogAppendTime && v.MaxTimestamp() == batch.NoTimestamp
}

// Flush sends the batches, and waits until they are committed.
func (w *Writer) Flush(ctx context.Context) error {
	if len(w.Batches) == 0 {
		return nil
	}
	defer func() { w.Batches = w.Batches[:0] }()
	return w.do(ctx, func(leader *kgo.Broker, at logread.Position) error {
		write := &admin.Write{Topic: at.Topic, TopicID: at.TopicID, Partition: w.Partition, Batches: w.Batches, KeepsOffsets: true, ClosedFor: w.ClosedFor}
		admin.Produce(ctx, leader.Request, []*admin.Write{write})
		return admin.WithoutMessage(write.Err)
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

// SkippedSchemaIDs returns the number of schema ids that the old cluster is assumed to have given out since a copy of its
// schemas was made. One for each second also keeps a second restore of a run from repeating the ids of the first.
func SkippedSchemaIDs(copied time.Time) int64 {
	const least = 100_000
	return least + max(0, int64(time.Since(copied).Seconds()))
}
