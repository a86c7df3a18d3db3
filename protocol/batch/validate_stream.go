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

	"github.com/gregorbroker/gregor/internal/bubble"
)

// A batch with large decompressed records is validated as a stream, so that the memory does not depend
// on the size of the records. Only the decompressor needs memory: for an lz4 block (at most 4 MiB), a
// snappy block (32 KiB from Java, the whole batch from other clients) or a zstd window.

const (
	// smallZstdWindow is the largest zstd window, in bytes, that is accepted if the limit is at most
	// smallLimit. Only the highest levels of compressors use more than 8 MiB.
	smallZstdWindow = 8 << 20
	smallLimit      = 64 << 20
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

// decompressStream returns a reader of the decompressed data of src, and a function that the caller
// must call after the last read. The reader returns ErrTooLarge if the data has more than `limit`
// bytes, or if the zstd window is too large for this limit.
func decompressStream(c Codec, src []byte, limit int64) (io.Reader, func(), error) {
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
		framed := bytes.HasPrefix(src, xerialHeader[:xerialMagicSize])
		b := &blockReader{next: func(dst []byte) ([]byte, bool, error) { return nextSnappyBlock(dst, &src, framed, limit) }}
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
	var d *zstd.Decoder
	var release func()
	if limit <= smallLimit {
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
	case l.left < 0, l.limit <= smallLimit && errors.Is(err, zstd.ErrWindowSizeExceeded):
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

// validateStream is Validate for records that are decompressed as a stream.
func (v View) validateStream(limit int64) (Info, error) {
	s, err := openRecordStream(v, limit)
	if err != nil {
		return Info{}, err
	}
	defer s.close()
	var r Record
	sum := newSummary(v)
	for i := int32(0); i < v.Count(); {
		if i, err = s.wholeRecords(&sum, i); err != nil {
			return sum.info, err
		}
		if i == v.Count() {
			break
		}
		b, err := s.record(&r)
		if err != nil {
			return sum.info, recordFault(err, i)
		}
		sum.add(&b, i)
		i++
	}
	if n, err := io.Copy(io.Discard, s.in); err != nil || n > 0 {
		if err == nil {
			err = fmt.Errorf("%w: %d bytes after the last record", ErrInvalid, n)
		}
		return sum.info, err
	}
	sum.info.Size = int(s.read)
	return sum.info, nil
}

func recordFault(err error, i int32) error {
	if errors.Is(err, ErrDecompress) || errors.Is(err, ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: record %d: %w", ErrInvalid, i, err)
}
