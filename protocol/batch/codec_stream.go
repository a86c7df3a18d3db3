package batch

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/gregorbroker/gregor/internal/bubble"
)

const (
	// smallZstdWindow is the largest zstd window that is pooled, in bytes. Only the highest levels use more.
	smallZstdWindow = 8 << 20
	// streamBuffer is the size of the buffer for decompressed records, in bytes.
	streamBuffer = 64 << 10
)

var (
	streamBuffers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, streamBuffer) }}
	zstdStreams   = bubble.Pool{New: func() any { return newZstdStream(smallZstdWindow) }}
)

func newZstdStream(window uint64) *zstd.Decoder {
	// With a concurrency of 1 the decoder starts no goroutine.
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		panic(fmt.Sprintf("zstd decoder options: %v", err))
	}
	return d
}

// historyBytes returns how much of its output the decompressor of a stream must keep, because later data refers to it.
// The compressor has decided this. It is negligible for gzip and lz4. The stream reports invalid data.
// A block of snappy with at most wholeBlock bytes is kept whole.
func historyBytes(c Codec, src []byte, wholeBlock int64) int64 {
	switch c {
	case Snappy:
		return int64(snappyHistory(src, int(wholeBlock)))
	case Zstd:
		bound, window, _ := zstdBound(src)
		return min(bound, window)
	}
	return 0
}

// decompressStream returns a reader of the decompressed data of src, and a function that the caller
// must call after the last read. The reader returns ErrTooLarge if the data has more than `limit`
// bytes. history is the result of historyBytes, or 0.
func decompressStream(c Codec, src []byte, limit, history int64) (io.Reader, func(), error) {
	switch c {
	case Gzip:
		r := gzipReaders.Get().(*sourced[*gzip.Reader])
		r.in.Reset(src)
		release := func() { r.in.Reset(nil); gzipReaders.Put(r) }
		if err := r.dec.Reset(&r.in); err != nil {
			release()
			return nil, nil, corrupt(c, err)
		}
		r.dec.Multistream(false)
		return &limited{codec: c, limit: limit, left: limit, r: (*gzipMembers)(r)}, release, nil
	case Snappy:
		s := &snappyStream{blocks: newSnappyBlocks(src), wholeBlock: max(int(history), keptScratch)}
		b := &blockReader{next: s.next}
		return &limited{codec: c, limit: limit, left: limit, r: b}, b.release, nil
	case Lz4:
		f, err := openLz4Frame(src)
		b := &blockReader{next: f.appendBlock}
		return &limited{codec: c, limit: limit, left: limit, r: b}, b.release, err
	case Zstd:
		return zstdStream(src, limit)
	}
	return nil, nil, fmt.Errorf("%w: %v", ErrDecompress, c)
}

func zstdStream(src []byte, limit int64) (io.Reader, func(), error) {
	bound, window, err := zstdBound(src)
	if err != nil {
		return nil, nil, corrupt(Zstd, err)
	}
	if window > smallZstdWindow && bound <= window { // the decoder would allocate the whole window
		all, err := decompressZstd(make([]byte, 0, min(bound, limit)+zstdSlack), src, limit)
		return bytes.NewReader(all), func() {}, err
	}
	var d *zstd.Decoder
	var release func()
	if window <= smallZstdWindow {
		d = zstdStreams.Get().(*zstd.Decoder)
		release = func() { _ = d.Reset(nil); zstdStreams.Put(d) }
	} else {
		d = newZstdStream(zstdMaxWindow)
		release = d.Close
	}
	if err := d.Reset(bytes.NewReader(src)); err != nil {
		release()
		return nil, nil, corrupt(Zstd, err)
	}
	return &limited{codec: Zstd, limit: limit, left: limit, r: d}, release, nil
}

// limited is a reader that returns ErrTooLarge if the data exceeds a limit. It converts errors of the
// decompressor to ErrDecompress.
type limited struct {
	codec       Codec
	limit, left int64
	r           io.Reader
}

func (l *limited) Read(p []byte) (int, error) {
	n, err := l.r.Read(p)
	switch l.left -= int64(n); {
	case l.left < 0:
		return 0, tooLarge(l.codec, l.limit)
	case err != nil && err != io.EOF && !errors.Is(err, ErrDecompress) && !errors.Is(err, ErrTooLarge):
		err = corrupt(l.codec, err)
	}
	return n, err
}

// gzipMembers reads several gzip members as one stream. It ignores other data after the last one, like Java.
type gzipMembers sourced[*gzip.Reader]

func (g *gzipMembers) Read(p []byte) (int, error) {
	for {
		n, err := g.dec.Read(p)
		if n > 0 || err != io.EOF {
			if err == io.EOF {
				err = nil // the next call returns the error
			}
			return n, err
		}
		if g.in.Len() == 0 || g.dec.Reset(&g.in) != nil {
			return 0, io.EOF
		}
		g.dec.Multistream(false)
	}
}

// blockReader decompresses one block at a time into a pooled buffer.
type blockReader struct {
	next func(dst []byte) (out []byte, more bool, err error)
	buf  *[]byte
	rest []byte
}

func (b *blockReader) Read(p []byte) (int, error) {
	if b.buf == nil {
		b.buf = scratch.Get().(*[]byte)
	}
	for len(b.rest) == 0 {
		out, more, err := b.next((*b.buf)[:0])
		if err != nil {
			return 0, err
		}
		if !more {
			return 0, io.EOF
		}
		*b.buf, b.rest = out, out
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, nil
}

func (b *blockReader) release() {
	if b.buf != nil {
		putScratch(b.buf)
		b.buf = nil
	}
}

// compressStream returns a compressor that appends to out.
func compressStream(out *appendWriter, c Codec, level int) (io.WriteCloser, error) {
	if err := c.checkLevel(level); err != nil {
		return nil, err
	}
	switch c {
	case Gzip:
		return gzip.NewWriterLevel(out, level)
	case Snappy:
		out.b = append(out.b, xerialHeader...)
		return snappyWriter{out}, nil
	case Lz4:
		w := lz4.NewWriter(out)
		return w, configureLz4(w, level)
	case Zstd:
		return newZstdEncoder(out, zstdSpeed(level))
	}
	return nil, fmt.Errorf("%w: %v", ErrInvalid, c)
}
