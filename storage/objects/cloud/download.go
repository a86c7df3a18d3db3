package cloud

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/storage/objects"
)

// download is an open response. A server may ignore the requested range, and send more.
type download struct {
	body    io.ReadCloser
	first   int64 // the position of the body's first byte
	size    int64 // of the object, or -1 if that is unknown
	partial bool
}

// newDownload takes the headers Content-Range and Content-Length. It closes the body if it fails.
func newDownload(body io.ReadCloser, contentRange *string, length *int64) (d download, err error) {
	d = download{body: body, size: -1, partial: contentRange != nil}
	if !d.partial {
		if length != nil {
			d.size = *length
		}
		return d, nil
	}
	span, total, _ := strings.Cut(strings.TrimPrefix(*contentRange, "bytes "), "/")
	start, _, _ := strings.Cut(span, "-")
	if total != "*" {
		d.size, err = strconv.ParseInt(total, 10, 64)
	}
	if err == nil {
		d.first, err = strconv.ParseInt(start, 10, 64)
	}
	if err != nil {
		_ = body.Close()
		return d, fmt.Errorf("the store answered with the invalid Content-Range %q", *contentRange)
	}
	return d, nil
}

// read passes a download to a function. An error of that function repeats the download, unless it is permanent.
func (b *bucket) read(ctx context.Context, key string, from, length int64, consume func(download) error) error {
	return b.client.do(ctx, downloadCall, func(ctx context.Context) error {
		d, err := b.service.download(ctx, key, from, length)
		if err != nil {
			return err
		}
		defer d.body.Close()
		if err := consume(d); err != nil {
			return repeatable{err}
		}
		_, _ = io.CopyN(io.Discard, d.body, 4096) // a connection is used again only after the end of the body
		return nil
	})
}

func (b *bucket) Get(ctx context.Context, key string, from int64, into []byte) error {
	return b.run("read", key, func() error {
		if from < 0 {
			return objects.ErrShort
		}
		if len(into) > 0 {
			return b.read(ctx, key, from, int64(len(into)), func(d download) error { return d.readRange(from, into) })
		}
		size, err := b.size(ctx, key) // HTTP has no empty range
		if err == nil && size < from {
			err = objects.ErrShort
		}
		return err
	})
}

func (d download) readRange(from int64, into []byte) (err error) {
	switch {
	case d.size >= 0 && d.size-from < int64(len(into)):
		return permanent{objects.ErrShort}
	case d.first > from:
		return fmt.Errorf("the store sent the bytes from position %d instead of %d", d.first, from)
	}
	if _, err = io.CopyN(io.Discard, d.body, from-d.first); err == nil {
		_, err = io.ReadFull(d.body, into)
	}
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return errors.New("the response ended early")
	}
	return err
}

func (b *bucket) GetAll(ctx context.Context, key string, limit int64) (data []byte, err error) {
	err = b.run("read", key, func() error {
		return b.read(ctx, key, 0, 0, func(d download) (err error) {
			data, err = d.readWhole(limit)
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// readWhole reads up to the end of the body, where Google's SDK reports a wrong checksum.
func (d download) readWhole(limit int64) ([]byte, error) {
	if d.size > limit {
		return nil, permanent{objects.ErrTooLarge}
	}
	// A large size is not trusted before its bytes arrive.
	data := bytes.NewBuffer(make([]byte, 0, min(max(d.size, 0), maxDocumentBytes)+bytes.MinRead))
	n, err := data.ReadFrom(io.LimitReader(d.body, max(limit, limit+1)))
	switch {
	case n > limit:
		err = permanent{objects.ErrTooLarge}
	case err == nil && n != d.size && (d.partial || d.size >= 0):
		err = errors.New("the store sent only a part of the object")
	}
	return data.Bytes(), err
}

func (b *bucket) Size(ctx context.Context, key string) (size int64, err error) {
	err = b.run("read the size of", key, func() (err error) {
		size, err = b.size(ctx, key)
		return err
	})
	return size, err
}

// size asks for the first byte. The response to a HEAD has no body, so it would not tell a missing object from a missing
// bucket.
func (b *bucket) size(ctx context.Context, key string) (size int64, err error) {
	err = b.read(ctx, key, 0, 1, func(d download) (err error) {
		if size = d.size; size >= 0 {
			return nil
		}
		if d.partial {
			return permanent{errors.New("the store does not report sizes")}
		}
		size, err = io.Copy(io.Discard, d.body)
		return err
	})
	if errors.Is(err, objects.ErrShort) {
		return 0, nil
	}
	return size, err
}
