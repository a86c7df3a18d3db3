package records

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
)

// The sizes of a batch without compression. Each reader holds one small batch, and a console one large batch.
const (
	smallBatchBytes = 4 << 20
	largeBatchBytes = 64_000_000
)

const maxHeaders = 100_000

var errTooManyHeaders = fmt.Errorf("a record has more than %s headers; 'gregor consume' reads it", web.Number(maxHeaders))

// readBatches reads the whole batches of a response, until the range of the cursor ends or changes.
func (rd *reader) readBatches(ctx context.Context, c *cursor, a *logread.Answer, s scanner) error {
	for v, err := range a.Batches(smallBatchBytes) {
		if err != nil {
			c.failAt(c.next, err, smallBatchBytes)
			return nil
		}
		c.servedIn, c.failingSince = rd.round+1, time.Time{}
		c.next = max(min(c.next, int64(v.BaseOffset())), c.floor)
		if v.Hidden || int64(v.BaseOffset()) >= c.to {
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
	plain, err := decompress(rd.buffer[:0], v, smallBatchBytes)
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
		plain, err = decompress(nil, v, largeBatchBytes)
	}
	if err == nil && hasTooManyHeaders(plain.Payload()) {
		err = errTooManyHeaders
	}
	if err == nil {
		err = it.Reset(plain, 0)
	}
	defer func() { it.Release(); *record = batch.Record{} }()
	for err == nil && !c.done && it.Next(record) && int64(record.Offset) < c.to {
		if int64(record.Offset) < c.next {
			continue
		}
		rd.records++
		rd.count(c, int64(it.Size()))
		matches := rd.filter.matches(ctx, record)
		if ctx.Err() != nil { // the filter may have stopped early
			return ctx.Err()
		}
		if err := s.visit(c, record, matches); err != nil {
			return err
		}
	}
	if err = cmp.Or(err, it.Err()); err != nil {
		c.failAt(int64(v.BaseOffset()), err, largeBatchBytes)
	}
	return nil
}

// decompress returns a batch without compression. It appends to `buffer` if there is a codec.
func decompress(buffer []byte, v batch.View, limit int64) (batch.View, error) {
	const codecAt, codecBits = 22, 0b111 // in the attributes
	if v.Codec() == batch.None {
		return v, nil
	}
	buffer = append(buffer, v[:batch.HeaderSize]...)
	buffer[codecAt] &^= codecBits
	return batch.Decompress(buffer, v.Codec(), v.Payload(), limit)
}

// hasTooManyHeaders reads the counts of headers before an iterator allocates them. An empty header has 2 bytes in a
// batch, and 48 in memory. The iterator reports damaged records.
func hasTooManyHeaders(records []byte) bool {
	// number returns the next varint, and field the bytes that it counts.
	number := func(data *[]byte) int64 {
		n, size := binary.Varint(*data)
		if size <= 0 {
			size = len(*data)
		}
		*data = (*data)[size:]
		return n
	}
	field := func(data *[]byte) (content []byte) {
		n := max(number(data), 0)
		n = min(n, int64(len(*data)))
		content, *data = (*data)[:n], (*data)[n:]
		return content
	}
	for len(records) > maxHeaders {
		if record := field(&records); len(record) > maxHeaders {
			record = record[1:] // attributes
			number(&record)     // timestamp
			number(&record)     // offset
			field(&record)      // key
			field(&record)      // value
			if number(&record) > maxHeaders {
				return true
			}
		}
	}
	return false
}

// failAt gives a partition up because of a batch, which was read with a limit in bytes.
func (c *cursor) failAt(offset int64, err error, limit int64) {
	if c.err = fmt.Errorf("offset %d: %w", offset, err); errors.Is(err, batch.ErrTooLarge) {
		c.err = fmt.Errorf("the batch at offset %d has more than %s without compression; 'gregor consume' reads it", offset, web.Bytes(limit))
	}
}
