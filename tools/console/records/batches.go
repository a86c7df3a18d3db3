package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin/record"
	"github.com/gregorbroker/gregor/tools/console/parts"
	"github.com/gregorbroker/gregor/tools/console/web"
)

// The sizes of a batch without compression. Each reader holds one small batch, and a console one large batch.
const (
	smallBatchBytes = 4 << 20
	largeBatchBytes = 64_000_000
)

// readBatches reads the whole batches of a response, until the range of the cursor ends or changes.
func (rd *reader) readBatches(ctx context.Context, c *cursor, a *logread.Answer, decided bool, s scanner) error {
	for v, err := range a.Batches(smallBatchBytes) {
		if err != nil {
			c.failAt(c.next, err, smallBatchBytes)
			return nil
		}
		c.Succeed()
		c.servedIn = rd.round + 1
		c.next = max(min(c.next, int64(v.BaseOffset())), c.floor)
		rd.transaction = record.TransactionOf(v, decided)
		if v.IsControl() || v.Hidden && rd.committed || int64(v.BaseOffset()) >= c.to {
			rd.count(c, int64(v.Len()))
		} else if err := rd.readBatch(ctx, c, v.View, s); err != nil || c.err != nil {
			return err
		}
		next := min(int64(v.NextOffset()), c.to)
		c.next, c.floor = next, next
		if err := s.advance(c); err != nil || c.next != next || !c.active() {
			return err
		}
	}
	c.fetchBytes = min(4*c.fetchBytes, responseBytes)
	return nil
}

func (rd *reader) count(c *cursor, bytes int64) {
	c.bytes += bytes
	rd.totalBytes += bytes
}

// readBatch gives the records of a batch that are in the cursor's range to the scanner.
func (rd *reader) readBatch(ctx context.Context, c *cursor, v batch.View, s scanner) error {
	it, record := &rd.iterator, &rd.record
	plain, err := parts.Decompress(rd.buffer[:0], v, smallBatchBytes)
	if err == nil && v.Codec() != batch.None {
		rd.buffer = plain
	}
	if errors.Is(err, batch.ErrTooLarge) {
		select {
		case rd.largeBatch <- struct{}{}:
			defer func() { <-rd.largeBatch }()
		case <-ctx.Done():
			return ctx.Err()
		}
		plain, err = parts.Decompress(nil, v, rd.maxBatchBytes)
	}
	if err == nil {
		err = it.Reset(plain, 0)
	}
	defer func() { it.Release(); *record, rd.readable = batch.Record{}, batch.Record{} }()
	for err == nil && !c.done && it.Next(record) && int64(record.Offset) < c.to {
		if int64(record.Offset) < c.next {
			continue
		}
		rd.records++
		rd.count(c, int64(it.Size()))
		rd.decode(ctx, record)
		matches := rd.isInPeriod(record) && rd.filter.Matches(ctx, &rd.readable)
		if ctx.Err() != nil { // the filter may have stopped early
			return ctx.Err()
		}
		if err := s.visit(c, record, matches); err != nil {
			return err
		}
	}
	if err = cmp.Or(err, it.Err()); err != nil {
		c.failAt(int64(v.BaseOffset()), err, rd.maxBatchBytes)
	}
	return nil
}

// failAt gives a partition up because of a batch, which was read with a limit in bytes.
func (c *cursor) failAt(offset int64, err error, limit int64) {
	if c.err = fmt.Errorf("offset %d: %w", offset, err); errors.Is(err, batch.ErrTooLarge) {
		c.err = fmt.Errorf("the batch at offset %d has more than %s without compression; 'gregor consume' reads it", offset, web.Bytes(limit))
	}
}
