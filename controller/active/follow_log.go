package active

import (
	"cmp"
	"fmt"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/raftio"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// commit applies committed batches. For a batch that this controller has appended, the new image was
// already computed. Other batches are replayed; consecutive batches are combined into one delta.
func (c *core) commit(batches []raftio.CommittedBatch, now int64) error {
	var delta *image.Delta
	flush := func() {
		if delta != nil {
			c.advance(delta, delta.Apply(c.provenance()))
			delta = nil
		}
	}
	for i := range batches {
		b := &batches[i]
		c.recordPosition(b)
		if b.Epoch == c.epoch {
			flush()
			c.commitAppended(b)
			continue
		}
		dates := creationDates{batch: b.BaseOffset}
		for i, raw := range b.Records {
			rec, _, err := records.Parse(raw)
			if err == nil {
				dates.fill(rec)
				delta, err = c.replay(delta, rec, b.BaseOffset+ids.Offset(i))
			}
			if err != nil {
				return fmt.Errorf("metadata batch %d to %d of epoch %d: %w", b.BaseOffset, b.LastOffset, b.Epoch, err)
			}
		}
	}
	flush()
	if replies := c.committedReplies(); len(replies) > 0 {
		c.publish(publication{replies: replies})
	}
	c.maybeSnapshot(now)
	return nil
}

// creationDates dates the topics and partitions of one batch, because Apache Kafka's controller does not.
type creationDates struct {
	batch   ids.Offset
	created ids.TopicID // by the batch's last TopicRecord, whose partitions follow it
}

func (d *creationDates) fill(rec records.Record) {
	switch r := rec.(type) {
	case *records.TopicRecord:
		d.created = r.TopicID
		r.CreatedAt = cmp.Or(r.CreatedAt, d.batch)
	case *records.PartitionRecord:
		if r.TopicID != d.created {
			r.AddedAt = cmp.Or(r.AddedAt, d.batch)
		}
	}
}

func (c *core) recordPosition(b *raftio.CommittedBatch) {
	c.nextCommitted = ids.OffsetAndEpoch{Offset: b.LastOffset + 1, Epoch: b.Epoch}
	c.lastTime = b.AppendTime
	c.snapshotBytes += int64(b.Bytes)
}

func (c *core) provenance() image.Provenance {
	return image.Provenance{Last: ids.OffsetAndEpoch{Offset: c.nextCommitted.Offset - 1, Epoch: c.nextCommitted.Epoch}, AppendTime: c.lastTime}
}

// commitAppended commits the oldest batch in the queue: its image becomes the committed image.
func (c *core) commitAppended(b *raftio.CommittedBatch) {
	if len(c.queue) == 0 || c.queue[0].last != b.LastOffset {
		panic(fmt.Sprintf("active: committed batch %d to %d of our epoch %d is none that we appended next", b.BaseOffset, b.LastOffset, b.Epoch))
	}
	own := c.queue[0]
	c.queue = c.queue[1:]
	if own.closes {
		c.tx = nil
	}
	c.committed = own.image
	c.publish(publication{delta: own.delta, image: own.image, replies: c.committedReplies()})
}

func (c *core) advance(delta *image.Delta, img *image.Image) {
	c.committed = img
	c.publish(publication{delta: delta, image: img})
}

// replay applies one record of another leader: it adds the record to delta, or to a new delta if delta
// is nil. It returns the delta for the next record.
func (c *core) replay(delta *image.Delta, rec records.Record, offset ids.Offset) (*image.Delta, error) {
	switch rec.(type) {
	case *records.BeginTransactionRecord:
		if c.tx != nil {
			return nil, fmt.Errorf("%w: a transaction begins within another", image.ErrReplay)
		}
		// Apply the earlier records immediately. They do not belong to the transaction, so they must not wait
		// for its end.
		if delta != nil {
			before := c.provenance()
			before.Last.Offset = offset - 1
			c.advance(delta, delta.Apply(before))
		}
		c.tx = &transaction{image.NewDelta(c.committed)}
		return nil, nil
	case *records.EndTransactionRecord, *records.AbortTransactionRecord:
		return c.endTransaction(rec)
	}
	if c.tx != nil {
		return delta, c.tx.delta.Replay(rec)
	}
	if delta == nil {
		delta = image.NewDelta(c.committed)
	}
	return delta, delta.Replay(rec)
}

func (c *core) endTransaction(rec records.Record) (*image.Delta, error) {
	if c.tx == nil {
		return nil, fmt.Errorf("%w: %T without a transaction", image.ErrReplay, rec)
	}
	delta := c.tx.delta
	c.tx = nil
	if _, aborted := rec.(*records.AbortTransactionRecord); aborted {
		return nil, nil
	}
	return delta, nil
}

// load replaces the committed image by a snapshot.
func (c *core) load(r SnapshotReader, now int64) error {
	loader := image.NewLoader(c.committed)
	for b, err := range r.Batches() {
		if err != nil {
			return fmt.Errorf("snapshot %v: %w", r.ID(), err)
		}
		for _, raw := range b.Records {
			if err := loader.Add(raw); err != nil {
				return fmt.Errorf("snapshot %v: %w", r.ID(), err)
			}
		}
	}
	delta, err := loader.Finish()
	if err != nil {
		return fmt.Errorf("snapshot %v: %w", r.ID(), err)
	}
	c.tx, c.nextCommitted, c.lastTime = nil, r.ID(), r.AppendTime()
	c.snapshotBytes, c.snapshotTime = 0, now
	c.metrics.loaded++
	c.advance(delta, delta.Apply(c.provenance()))
	c.log.Info("Loaded a metadata snapshot", zap.Stringer("end", r.ID()), zap.Int("topics", c.committed.Topics.Len()), zap.Int("partitions", c.committed.Topics.PartitionCount()))
	return nil
}

// maybeSnapshot starts a snapshot when enough bytes were committed since the last snapshot, or when
// the snapshot interval has passed. It does nothing during a transaction, because the image does not
// contain the committed records of an open transaction.
func (c *core) maybeSnapshot(now int64) {
	if c.tx != nil || c.committed.Features.MetadataVersion() == 0 {
		return
	}
	if c.snapshotTime == 0 {
		c.snapshotTime = now
	}
	if c.snapshotBytes < c.o.SnapshotBytes && now < c.snapshotDue() {
		return
	}
	c.snapshotBytes, c.snapshotTime = 0, now
	c.snapshot(c.nextCommitted, c.lastTime, c.committed)
}

// snapshotDue returns the time of the next snapshot according to the snapshot interval.
func (c *core) snapshotDue() int64 {
	if c.snapshotBytes == 0 || c.snapshotTime == 0 || c.o.SnapshotInterval <= 0 {
		return noDeadline
	}
	return c.snapshotTime + c.o.SnapshotInterval.Milliseconds()
}
