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
	// slowCall is longer than a read, write or sendfile of 1 MiB that needs only memory.
	slowCall = 500 * time.Microsecond
	// guardedCalls is the number of calls after a slow one that may be slow too. With read-ahead, only one of many
	// reads waits for the disk.
	guardedCalls = 64
)

// HandOff makes another thread poll the network if a core is idle. Call it before a system call that blocks. It costs
// about as much as waking a thread.
func HandOff() {
	go func() {}() // the runtime wakes a thread for a new goroutine, and that thread polls when it has no more work
}

// Guard calls HandOff only before the calls on a file that has been slow, so that reads and writes of the page cache cost
// nothing more. The zero value is ready, and it is safe for concurrent use.
type Guard struct{ left atomic.Int32 }

// Begin is called before a system call. Pass its result to End.
func (g *Guard) Begin() time.Time {
	if g.left.Load() > 0 {
		g.left.Add(-1)
		HandOff()
	}
	return time.Now()
}

// End is called after the system call.
func (g *Guard) End(began time.Time) {
	if time.Since(began) > slowCall {
		g.left.Store(guardedCalls)
	}
}
