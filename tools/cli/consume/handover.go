package consume

import (
	"math"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// singleLines is the number of lines that enter the pipe one at a time. A reader such as head reads all that the pipe
	// contains, and discards the lines that it does not want. A single line costs about 0.1 ms.
	singleLines = 1000
	// progressInterval is the time between two looks at a slow reader.
	progressInterval = time.Second
	// Linux has no event for an empty pipe, so the writer asks at intervals within these bounds.
	shortestPipeWait, longestPipeWait = 10 * time.Microsecond, 20 * time.Millisecond

	// noStallLimit is for a command that never exits by itself, so that no reader waits for its exit.
	noStallLimit time.Duration = math.MaxInt64
)

// handover lets a line count as printed only when the reader of a pipe has read it. A group would lose the other lines
// if the reader exits.
type handover struct {
	pipe       pipe
	stallLimit time.Duration
	interval   time.Duration

	singles  atomic.Int32 // the lines that are still to be written one at a time
	isBulk   atomic.Bool  // the last write was not one of them
	isPaused atomic.Bool  // a written line counts as printed
	hasRead  bool
	isEnded  bool // the pause is permanent
}

// AwaitReader makes Print wait until the reader of a pipe has read the lines. It does nothing for other outputs.
//
// A parent process may read only after this process has exited. So the waiting ends for good if the reader stalls for
// `stallLimit`, or has not begun to read after a second.
func (o *Output) AwaitReader(stallLimit time.Duration) {
	if p, isPipe := pipeOf(o.out); isPipe {
		o.handover = &handover{pipe: p, stallLimit: stallLimit, interval: progressInterval}
		o.handover.singles.Store(singleLines)
	}
}

// takeSingle reports whether the next line is written alone, and into an empty pipe.
func (h *handover) takeSingle() bool {
	if h == nil {
		return false
	}
	isSingle := !h.isPaused.Load() && h.singles.Load() > 0
	if isSingle {
		h.singles.Add(-1)
	}
	h.isBulk.Store(!isSingle)
	return isSingle
}

// awaitEmpty returns EPIPE if the reader has left bytes in the pipe for good.
func (h *handover) awaitEmpty() error {
	isClosed := false
	for began := time.Now(); h != nil && !h.isPaused.Load(); {
		unread, err := h.pipe.unread()
		if err != nil || unread == 0 {
			return err
		}
		if isClosed {
			return syscall.EPIPE
		}
		isClosed = h.pipe.awaitClose(min(max(time.Since(began)/4, shortestPipeWait), longestPipeWait))
	}
	return nil
}

// readBytes returns how many of the last `written` bytes have left the pipe. It is negative while earlier ones remain.
func (h *handover) readBytes(written int) int {
	unread, err := h.pipe.unread()
	if err != nil {
		return 0
	}
	return written - unread
}

// usedBytes is readBytes after a failed write. It returns 0 if the reader may have discarded what it has read.
func (h *handover) usedBytes(written int) int {
	if h == nil || h.isBulk.Load() {
		return 0
	}
	return max(h.readBytes(written), 0)
}

// observeSlowReader is called at intervals, with the time since the reader has last read.
func (h *handover) observeSlowReader(stalledFor time.Duration) {
	h.singles.Store(singleLines) // they cost a slow reader nothing
	if h.stallLimit != noStallLimit && (!h.hasRead || stalledFor >= h.stallLimit) {
		h.isEnded = true
		h.isPaused.Store(true)
	}
}
