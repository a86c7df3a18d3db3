package cloud

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"
)

// upload is an upload in several parts.
type upload interface {
	putPart(ctx context.Context, p part) error
	// finish makes the object visible, after all parts are stored.
	finish(ctx context.Context, parts int) error
	abort(ctx context.Context) error
}

type part struct {
	number int // from 1
	body   *io.SectionReader
}

// uploader sends the objects of S3 and Azure. Unlike the helpers of their SDKs, it sends each part with a checksum and
// straight from its file.
type uploader struct {
	service interface {
		putWhole(ctx context.Context, key string, body *io.SectionReader) error
		beginUpload(ctx context.Context, key string) (upload, error)
	}
	partBytes int64 // of all parts but the last; 0 selects a default
	maxParts  int64
	buffers   sync.Pool // of *[]byte, for the parts of streams
}

const (
	defaultPartBytes = 25 << 20
	parallelParts    = 4
	// The parts of a stream are in memory, so they are smaller and fewer are sent at once.
	defaultStreamPartBytes = 8 << 20
	parallelStreamParts    = 2
)

func bodyOf(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

// fromStart returns a reader of the same bytes with its own position.
func fromStart(body *io.SectionReader) *io.SectionReader { return io.NewSectionReader(body.Outer()) }

func (w *uploader) put(ctx context.Context, key string, body *io.SectionReader) error {
	size := body.Size()
	partBytes := max(cmp.Or(w.partBytes, defaultPartBytes), (size-1)/w.maxParts+1)
	if size <= partBytes {
		return w.service.putWhole(ctx, key, body)
	}
	_, err := w.putParts(ctx, key, parallelParts, func(offset int64) (*io.SectionReader, bool, func(), error) {
		return io.NewSectionReader(body, offset, min(partBytes, size-offset)), size-offset <= partBytes, func() {}, nil
	})
	return err
}

func (w *uploader) putStream(ctx context.Context, key string, body io.Reader) (int64, error) {
	s := splitter{source: body, partBytes: int(cmp.Or(w.partBytes, defaultStreamPartBytes)), buffers: &w.buffers}
	first, last, release, err := s.next()
	if err != nil {
		return 0, err
	}
	if last {
		defer release()
		return first.Size(), w.service.putWhole(ctx, key, first)
	}
	return w.putParts(ctx, key, parallelStreamParts, func(offset int64) (*io.SectionReader, bool, func(), error) {
		if offset == 0 {
			return first, false, release, nil
		}
		return s.next()
	})
}

// partSource returns the part at an offset, and a function to call when it has been sent.
type partSource func(offset int64) (body *io.SectionReader, last bool, release func(), err error)

func (w *uploader) putParts(ctx context.Context, key string, parallel int, next partSource) (size int64, err error) {
	u, err := w.service.beginUpload(ctx, key)
	if err != nil {
		return 0, err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	parts := 0
	for last := false; !last && groupCtx.Err() == nil; {
		var body *io.SectionReader
		var release func()
		if body, last, release, err = next(size); err != nil {
			break
		}
		if parts++; int64(parts) > w.maxParts {
			err = fmt.Errorf("the object needs more than %d parts: raise the size of parts", w.maxParts)
			break
		}
		p := part{number: parts, body: body}
		size += body.Size()
		group.Go(func() error {
			defer release()
			return u.putPart(groupCtx, p)
		})
	}
	// A context that has ended may have stopped the loop before the last part.
	if err = cmp.Or(err, group.Wait(), ctx.Err()); err == nil {
		err = u.finish(ctx, parts)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		_ = u.abort(ctx)
	}
	return size, err
}

// splitter cuts a stream into parts.
type splitter struct {
	source    io.Reader
	partBytes int
	buffers   *sync.Pool
	// ahead is the first byte of the next part. Only by reading it does the splitter learn that a part is not the last.
	ahead []byte
}

// firstBufferBytes keeps a small object from taking the memory of a whole part.
const firstBufferBytes = 256 << 10

func (s *splitter) next() (body *io.SectionReader, last bool, release func(), err error) {
	pooled, _ := s.buffers.Get().(*[]byte)
	if pooled == nil {
		pooled = new(make([]byte, 0, min(s.partBytes+1, firstBufferBytes)))
	}
	data := append((*pooled)[:0], s.ahead...)
	for len(data) <= s.partBytes && err == nil {
		if len(data) == cap(data) {
			data = append(make([]byte, 0, s.partBytes+1), data...)
		}
		var n int
		n, err = s.source.Read(data[len(data):min(cap(data), s.partBytes+1)])
		data = data[:len(data)+n]
	}
	*pooled = data
	release = func() { s.buffers.Put(pooled) }
	if err != nil && err != io.EOF {
		release()
		return nil, false, nil, err
	}
	if len(data) <= s.partBytes {
		return bodyOf(data), true, release, nil
	}
	s.ahead = append(s.ahead[:0], data[s.partBytes])
	return bodyOf(data[:s.partBytes]), false, release, nil
}
