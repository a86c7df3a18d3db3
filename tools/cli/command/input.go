package command

import (
	"context"
	"io"
)

// Interruptible returns a reader whose Read returns the cause of ctx when ctx ends. A signal does not end a read from
// a terminal or a pipe, so that read runs on a goroutine, which stays until the process ends.
func Interruptible(ctx context.Context, r io.Reader) io.Reader {
	return &interruptible{ctx: ctx, r: r, done: make(chan readResult, 1)}
}

type interruptible struct {
	ctx    context.Context
	r      io.Reader
	buffer []byte // the abandoned read must not write into the caller's memory
	done   chan readResult
}

type readResult struct {
	n   int
	err error
}

func (i *interruptible) Read(p []byte) (int, error) {
	if i.ctx.Err() != nil {
		return 0, context.Cause(i.ctx)
	}
	if len(i.buffer) < len(p) {
		i.buffer = make([]byte, len(p))
	}
	buffer := i.buffer[:len(p)]
	go func() {
		n, err := i.r.Read(buffer)
		i.done <- readResult{n, err}
	}()
	select {
	case result := <-i.done:
		return copy(p, buffer[:result.n]), result.err
	case <-i.ctx.Done():
		return 0, context.Cause(i.ctx)
	}
}
