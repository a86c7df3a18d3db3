package partlog

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/producers"
	"github.com/gregorbroker/gregor/storage/segment"
)

// The log is locked during the search for a retried batch. So the search ends after the headers of this many
// batches, or of this many bytes of batches.
const (
	maxSearchedBatches = 1 << 18
	maxSearchedBytes   = 256 << 20
)

// findRetried reports whether the client's batch v, which b describes, is already stored. It then sets the offsets
// in info. Callers hold mu, and have loaded the producer state.
func (l *Log) findRetried(b *producers.Batch, v batch.View, info *AppendInfo) (bool, error) {
	first, last, timestamp, ok := l.producers.Duplicate(b)
	if !ok {
		before, older := l.producers.Older(b)
		if !older {
			return false, nil
		}
		stored, err := l.searchSequence(b, before)
		// The sequence numbers are no proof: some clients begin again with 0 in the same epoch.
		if err != nil || stored == nil || !sameRecords(stored, v) {
			return false, err
		}
		first, last, timestamp = stored.BaseOffset(), stored.LastOffset(), stored.MaxTimestamp()
	}
	info.FirstOffset, info.LastOffset, info.MaxTimestamp, info.Duplicate = first, last, timestamp, true
	info.LogStartOffset = l.logStart
	return true, nil
}

// storedBeforeRefusal reports whether a client's batch is already stored although the validation has refused it. Since
// the first attempt, its timestamps may have become too old, or the topic's size limit may have been lowered.
func (l *Log) storedBeforeRefusal(buf []byte, refusal error, info *AppendInfo) bool {
	if !errors.Is(refusal, ErrInvalidTimestamp) && !errors.Is(refusal, ErrMessageTooLarge) {
		return false
	}
	v, _, err := batch.Next(buf)
	if err != nil || !v.HasProducerID() || v.IsControl() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable() != nil || l.loadProducers() != nil {
		return false
	}
	b := producers.Batch{ProducerID: v.ProducerID(), Epoch: v.ProducerEpoch(), FirstSeq: v.BaseSequence(), LastSeq: v.LastSequence()}
	stored, _ := l.findRetried(&b, v, info) // after an error the refusal is reported
	return stored
}

// sequenceSearch looks for the batch of a producer that has certain sequence numbers.
type sequenceSearch struct {
	want           producers.Batch
	found          batch.View
	passed         bool // the search has seen the wanted batch or an earlier one of its producer
	batches, bytes int
}

func (q *sequenceSearch) exhausted() bool {
	return q.batches > maxSearchedBatches || q.bytes > maxSearchedBytes
}

// searchSequence returns the batch before the given offset that has the producer and the sequence numbers of b, or nil.
// Segments can only be read forwards, so it goes back in growing steps. Callers hold mu.
func (l *Log) searchSequence(b *producers.Batch, before ids.Offset) (batch.View, error) {
	l.markUsed()
	q := sequenceSearch{want: *b}
	for step := ids.Offset(16); !q.passed && !q.exhausted(); {
		i := l.floor(before - 1)
		if i < 0 {
			break
		}
		from := max(before-step, l.segs[i].Base)
		if err := l.searchRange(&q, l.segs[i], from, before); err != nil {
			return nil, err
		}
		before, step = from, step+(before-from)/4
	}
	return q.found, nil
}

// searchRange examines the batches whose last offset is in [from, to).
func (l *Log) searchRange(q *sequenceSearch, s *segment.Segment, from, to ids.Offset) error {
	_, pos, ok, err := s.Position(from, l.config.Load().IndexIntervalBytes)
	if err != nil || !ok {
		return err
	}
	file, err := s.Log()
	if err != nil {
		return err
	}
	sc := segment.NewScanner(file, pos, l.sizeOf(s))
	defer sc.Close()
	for !q.exhausted() {
		h, at, err := sc.Next()
		if err == io.EOF || err == nil && h.Last >= to {
			break
		}
		if err != nil {
			return err
		}
		q.batches, q.bytes = q.batches+1, q.bytes+h.Size
		if h.ProducerID != q.want.ProducerID || h.Control() {
			continue
		}
		sameEpoch := h.ProducerEpoch == q.want.Epoch
		q.passed = q.passed || !sameEpoch || !producers.Precedes(q.want.FirstSeq, h.BaseSequence)
		if sameEpoch && h.BaseSequence == q.want.FirstSeq && h.LastSequence() == q.want.LastSeq {
			q.found = make(batch.View, h.Size)
			_, err := file.ReadAt(q.found, at)
			return err
		}
	}
	return nil
}

// sameRecords reports whether a stored batch is a copy of the sent one. A leader may have changed its
// compression or its timestamps, and compaction may have removed some of its records.
func sameRecords(stored, sent batch.View) bool {
	if stored.CRC() == sent.CRC() {
		return true
	}
	kept, err := stored.Iterate(maxRecordBytes)
	if err != nil {
		return false
	}
	defer kept.Release()
	all, err := sent.Iterate(maxRecordBytes)
	if err != nil {
		return false
	}
	defer all.Release()
	sameHeader := func(a, b batch.Header) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) }
	var a, b batch.Record
	more := kept.Next(&a)
	for more && all.Next(&b) {
		if a.OffsetDelta != b.OffsetDelta {
			continue
		}
		if a.Timestamp != b.Timestamp && stored.TimestampType() != batch.LogAppendTime ||
			!bytes.Equal(a.Key, b.Key) || !bytes.Equal(a.Value, b.Value) || !slices.EqualFunc(a.Headers, b.Headers, sameHeader) {
			return false
		}
		more = kept.Next(&a)
	}
	return stored.Count() > 0 && !more && kept.Err() == nil
}
