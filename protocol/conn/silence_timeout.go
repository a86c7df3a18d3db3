package conn

import (
	"context"
	"sync"
	"time"
)

// WithSilenceTimeout is like context.WithTimeout, for requests to another node whose size may be too large for the link.
// The context gets the time in which a slow link sends the request. It does not end while a response is arriving, unless that
// pauses for the limit. Complete responses do not extend it, so it still bounds the repetitions of a request.
func WithSilenceTimeout(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	t := &silenceTimeout{Context: parent, inner: inner, cancel: cancel, limit: limit, began: time.Now()}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(limit, t.check)
	return t, func() {
		cancel(nil)
		t.timer.Stop()
	}
}

// silenceTimeout takes its values from the parent and not from inner. Derived contexts therefore get its error, through AfterFunc.
type silenceTimeout struct {
	context.Context
	inner  context.Context
	cancel context.CancelCauseFunc
	limit  time.Duration
	began  time.Time

	mu    sync.Mutex // guards the fields below; locked before watchedReader.mu
	timer *time.Timer
	in    *watchedReader // of the latest request
	send  time.Duration  // the longest sendTime
}

type silenceTimeoutKey struct{}

func (t *silenceTimeout) Done() <-chan struct{} { return t.inner.Done() }

func (t *silenceTimeout) Err() error {
	err := t.inner.Err()
	if err != nil && context.Cause(t.inner) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// AfterFunc saves the package context a goroutine for each derived context.
func (t *silenceTimeout) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(t.inner, f) }

func (t *silenceTimeout) Value(key any) any {
	if key == (silenceTimeoutKey{}) {
		return t
	}
	return t.Context.Value(key)
}

func (t *silenceTimeout) check() {
	if !t.extend() {
		t.cancel(context.DeadlineExceeded)
	}
}

// extend starts the timer again if time is left, and reports whether it did.
func (t *silenceTimeout) extend() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	left := t.limit + t.send - time.Since(t.began)
	if t.in != nil {
		if at := t.in.lastPart(); !at.IsZero() {
			left = max(left, t.limit-time.Since(at))
		}
	}
	if left <= 0 || t.inner.Err() != nil {
		return false
	}
	t.timer.Reset(left)
	return true
}

// noteRequest gives the connection and the sendTime of a request to all silence timeouts of ctx.
func noteRequest(ctx context.Context, in *watchedReader, send time.Duration) {
	for {
		t, ok := ctx.Value(silenceTimeoutKey{}).(*silenceTimeout)
		if !ok {
			return
		}
		t.mu.Lock()
		t.in, t.send = in, max(t.send, send)
		t.mu.Unlock()
		ctx = t.Context
	}
}
