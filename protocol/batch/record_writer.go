package batch

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
)

// recordWriter compresses records and appends them to a buffer. It compresses up to keptScratch bytes in one call,
// and more as a stream. It keeps its first error, which finish returns.
type recordWriter struct {
	codec    Codec
	level    int
	maxBytes int // of out
	out      []byte
	err      error

	plain  *[]byte        // from the pool named scratch; the bytes that are not compressed yet
	stream io.WriteCloser // nil until plain was full
	sink   *appendWriter  // of stream

	streamAt      int // the position of the stream in out
	streamedBytes int // before compression
}

// newRecordWriter returns a writer that appends to dst. The level 0 is the default. The caller must call finish.
func newRecordWriter(dst []byte, c Codec, level, maxBytes int) recordWriter {
	w := recordWriter{codec: c, level: level, maxBytes: maxBytes, out: dst}
	if level == 0 || level == DefaultLevel {
		_, _, w.level = c.Levels()
	}
	if c != None {
		w.plain = scratch.Get().(*[]byte)
		*w.plain = (*w.plain)[:0]
	}
	return w
}

// head writes the fields before the key of a record.
func (w *recordWriter) head(attributes int8, timestampDelta int64, offsetDelta int32, bodyBytes int) {
	var buf [3 * binary.MaxVarintLen64]byte
	size := 1 + varintSize(timestampDelta) + varintSize(int64(offsetDelta)) + bodyBytes
	b := append(binary.AppendVarint(buf[:0], int64(size)), byte(attributes))
	b = binary.AppendVarint(b, timestampDelta)
	w.write(binary.AppendVarint(b, int64(offsetDelta)))
}

func (w *recordWriter) varint(v int64) {
	var buf [binary.MaxVarintLen64]byte
	w.write(binary.AppendVarint(buf[:0], v))
}

func varintSize(v int64) int {
	var buf [binary.MaxVarintLen64]byte
	return binary.PutVarint(buf[:], v)
}

func (w *recordWriter) write(p []byte) {
	if w.codec == None {
		if w.fits(len(p)) {
			w.out = append(w.out, p...)
		}
		return
	}
	for len(p) > 0 && w.err == nil {
		if len(*w.plain) == keptScratch {
			w.flush()
		}
		n := min(len(p), keptScratch-len(*w.plain))
		*w.plain = append(reserveScratch(*w.plain, len(*w.plain)+n), p[:n]...)
		p = p[n:]
	}
}

// fits reports whether n more bytes may be appended.
func (w *recordWriter) fits(n int) bool {
	if len(w.out)+n > w.maxBytes && w.err == nil {
		w.err = errOutputTooLarge(w.codec, w.maxBytes)
	}
	return w.err == nil
}

func errOutputTooLarge(c Codec, maxBytes int) error {
	return fmt.Errorf("%w: it would have more than %d bytes with the compression %v", ErrTooLarge, maxBytes, c)
}

func (w *recordWriter) flush() {
	if w.stream == nil {
		w.sink, w.streamAt = &appendWriter{w.out}, len(w.out)
		w.stream, w.err = compressStream(w.sink, w.codec, w.level)
	}
	if w.err == nil {
		_, w.err = w.stream.Write(*w.plain)
		w.streamedBytes += len(*w.plain)
	}
	w.out, *w.plain = w.sink.b, (*w.plain)[:0]
	w.fits(0)
}

// finish returns the buffer with all records.
func (w *recordWriter) finish() ([]byte, error) {
	if w.codec == None {
		return w.out, w.err
	}
	defer putScratch(w.plain)
	if w.stream != nil {
		w.flush()
		w.err = cmp.Or(w.err, w.stream.Close())
		w.out = w.sink.b
		if w.codec == Zstd && w.err == nil {
			w.out = withZstdContentSize(w.out, w.streamAt, w.streamedBytes)
		}
	} else if w.err == nil {
		w.out, w.err = Compress(w.out, w.codec, w.level, *w.plain)
	}
	w.fits(0)
	return w.out, w.err
}
