package runcmd

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// lossyWriter drops lines while its reader lags. A node that waited for a full pipe would stop serving whenever the
// test is at a breakpoint, or blocks the event loop of Node.js.
type lossyWriter struct {
	lines   chan string
	dropped atomic.Int64
	done    chan struct{}
}

func newLossyWriter(to io.Writer) *lossyWriter {
	w := &lossyWriter{lines: make(chan string, 1000), done: make(chan struct{})}
	go func() {
		defer close(w.done)
		for line := range w.lines {
			if n := w.dropped.Swap(0); n > 0 {
				fmt.Fprintf(to, "gregor: dropped %d lines of the log, because standard error was not read\n", n)
			}
			fmt.Fprint(to, line)
		}
	}()
	return w
}

// Write drops the oldest line, because the end of a log explains a failure.
func (w *lossyWriter) Write(line []byte) (int, error) {
	for {
		select {
		case w.lines <- string(line):
			return len(line), nil
		default:
		}
		select {
		case <-w.lines:
			w.dropped.Add(1)
		default:
		}
	}
}

// close must follow the end of the cluster.
func (w *lossyWriter) close() {
	close(w.lines)
	select {
	case <-w.done:
	case <-time.After(time.Second):
	}
}
