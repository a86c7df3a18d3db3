package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/storage/objects"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// countedStore counts the calls of a store, and gives a deadline to those of bounded size. The store itself ends
// uploads and lists that make no progress.
type countedStore struct {
	objects.Store
	deadline time.Duration

	requests, errors, damaged, downloaded, uploaded atomic.Int64
}

func (c *countedStore) count(err error) error {
	c.requests.Add(1)
	if err != nil && !errors.Is(err, context.Canceled) {
		c.errors.Add(1)
	}
	if errors.Is(err, objects.ErrShort) || errors.Is(err, objects.ErrTooLarge) {
		return fmt.Errorf("%w in remote storage: %w", partlog.ErrCorrupt, err)
	}
	return err
}

// withDeadline makes a call that concerns the object `key`.
func (c *countedStore) withDeadline(ctx context.Context, key string, call func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	err := call(limited)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = fmt.Errorf("%s: %s did not answer within %v: %w", key, c.Store, c.deadline, err)
	}
	return c.count(err)
}

func (c *countedStore) Get(ctx context.Context, key string, from int64, into []byte) error {
	err := c.withDeadline(ctx, key, func(ctx context.Context) error { return c.Store.Get(ctx, key, from, into) })
	if err == nil {
		c.downloaded.Add(int64(len(into)))
	}
	return err
}

func (c *countedStore) GetAll(ctx context.Context, key string, limit int64) (b []byte, err error) {
	err = c.withDeadline(ctx, key, func(ctx context.Context) (err error) {
		b, err = c.Store.GetAll(ctx, key, limit)
		return err
	})
	c.downloaded.Add(int64(len(b)))
	return b, err
}

func (c *countedStore) Size(ctx context.Context, key string) (size int64, err error) {
	err = c.withDeadline(ctx, key, func(ctx context.Context) (err error) {
		size, err = c.Store.Size(ctx, key)
		return err
	})
	return size, err
}

func (c *countedStore) Delete(ctx context.Context, keys ...string) error {
	if len(keys) == 0 {
		return nil
	}
	return c.withDeadline(ctx, keys[0], func(ctx context.Context) error { return c.Store.Delete(ctx, keys...) })
}

func (c *countedStore) Put(ctx context.Context, key string, body io.ReaderAt, size int64) error {
	err := c.Store.Put(ctx, key, body, size)
	if err == nil {
		c.uploaded.Add(size)
		err = c.checkStored(ctx, key, size)
	}
	return c.count(err)
}

func (c *countedStore) PutStream(ctx context.Context, key string, body io.Reader) (int64, error) {
	size, err := c.Store.PutStream(ctx, key, body)
	if err == nil {
		c.uploaded.Add(size)
		err = c.checkStored(ctx, key, size)
	}
	return size, c.count(err)
}

// checkStored asks for an object that the store has confirmed. The checksums of its parts do not show that all were joined.
func (c *countedStore) checkStored(ctx context.Context, key string, sent int64) error {
	size, err := c.uncountedSize(ctx, key)
	if err == nil && size != sent {
		err = fmt.Errorf("%s: the store has kept %d of the %d bytes that it has confirmed", key, size, sent)
	}
	if errors.Is(err, objects.ErrNotFound) {
		err = fmt.Errorf("%s: the store is missing the object that it has confirmed", key)
	}
	return err
}

func (c *countedStore) uncountedSize(ctx context.Context, key string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.deadline)
	defer cancel()
	return c.Store.Size(ctx, key)
}

func (c *countedStore) List(ctx context.Context, prefix string, each func(objects.Object) error) error {
	return c.count(c.Store.List(ctx, prefix, each))
}

func (c *countedStore) AbortUploads(ctx context.Context, prefix string, before time.Time) (int, error) {
	n, err := c.Store.AbortUploads(ctx, prefix, before)
	return n, c.count(err)
}
