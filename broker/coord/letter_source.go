package coord

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

// packedLetterBytes is the size above which the letter of a compressed record is compressed at once. Many letters can
// wait for their topic, while only a few of them read a large batch at a time.
const packedLetterBytes = 1 << 20

var errRecordGone = errors.New("the record was deleted from its topic before it could be copied")

// letter is the dead letter for one offset.
type letter struct {
	offset     ids.Offset
	deliveries int16
	cause      jobformat.Cause
	noRecord   bool  // the offset needs no letter: it has a transaction marker, or is a gap of a compacted topic
	lost       error // why the letter lacks the copy of its record
	// neededBytes is the max.message.bytes for a letter that was too large, or 0. It is an estimate for a cut record.
	neededBytes int

	key, value []byte
	headers    []batch.Header // those of the record, and then origin
	origin     []batch.Header
	dropPrefix string      // of the record's headers that the copy leaves out
	codec      batch.Codec // of the record's batch
	packed     batch.View  // if set, it has the whole letter, and replaces key, value and headers
}

// size returns about the size of the letter in a batch, in bytes.
func (l *letter) size() int {
	const lengths = 10 // maximum size of two length fields
	n := 3*lengths + len(l.packed) + len(l.key) + len(l.value)
	for _, h := range l.headers {
		n += lengths + len(h.Key) + len(h.Value)
	}
	return n
}

// addEarlierOrigins keeps the letter of a letter as private as the first job, because the copy loses the headers that name it.
func (l *letter) addEarlierOrigins(r *batch.Record, isCut bool) {
	for _, o := range jobformat.AppendOrigins(nil, r, isCut) {
		h := o.Header()
		isKept := func(own batch.Header) bool { return bytes.Equal(own.Key, h.Key) && bytes.Equal(own.Value, h.Value) }
		if !slices.ContainsFunc(r.Headers, isKept) {
			l.origin = append(l.origin, h)
		}
	}
}

// copy adds key, value and headers of the original record.
func (l *letter) copy(r *batch.Record, codec batch.Codec, now time.Time) {
	l.key, l.value, l.codec, l.headers = r.Key, r.Value, codec, nil
	for _, h := range r.Headers {
		if !bytes.HasPrefix(h.Key, []byte(l.dropPrefix)) {
			l.headers = append(l.headers, h)
		}
	}
	own := len(l.headers)
	l.headers = append(l.headers, l.origin...)
	if codec != batch.None && l.size() > packedLetterBytes {
		l.pack(now)
	}
	if l.packed != nil {
		return
	}
	l.key, l.value = bytes.Clone(l.key), bytes.Clone(l.value)
	for i, h := range l.headers[:own] {
		l.headers[i] = batch.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
}

// copyCut is like copy for a record that the scanner has cut. The letter is packed.
func (l *letter) copyCut(it *batch.Scanner, now time.Time, maxBytes int) error {
	c := batch.RecordCopy{Timestamp: now.UnixMilli(), DropPrefix: l.dropPrefix, Headers: l.origin, MaxBytes: maxBytes}
	v, err := it.CopyCut(c)
	if errors.Is(err, batch.ErrTooLarge) {
		l.lost = fmt.Errorf("%w, or than the broker can send: %w", errLetterTooLarge, err)
		return nil
	}
	l.packed, l.headers = v, nil
	return err
}

// pack compresses the letter, if that makes it smaller.
func (l *letter) pack(now time.Time) {
	if v, err := buildLetters([]letter{*l}, l.codec, now); err == nil && len(v) < l.size() {
		l.key, l.value, l.headers = nil, nil, nil
		l.packed = bytes.Clone(v) // the builder's buffer has much unused capacity
	}
}

// letterSource makes letters from the original records.
type letterSource struct {
	log    *log
	key    deliverystate.Key
	series string // the value of jobformat.SeriesHeader
	copies bool   // errors.deadletterqueue.copy.record.enable
	slots  *batch.Slots
	now    func() time.Time
}

// read returns the letters for the first offsets of `wanted`, one for each offset, and at least one. It reads one batch
// of the log, and stops when the letters have the given size in bytes. maxBytes limits a batch of their topic.
func (s *letterSource) read(wanted []window.DeadLetter, size, maxBytes int) (out []letter, _ error) {
	v, err := s.batchAt(wanted[0].First)
	logStart, _, _, _ := s.log.replicas.Offsets(s.log.tp(s.key.Partition))
	it := s.slots.Scanner(nil)
	defer it.Release()
	scans := v != nil && s.needsRecords(v)
	if scans {
		err = it.Reset(v)
	}
	r := batch.Record{Offset: ids.NoOffset}
	hasLetters := s.log.replicas.Image().MayHaveLetters(s.key.TopicID)
	dropPrefix := ownHeaders(hasLetters)
	for w, at := range offsetsOf(wanted) {
		if size <= 0 && len(out) > 0 || v != nil && at > v.LastOffset() && len(out) > 0 {
			break
		}
		for scans && err == nil && r.Offset < at && it.Next(&r) {
		}
		err = cmp.Or(err, it.Err())
		if err != nil && s.copies && !errors.Is(err, batch.ErrTooLarge) {
			return nil, fmt.Errorf("read offset %d of %v: %w", at, s.log.tp(s.key.Partition), err)
		}
		l := letter{offset: at, deliveries: w.Deliveries, cause: w.Cause, origin: s.origin(w, at)}
		l.headers, l.dropPrefix = l.origin, dropPrefix
		if err == nil && r.Offset == at && s.copies && hasLetters {
			l.addEarlierOrigins(&r, it.IsCut())
		}
		switch inBatch := v != nil && at >= v.BaseOffset(); {
		case err != nil && s.copies: // another attempt would lack the memory too
			l.lost = err
		case err != nil: // the letter needs nothing from the log
		case inBatch && v.IsControl():
			l.noRecord = true
		case inBatch && !scans:
		case r.Offset == at && s.copies && it.IsCut():
			if err := l.copyCut(&it, s.now(), maxBytes); err != nil {
				return nil, fmt.Errorf("copy offset %d of %v: %w", at, s.log.tp(s.key.Partition), err)
			}
			if l.lost != nil {
				l.neededBytes = 2 * max(v.Len(), maxBytes)
			}
			return append(out, l), nil
		case r.Offset == at && s.copies:
			l.copy(&r, v.Codec(), s.now())
		case r.Offset == at:
		case at >= logStart && w.Cause == jobformat.Undeliverable: // members acquire the gaps in a batch, but do not reject them
			l.noRecord = true
		case s.copies:
			l.lost = errRecordGone
		}
		out, size = append(out, l), size-l.size()
		if l.packed != nil {
			break // other scanners wait while letters are compressed
		}
	}
	return out, nil
}

// ownHeaders returns the prefix of the headers that a job cannot pass on to its letter. Only a letter keeps its earlier
// origins, because a producer could otherwise hide a letter from the queue's owner.
func ownHeaders(isLetter bool) string {
	if isLetter {
		return jobformat.LetterHeaders
	}
	return "__dlq."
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

// batchAt returns the first batch that ends at or after an offset, or nil if there is none.
func (s *letterSource) batchAt(at ids.Offset) (batch.View, error) {
	data, err := s.log.Read(s.key.Partition, at, 1)
	if err != nil || len(data) == 0 {
		return nil, err
	}
	v, _, err := batch.Next(data)
	if err == nil {
		err = v.VerifyCRC() // the letter gets a new checksum, which would hide the damage
	}
	if err != nil {
		return nil, err
	}
	return v, nil
}

// needsRecords reports whether the records of a batch must be read, to copy them or to find the gaps between them.
func (s *letterSource) needsRecords(v batch.View) bool {
	hasGaps := v.Count() != v.LastOffsetDelta()+1
	return !v.IsControl() && (s.copies || hasGaps)
}

// origin returns the headers that describe the original record and the reason why it was rejected.
func (s *letterSource) origin(l *window.DeadLetter, at ids.Offset) []batch.Header {
	header := func(name, value string) batch.Header {
		return batch.Header{Key: []byte(name), Value: []byte(value)}
	}
	out := []batch.Header{
		header(jobformat.TopicHeader, s.log.topic),
		header(jobformat.PartitionHeader, strconv.Itoa(int(s.key.Partition))),
		header(jobformat.OffsetHeader, strconv.FormatInt(int64(at), 10)),
		header(jobformat.GroupHeader, s.key.Group),
		header(jobformat.DeliveriesHeader, strconv.Itoa(int(l.Deliveries))),
	}
	if text := l.Cause.Message(); text != "" {
		out = append(out, header(jobformat.MessageHeader, text))
	}
	if l.CauseStored {
		out = append(out, header(jobformat.CauseHeader, l.Cause.String()))
	}
	return append(out, header(jobformat.TopicIDHeader, s.key.TopicID.String()), header(jobformat.SeriesHeader, s.series))
}
