package topiccopy

import (
	"context"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// All streams share about twice streamsBytes. A stream always needs one whole batch, however large that is.
const streamsBytes, leastStreamBytes, mostStreamBytes = 16 << 20, 16 << 10, 1 << 20

// streams reads the committed records of some partitions, each at the pace of its caller.
type streams struct {
	reader   *transfer.Reader
	all      []*stream
	byCursor map[*transfer.Cursor]*stream
	fetched  int64 // offsets
}

// stream is one partition. Its record is valid until the next call of streams.next for it.
type stream struct {
	record batch.Record
	codec  batch.Codec

	cursor        *transfer.Cursor
	end           int64
	records       batch.Iterator
	hasBatch      bool
	wasCleaned    bool   // some offsets had no records
	current, rest []byte // batches; rest is the unread part of current
	ahead         []byte // the batches after current
}

func newStreams(reader *transfer.Reader, cursors []*transfer.Cursor) *streams {
	ss := &streams{reader: reader, byCursor: map[*transfer.Cursor]*stream{}}
	for _, c := range cursors {
		c.MaxBytes = int32(min(max(streamsBytes/len(cursors), leastStreamBytes), mostStreamBytes))
		ss.byCursor[c] = &stream{cursor: c, end: c.End}
		ss.all = append(ss.all, ss.byCursor[c])
	}
	return ss
}

func (ss *streams) close() {
	ss.reader.Close()
	for _, s := range ss.all {
		s.release()
	}
}

// release frees the memory of a stream that has ended.
func (s *stream) release() {
	s.records.Release()
	s.hasBatch, s.current, s.rest, s.record = false, nil, nil, batch.Record{}
}

// next reads the next record of a stream, and returns false at its end. The first and the last batch may exceed the cursor's range.
func (ss *streams) next(ctx context.Context, s *stream) (ok bool, err error) {
	for !s.hasBatch || !s.records.Next(&s.record) {
		switch {
		case s.hasBatch:
			s.hasBatch, err = false, s.records.Err()
		case len(s.rest) > 0:
			var v batch.View
			if v, s.rest, err = batch.Next(s.rest); err == nil {
				s.hasBatch, s.codec, err = true, v.Codec(), s.records.Reset(v, continuity.MaxDecompressed)
			}
		case len(s.ahead) > 0:
			s.current, s.rest, s.ahead = s.ahead, s.ahead, nil
			continue
		case s.cursor.Next < s.end:
			if err := ss.fetch(ctx, s); err != nil {
				return false, err
			}
		default:
			s.release()
			return false, nil
		}
		if err != nil {
			return false, fmt.Errorf("read %s-%d before offset %d: %w", s.cursor.Leaders.Topic, s.cursor.Partition, s.cursor.Next, err)
		}
	}
	return true, nil
}

// fetch gets batches for one stream, and with the same requests for the others that have room.
func (ss *streams) fetch(ctx context.Context, needed *stream) error {
	var cursors []*transfer.Cursor
	for _, s := range ss.all {
		hasRoom := len(s.ahead) == 0 && len(s.current) <= int(s.cursor.MaxBytes)
		if s == needed || hasRoom && s.cursor.Next < s.end {
			s.cursor.End = s.end
			cursors = append(cursors, s.cursor)
		}
	}
	ss.reader.Read(ctx, cursors, func(c *transfer.Cursor, d continuity.Decision) error {
		s := ss.byCursor[c]
		s.wasCleaned = s.wasCleaned || d.LostRecords
		ss.fetched += min(d.Next, s.end) - c.Next
		s.ahead, c.End = make([]byte, 0, d.Bytes), d.Next
		for _, b := range d.Batches {
			if !b.Hidden && b.Count() > 0 {
				s.ahead = append(s.ahead, b.View...)
			}
		}
		return nil
	})
	return cursorError(cursors)
}
