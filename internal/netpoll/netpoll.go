// Package netpoll keeps a process responsive while one of its threads waits for a disk.
//
// In a Go process with idle cores, one thread polls the network. When a socket becomes ready, this thread runs the
// socket's goroutine itself, and no other thread takes over the polling. If the goroutine then blocks in a system call,
// no socket is served until the runtime's monitor notices it, up to 10 ms later (Go 1.26, findRunnable and retake).
package netpoll

import (
	"sync/atomic"
	"time"
)

const (
	// A read, write or sendfile that needs only memory takes less than slowCall, plus slowByte for each byte.
	slowCall = 500 * time.Microsecond
	slowByte = time.Nanosecond
	// guardedCalls is the number of calls after a slow one that may be slow too. With read-ahead, only one of many
	// reads waits for the disk.
	guardedCalls = 64
)

// HandOff makes another thread poll the network if a core is idle. Call it before a system call that blocks. It costs
// about as much as waking a thread.
func HandOff() {
	go func() {}() // the runtime wakes a thread for a new goroutine, and that thread polls when it has no more work
}

// guarded counts, by file descriptor, the calls that still hand off. A table of fixed size costs no memory per file. Files
// that share an entry only hand off more often.
var guarded [1024]atomic.Int32

// FileCall is a read or write that has begun.
type FileCall struct {
	guarded *atomic.Int32
	began   time.Time
	limit   time.Duration // a call that takes longer has waited for the disk
}

// Begin is called before that many bytes of the file fd are read or written. It calls HandOff only if the file has been slow,
// so that reads and writes of the page cache wake no thread.
func Begin(fd uintptr, bytes int) FileCall {
	left := &guarded[fd%uintptr(len(guarded))]
	if left.Load() > 0 {
		left.Add(-1)
		HandOff()
	}
	return FileCall{left, time.Now(), slowCall + time.Duration(bytes)*slowByte}
}

// End is called after the read or write.
func (c FileCall) End() {
	if time.Since(c.began) > c.limit {
		c.guarded.Store(guardedCalls)
	}
}
