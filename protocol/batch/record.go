package batch

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Record is a record of a batch. Key, Value and Headers alias the batch; nil means null. The format is:
//
//	varint length of all that follows | int8 attributes (0)
//	varlong timestamp delta | varint offset delta
//	varint key length, -1 null | key | varint value length, -1 null | value
//	varint header count | { varint key length | key | varint value length, -1 null | value }…
type Record struct {
	Attributes     int8
	TimestampDelta int64
	Timestamp      int64 // in ms; for LogAppendTime, the timestamp of the batch
	OffsetDelta    int32
	Offset         ids.Offset
	Key, Value     []byte
	Headers        []Header
}

// Header is a header of a record. A nil Value means null.
type Header struct{ Key, Value []byte }

const (
	// minRecordSize is the size of a record with a null key, a null value and no headers, in bytes.
	minRecordSize = 7
	// minHeaderSize is the size of a header with an empty key and a null value, in bytes.
	minHeaderSize = 2
)

var (
	errShort  = errors.New("ends within a field")
	errVarint = errors.New("varint too long")
	errLength = errors.New("impossible length")
	errRest   = errors.New("bytes left behind its last field")
)

// walker reads the fields of records from a buffer. After an error, the position is set to the end of
// the buffer, so that later reads fail too. Only the first error is kept.
type walker struct {
	buf  []byte
	at   int
	size int32 // size of the record that record() has read last, without its length, in bytes
	err  error
}

func (w *walker) fail(err error) {
	if w.err == nil {
		w.err = err
	}
	w.at = len(w.buf)
}

// varint reads a zigzag varint of 32 bits. Most varints have one byte.
func (w *walker) varint() int32 {
	if w.at < len(w.buf) && w.buf[w.at] < 0x80 {
		u := uint32(w.buf[w.at])
		w.at++
		return int32(u>>1) ^ -int32(u&1)
	}
	v, n := binary.Uvarint(w.buf[w.at:])
	if n <= 0 || n > 5 || v > 1<<32-1 {
		w.fail(varintError(n))
		return 0
	}
	w.at += n
	return int32(uint32(v)>>1) ^ -int32(v&1)
}

func (w *walker) varlong() int64 {
	if w.at < len(w.buf) && w.buf[w.at] < 0x80 {
		u := int64(w.buf[w.at])
		w.at++
		return u>>1 ^ -(u & 1)
	}
	v, n := binary.Varint(w.buf[w.at:])
	if n <= 0 {
		w.fail(varintError(n))
		return 0
	}
	w.at += n
	return v
}

func varintError(n int) error {
	if n == 0 {
		return errShort
	}
	return errVarint
}

// span reads n bytes. It returns nil for a negative n, which means null.
func (w *walker) span(n int32) []byte {
	if n < 0 {
		return nil
	}
	if int(n) > len(w.buf)-w.at {
		w.fail(errLength)
		return nil
	}
	b := w.buf[w.at : w.at+int(n) : w.at+int(n)]
	w.at += int(n)
	return b
}

// head reads the fields before the key of a record. It returns the position at which the record must end.
func (w *walker) head(r *Record) (end int) {
	size := w.varint()
	if size < minRecordSize-1 || int(size) > len(w.buf)-w.at {
		w.fail(errLength)
		return w.at
	}
	w.size, end = size, w.at+int(size)
	r.Attributes = int8(w.buf[w.at])
	w.at++
	r.TimestampDelta = w.varlong()
	r.OffsetDelta = w.varint()
	return end
}

// record() reads a record without its headers. It returns the number of headers that follow, and the
// position at which the record must end.
func (w *walker) record(r *Record) (headers int32, end int) {
	end = w.head(r)
	r.Key = w.span(w.varint())
	r.Value = w.span(w.varint())
	headers = w.varint()
	if headers < 0 || w.at > end || int(headers) > (end-w.at)/minHeaderSize {
		w.fail(errLength)
	}
	return headers, end
}

// skipRecord reads a record with its headers, and keeps no field.
func (w *walker) skipRecord() brief {
	var r Record
	headers, end := w.record(&r)
	for ; headers > 0 && w.err == nil; headers-- {
		w.header()
	}
	if w.at != end {
		w.fail(errRest)
	}
	return brief{timestampDelta: r.TimestampDelta, offsetDelta: r.OffsetDelta, nullKey: r.Key == nil}
}

// header reads a header.
func (w *walker) header() Header {
	n := w.varint()
	if n < 0 {
		w.fail(errLength)
	}
	key := w.span(n)
	return Header{key, w.span(w.varint())}
}

// finish verifies that the record that was just read ends at the position `end`.
func (w *walker) finish(end int, index int32) error {
	if w.err == nil && w.at != end {
		w.err = errRest
	}
	if w.err != nil {
		return fmt.Errorf("%w: record %d: %w", ErrInvalid, index, w.err)
	}
	return nil
}
