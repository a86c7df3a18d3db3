package consume

import (
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/tools/cli/command"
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
	// noticeIntervals is the number of intervals without a read after which the user learns why nothing happens.
	noticeIntervals = 30
	// Linux has no event for an empty pipe, so the writer asks at intervals within these bounds.
	shortestPipeWait, longestPipeWait = 10 * time.Microsecond, 20 * time.Millisecond
)

// handover lets a line count as printed only when the reader of a pipe has read it. A group would lose the other lines
// if the reader exits.
type handover struct {
	pipe     pipe
	mayExit  bool // the command can end without a signal
	interval time.Duration

	// Only the goroutine that writes changes these fields.
	singles     int           // the lines that were written one at a time
	singlesTime time.Duration // the waits for them, except the first
	isBulk      bool          // the last write was no single line
	pending     int           // bytes that were written since the pipe was last empty

	hasRead     atomic.Bool
	isPaused    atomic.Bool // a written line counts as printed
	isEnded     atomic.Bool // the pause is permanent
	toldOfStall bool
}

// AwaitReader makes Print wait until the reader of a pipe has read the lines. It does nothing for other outputs.
//
// A parent process may read only after this process has exited. So if the command can end by itself, the waiting
// ends for good when nothing was read in the first five seconds.
func (o *Output) AwaitReader(mayExit bool) {
	if p, isPipe := pipeOf(o.out); isPipe {
		o.handover = &handover{pipe: p, mayExit: mayExit, interval: progressInterval}
	}
}

func (h *handover) end(cause string) {
	command.Notice("%s, so the lines in it count as consumed before they are read", cause)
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
			h.end("another process writes to the pipe")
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
	switch {
	case h.mayExit && !h.hasRead.Load() && stalledFor >= startIntervals*h.interval:
		h.end("no program has begun to read the pipe")
	case stalledFor >= noticeIntervals*h.interval && !h.toldOfStall:
		h.toldOfStall = true
		command.Notice("waiting for the next program to read its pipe or to close it")
	}
}
