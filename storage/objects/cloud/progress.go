package cloud

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// minProgressBytes must arrive within each timeout, so that a response that arrives very slowly fails too.
const minProgressBytes = 16 << 10

var errStalled = errors.New("the store made no progress")

// progressWatch cancels an attempt that makes no progress.
type progressWatch struct {
	ctx     context.Context
	cancel  context.CancelFunc
	timer   *time.Timer
	timeout time.Duration
}

// watchProgress also ends the attempt after `limit`, unless that is 0.
func watchProgress(ctx context.Context, timeout, limit time.Duration) *progressWatch {
	ctx, cancel := withOptionalTimeout(ctx, limit)
	ctx, stall := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { stall(fmt.Errorf("%w for %v", errStalled, timeout)) })
	return &progressWatch{ctx: ctx, cancel: cancel, timer: timer, timeout: timeout}
}

func (w *progressWatch) end() {
	w.timer.Stop()
	w.cancel()
}

// explain replaces an error that the cancellation has caused with the reason for it.
func (w *progressWatch) explain(err error) error {
	if err != nil && err != io.EOF && w.ctx.Err() != nil {
		return context.Cause(w.ctx)
	}
	return err
}

type responseBody struct {
	io.ReadCloser
	watch    *progressWatch
	call     *call
	total    int64
	received int // since the timer was reset
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if b.received += n; b.received >= minProgressBytes {
		b.received = 0
		b.watch.timer.Reset(b.watch.timeout)
	}
	if b.total += int64(n); b.total > maxDocumentBytes && b.call.kind != downloadCall {
		return 0, permanent{errors.New("the response is too long: check the endpoint")}
	}
	if err != nil && err != io.EOF {
		err = b.call.failed(b.watch.explain(err))
		b.call.brokenBodies.Add(1)
	}
	return n, err
}

func (b *responseBody) Close() error {
	defer b.watch.end()
	return b.ReadCloser.Close()
}

// requestBody is the body of one attempt.
type requestBody struct {
	watch *progressWatch
	// mu is held during a read. The transport may go on reading after an early response, but the caller may close its
	// file or reuse its buffer as soon as the attempt has ended.
	mu     sync.Mutex
	source io.ReadCloser // nil after detach
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.source == nil {
		return 0, io.EOF // the transport reads once more after the last byte, and an error would close the connection
	}
	// The time that the source takes does not count: it may wait for a quota.
	b.watch.timer.Stop()
	n, err := b.source.Read(p)
	b.watch.timer.Reset(b.watch.timeout)
	return n, err
}

func (b *requestBody) Close() error { return nil }

// detach ends the use of the source.
func (b *requestBody) detach() {
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = b.source.Close()
	b.source = nil
}
