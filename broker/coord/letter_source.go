package coord

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/gregorbroker/gregor/groupcoord/sharestate"
	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// letterHeaders is the prefix of the headers that say where a dead letter is from, and why.
const letterHeaders = "__dlq.errors."

// Limits for the decompressed size of a batch with original records, in bytes.
const (
	parallelLetterBytes = 4 << 20   // larger batches are decompressed one at a time
	maxLetterBytes      = 256 << 20 // a log accepts no larger batch
)

var errRecordGone = errors.New("the record was deleted from its topic before it could be copied")

// letter is the dead letter for one offset.
type letter struct {
	offset     ids.Offset
	deliveries int16
	noRecord   bool  // the offset needs no letter: it has a transaction marker, or is a gap of a compacted topic
	lost       error // why the letter lacks the copy of its record

	key, value []byte
	headers    []batch.Header // those of the record, and then origin
	origin     []batch.Header
	codec      batch.Codec // of the record's batch
}

// size returns about the size of the letter in a batch, in bytes.
func (l *letter) size() int {
	const lengths = 10 // maximum size of two length fields
	n := 3*lengths + len(l.key) + len(l.value)
	for _, h := range l.headers {
		n += lengths + len(h.Key) + len(h.Value)
	}
	return n
}

// copy adds key, value and headers of the original record.
func (l *letter) copy(r *batch.Record, codec batch.Codec) {
	l.key, l.value, l.codec, l.headers = bytes.Clone(r.Key), bytes.Clone(r.Value), codec, nil
	for _, h := range r.Headers {
		if !bytes.HasPrefix(h.Key, []byte(letterHeaders)) {
			l.headers = append(l.headers, batch.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
	}
	l.headers = append(l.headers, l.origin...)
}

// letterSource makes letters from the original records.
type letterSource struct {
	log        *log
	key        sharestate.Key
	copies     bool // errors.deadletterqueue.copy.record.enable
	largeBatch *bubble.Mutex
}

// read returns the letters for the first offsets of `wanted`, one for each offset, and at least one. It reads one batch
// of the log, and stops when the letters have the given size in bytes.
func (s *letterSource) read(wanted []window.DeadLetter, size int) (out []letter, _ error) {
	v, it, release, err := s.open(wanted[0].First)
	if err != nil && s.copies {
		return nil, fmt.Errorf("read offset %d of %v: %w", wanted[0].First, s.log.tp(s.key.Partition), err)
	}
	defer release()
	logStart, _, _, _ := s.log.replicas.Offsets(s.log.tp(s.key.Partition))
	r := batch.Record{Offset: ids.NoOffset}
	for w, at := range offsetsOf(wanted) {
		if size <= 0 && len(out) > 0 || v != nil && at > v.LastOffset() && len(out) > 0 {
			break
		}
		for it != nil && r.Offset < at && it.Next(&r) {
		}
		l := letter{offset: at, deliveries: w.Deliveries, origin: s.origin(w, at)}
		l.headers = l.origin
		switch inBatch := v != nil && at >= v.BaseOffset(); {
		case err != nil: // the letter needs nothing from the log
		case inBatch && v.IsControl():
			l.noRecord = true
		case inBatch && it == nil:
		case r.Offset == at && s.copies:
			l.copy(&r, v.Codec())
		case r.Offset == at:
		case at >= logStart && w.Cause == jobformat.Undeliverable: // members acquire the gaps in a batch, but do not reject them
			l.noRecord = true
		case s.copies:
			l.lost = errRecordGone
		}
		out, size = append(out, l), size-l.size()
	}
	return out, nil
}

// offsetsOf returns each offset of the ranges, with its range.
func offsetsOf(list []window.DeadLetter) iter.Seq2[*window.DeadLetter, ids.Offset] {
	return func(yield func(*window.DeadLetter, ids.Offset) bool) {
		for i := range list {
			for at := list[i].First; at <= list[i].Last; at++ {
				if !yield(&list[i], at) {
					return
				}
			}
		}
	}
}

// open returns the first batch that ends at or after an offset, or nil if there is none. The iterator is nil unless the
// records are needed, to copy them or to find the gaps between them. The caller must call release.
func (s *letterSource) open(at ids.Offset) (v batch.View, it *batch.Iterator, release func(), err error) {
	release = func() {}
	data, err := s.log.Read(s.key.Partition, at, 1)
	if err != nil || len(data) == 0 {
		return nil, nil, release, err
	}
	if v, _, err = batch.Next(data); err == nil {
		err = v.VerifyCRC() // the letter gets a new checksum, which would hide the damage
	}
	if err != nil {
		return nil, nil, release, err
	}
	if v.IsControl() || !s.copies && v.Count() == v.LastOffsetDelta()+1 {
		return v, nil, release, nil
	}
	if it, err = v.Iterate(parallelLetterBytes); err == nil {
		return v, it, it.Release, nil
	}
	s.largeBatch.Lock()
	if it, err = v.Iterate(maxLetterBytes); err != nil {
		s.largeBatch.Unlock()
		return nil, nil, release, err
	}
	return v, it, func() { it.Release(); s.largeBatch.Unlock() }, nil
}

// origin returns the headers that describe the original record and the reason why it was rejected.
func (s *letterSource) origin(l *window.DeadLetter, at ids.Offset) []batch.Header {
	header := func(name, value string) batch.Header {
		return batch.Header{Key: []byte(letterHeaders + name), Value: []byte(value)}
	}
	out := []batch.Header{
		header("topic", s.log.topic), header("partition", strconv.Itoa(int(s.key.Partition))), header("offset", strconv.FormatInt(int64(at), 10)),
		header("group", s.key.Group), header("delivery.count", strconv.Itoa(int(l.Deliveries))),
	}
	if text := l.Cause.Message(); text != "" {
		out = append(out, header("message", text))
	}
	if l.CauseStored { // the other letters are as in Kafka
		out = append(out, header("cause", l.Cause.String()))
	}
	return out
}
