package topiccopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/continuity"
)

// existing has the records that an interrupted copy has written to some partitions, as far as they are not compared yet.
type existing struct {
	streams *streams
	// unread has the streams by partition. An element is nil after the partition's last record.
	unread []*stream
	// removed counts the records that the source no longer has.
	removed int64
}

func newExisting(reader *transfer.Reader, t *target, partitions []int32) *existing {
	var cursors []*transfer.Cursor
	for _, p := range partitions {
		if t.ends[p] > 0 {
			cursors = append(cursors, &transfer.Cursor{Leaders: t.leaders, Partition: p, Cursor: continuity.At(0), End: t.ends[p]})
		}
	}
	e := &existing{streams: newStreams(reader, cursors), unread: make([]*stream, t.partitions)}
	for _, s := range e.streams.all {
		s.record.Offset, e.unread[s.cursor.Partition] = -1, s
	}
	return e
}

// take reports whether r is the next record of a partition. Up to `removed` other records may precede it, because the source has
// lost that many since the last call. Without r, it checks that no more records remain.
func (e *existing) take(ctx context.Context, partition int32, r *batch.Record, removed int64) (bool, error) {
	s := e.unread[partition]
	for ; s != nil; removed-- {
		expected := s.record.Offset + 1
		if int64(expected) == s.end {
			break
		}
		ok, err := e.streams.next(ctx, s)
		if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
			return false, err
		}
		switch {
		case !ok || s.record.Offset != expected:
			return false, restartError{fmt.Errorf("%s-%d no longer has its record at offset %d", s.cursor.Leaders.Topic, partition, expected)}
		case r != nil && isSame(&s.record, r):
			return true, nil
		case removed <= 0:
			return false, restartError{fmt.Errorf("the record at offset %d of %s-%d is not the source's next one, because the source has "+
				"changed, or another client has written it", expected, s.cursor.Leaders.Topic, partition)}
		}
		e.removed++
	}
	if s != nil {
		e.unread[partition] = nil
		s.release()
	}
	return false, nil
}

func isSame(a, b *batch.Record) bool {
	return a.Timestamp == b.Timestamp && isSameField(a.Key, b.Key) && isSameField(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(x, y batch.Header) bool { return bytes.Equal(x.Key, y.Key) && isSameField(x.Value, y.Value) })
}

func isSameField(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
