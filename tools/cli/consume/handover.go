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
	// progressInterval is the time between two looks at a slow reader. It also limits the waits for single lines, because a
	// reader may need the same time for each read, whatever its size.
	progressInterval = time.Second
	// startIntervals is the number of those intervals that a reader gets for its first read.
	startIntervals = 5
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

	// Only the goroutine that writes changes these fields.
	singles     int           // the lines that were written one at a time
	singlesTime time.Duration // the waits for them, except the first
	isBulk      bool          // the last write was no single line
	pending     int           // bytes that were written since the pipe was last empty

	hasRead  atomic.Bool
	isPaused atomic.Bool // a written line counts as printed
	isEnded  atomic.Bool // the pause is permanent
}

// AwaitReader makes Print wait until the reader of a pipe has read the lines. It does nothing for other outputs.
//
// A parent process may read only after this process has exited. So the waiting ends for good if the reader stalls for
// `stallLimit`, or has not begun to read after five seconds.
func (o *Output) AwaitReader(stallLimit time.Duration) {
	if p, isPipe := pipeOf(o.out); isPipe {
		o.handover = &handover{pipe: p, stallLimit: stallLimit, interval: progressInterval}
	}
}

func (h *handover) end() {
	h.isEnded.Store(true)
	h.isPaused.Store(true)
}

// takeSingle reports whether the next line is written alone, and into an empty pipe.
func (h *handover) takeSingle() bool {
	if h == nil {
		return false
	}
	h.isBulk = h.isPaused.Load() || h.singles >= singleLines || h.singlesTime >= h.interval
	return !h.isBulk
}

// afterWrite waits for the reader if the bytes were a single line.
func (h *handover) afterWrite(bytes int) error {
	if h == nil {
		return nil
	}
	h.pending += bytes
	if h.isBulk {
		return nil
	}
	began := time.Now()
	err := h.awaitEmpty()
	if h.singles > 0 {
		h.singlesTime += time.Since(began)
	}
	h.singles++
	return err
}

// awaitEmpty returns EPIPE if the reader has left bytes in the pipe for good.
func (h *handover) awaitEmpty() error {
	isClosed := false
	for began := time.Now(); h != nil && !h.isPaused.Load(); {
		unread, err := h.pipe.unread()
		switch {
		case err != nil:
			return err
		case unread == 0:
			h.pending = 0
			h.hasRead.Store(true)
			return nil
		case isClosed:
			return syscall.EPIPE
		case unread > h.pending && time.Since(began) >= h.interval: // another process writes too, and may never let the pipe drain
			h.end()
		default:
			isClosed = h.pipe.awaitClose(min(max(time.Since(began)/4, shortestPipeWait), longestPipeWait))
		}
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

// usedBytes is readBytes after the writer has failed. It returns 0 if a reader as fast as head may have discarded lines.
func (h *handover) usedBytes(written int) int {
	if h == nil || h.isBulk && h.singlesTime < h.interval {
		return 0
	}
	return max(h.readBytes(written), 0)
}

// observeStall is called at intervals, with the time since the reader has last read.
func (h *handover) observeStall(stalledFor time.Duration) {
	limit := h.stallLimit
	if limit != noStallLimit && !h.hasRead.Load() {
		limit = startIntervals * h.interval
	}
	if stalledFor >= limit {
		h.end()
	}
}
