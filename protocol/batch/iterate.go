package batch

import (
	"fmt"
	"sync"
	"unsafe"

	"github.com/gregorbroker/gregor/internal/spare"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// scratch is a pool of buffers for decompressed records. Buffers of more than maxScratch bytes go to
// package spare, so that a large batch does not occupy memory afterwards.
var scratch = sync.Pool{New: func() any { return new([]byte) }}

const (
	// keptScratch is the size of the largest batch that a Scanner decompresses whole, in bytes.
	keptScratch = 4 << 20
	// maxScratch adds the room that decompressors need after their output.
	maxScratch = keptScratch + zstdSlack
)

// reserveScratch prepares b for a total of n bytes, which is at most keptScratch. A large buffer gets its final
// capacity at once, because append would exceed maxScratch, and the buffer would leave the pool after each batch.
func reserveScratch(b []byte, n int) []byte {
	if n <= keptScratch/4 || n+zstdSlack <= cap(b) {
		return b
	}
	return append(make([]byte, 0, maxScratch), b...)
}

func putScratch(b *[]byte) {
	if cap(*b) > maxScratch {
		spare.Put(*b)
		*b = nil
	}
	scratch.Put(b)
}

// Iterator reads the records of a batch. Only one goroutine may use it.
type Iterator struct {
	view View
	w    walker
	next int32 // index of the next record
	err  error
	buf  *[]byte // buffer from the pool named scratch; nil if the batch is not compressed
}

// Iterate returns an iterator over the records. It decompresses them into a pooled buffer of at most
// `budget` bytes. Release must be called at the end; the records must not be used afterwards.
func (v View) Iterate(budget int64) (*Iterator, error) {
	it := &Iterator{}
	if err := it.Reset(v, budget); err != nil {
		return nil, err
	}
	return it, nil
}

// Reset releases the present batch and continues with v.
func (it *Iterator) Reset(v View, budget int64) error { return it.reset(v, budget, 0) }

// reset is Reset with the result of expectedSize, which must be at most keptScratch.
func (it *Iterator) reset(v View, budget, expected int64) error {
	it.Release()
	if err := v.Check(); err != nil {
		return err
	}
	it.view = v
	if v.Codec() == None {
		it.w.buf = v.Payload()
		return nil
	}
	it.buf = scratch.Get().(*[]byte)
	*it.buf = reserveScratch((*it.buf)[:0], int(expected))
	out, err := Decompress(*it.buf, v.Codec(), v.Payload(), budget)
	if err != nil {
		it.Release()
		return err
	}
	*it.buf, it.w.buf = out, out
	return nil
}

// Rewind returns to the first record without decompressing the batch again.
func (it *Iterator) Rewind() {
	it.next, it.err, it.w = 0, nil, walker{buf: it.w.buf}
}

// Next reads the next record into r and reuses its slice of headers. It returns false at the end and after an error; see Err.
func (it *Iterator) Next(r *Record) bool {
	headers, ok := it.read(r)
	if !ok {
		return false
	}
	r.Headers = r.Headers[:0]
	for ; headers.count > 0 && it.w.err == nil; headers.count-- {
		r.Headers = append(r.Headers, it.w.header())
	}
	return it.finish(headers.end)
}

// pending describes the headers of a record that are not read yet. They follow the other fields of the
// record.
type pending struct {
	count int32
	end   int
}

func (it *Iterator) read(r *Record) (h pending, ok bool) {
	switch {
	case it.err != nil:
		return h, false
	case it.next == it.view.Count():
		if it.w.at != len(it.w.buf) {
			it.err = fmt.Errorf("%w: %d bytes after the last record", ErrInvalid, len(it.w.buf)-it.w.at)
		}
		return h, false
	}
	h.count, h.end = it.w.record(r)
	if it.w.err != nil {
		return h, it.finish(h.end)
	}
	it.view.resolveDeltas(r)
	return h, true
}

// resolveDeltas sets the offset and the timestamp of a record.
func (v View) resolveDeltas(r *Record) {
	r.Offset = v.BaseOffset() + ids.Offset(r.OffsetDelta)
	r.Timestamp = v.BaseTimestamp() + r.TimestampDelta
	if v.TimestampType() == LogAppendTime {
		r.Timestamp = v.MaxTimestamp()
	}
}

func (it *Iterator) finish(end int) bool {
	it.err = it.w.finish(end, it.next)
	it.next++
	return it.err == nil
}

// Size returns the size of the record that Next has read last, in bytes without compression.
func (it *Iterator) Size() int32 { return it.w.size }

// Err returns the error that ended the iteration, or nil at the end of the batch.
func (it *Iterator) Err() error { return it.err }

// Release returns the buffer to the pool. The records must not be used afterwards.
func (it *Iterator) Release() {
	if it.buf != nil {
		putScratch(it.buf)
	}
	*it = Iterator{}
}

// Records appends the records to dst. If the decompressed bytes and the slices of records and headers
// need more than `budget` bytes, the error is ErrTooLarge. The records alias the batch, or a buffer
// that is not pooled.
func (v View) Records(dst []Record, budget int64) ([]Record, error) {
	it, err := v.Iterate(budget)
	if err != nil {
		return dst, err
	}
	budget -= int64(v.Count()) * int64(unsafe.Sizeof(Record{}))
	if it.buf != nil {
		budget -= int64(len(*it.buf))
		it.buf = nil // keeps the memory out of the pool, because the records still use it
	}
	for {
		if budget < 0 {
			return dst, fmt.Errorf("%w: records and headers", ErrTooLarge)
		}
		var r Record
		if !it.Next(&r) {
			return dst, it.Err()
		}
		dst = append(dst, r)
		budget -= int64(len(r.Headers)) * int64(unsafe.Sizeof(Header{}))
	}
}
