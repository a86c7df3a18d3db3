package consume

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

const (
	outputBytes, outputRecords = 256 << 10, 16 << 10
	neverBlocks                = math.MaxInt32
	// longPieceBytes is for a line that no write keeps whole. It lets the command see that a slow reader still reads.
	longPieceBytes = 16 << 10
	// blockedWriteLimit is the time after a signal for which a write may block.
	blockedWriteLimit = time.Second
)

// ErrCutLine means that a signal has ended a blocked write of a line that is too long for one write to a pipe.
var ErrCutLine = errors.New("the last line may be incomplete, because nothing read the output after the signal")

// Output prints lines, and ends between two of them after a signal. It cannot be used after an error.
type Output struct {
	// WhileWaiting is called each second while Print awaits a reader, with the number of records that are printed so far.
	// If it returns false, the other records of that Print count as printed when they are in the pipe.
	WhileWaiting func(printed int) bool

	handover   *handover // nil without AwaitReader
	out        io.Writer
	pieceBytes int // a write of at most this size is not interrupted
	buffer     []byte
	ends       []int // of the records in the buffer
}

// NewOutput returns an output that writes as much at once as it can.
func NewOutput(out io.Writer) *Output {
	o := &Output{out: out, pieceBytes: 512} // PIPE_BUF: a pipe takes such a write whole, or blocks
	if runtime.GOOS == "linux" {
		o.pieceBytes = 4096
	}
	if file, ok := out.(*os.File); ok {
		info, err := file.Stat()
		if err == nil && (info.Mode().IsRegular() || info.Mode()&os.ModeCharDevice != 0 && !isTerminal(out)) {
			o.pieceBytes = neverBlocks
		}
	}
	return o
}

// Print calls `next` for each record, until it fails. `next` appends the record's line, or nothing to leave the record out, and
// returns io.EOF after the last one. Print returns the number of records that it has printed whole or left out. After a signal
// the error is that of ctx, or ErrCutLine.
func (o *Output) Print(ctx context.Context, next func(lines []byte) ([]byte, error)) (printed int, _ error) {
	if h := o.handover; h != nil {
		h.isPaused.Store(h.isEnded.Load())
	}
	var nextErr error
	for nextErr == nil {
		o.buffer, o.ends = o.buffer[:0], o.ends[:0]
		for len(o.buffer) < outputBytes && len(o.ends) < outputRecords {
			if o.buffer, nextErr = next(o.buffer); nextErr != nil {
				break
			}
			o.ends = append(o.ends, len(o.buffer))
		}
		written, err := o.flush(ctx, printed)
		if err != nil && !errors.Is(err, ctx.Err()) {
			if used := o.handover.usedBytes(written); used > 0 {
				return printed + o.recordsIn(used), err
			}
			return 0, err // a closed pipe has lost what it had taken
		}
		whole := o.recordsIn(written)
		if printed += whole; err == nil {
			continue
		}
		if errors.As(err, new(blockedError)) && whole < len(o.ends) && o.ends[whole]-o.startOf(whole) > o.pieceBytes {
			return printed, ErrCutLine
		}
		return printed, ctx.Err()
	}
	if nextErr == io.EOF {
		return printed, nil
	}
	return printed, nextErr
}

// recordsIn returns the number of whole records in the first bytes of the buffer.
func (o *Output) recordsIn(bytes int) int {
	count, _ := slices.BinarySearch(o.ends, bytes+1)
	return count
}

func (o *Output) startOf(record int) int {
	if record == 0 {
		return 0
	}
	return o.ends[record-1]
}

// blockedError means that a write was given up. It wraps the error of the context.
type blockedError struct{ error }

func (e blockedError) Unwrap() error { return e.error }

// flush returns the number of bytes written. It writes on a goroutine, because a pipe that nobody reads blocks indefinitely.
// `printed` counts the records before the buffer.
func (o *Output) flush(ctx context.Context, printed int) (int, error) {
	var written atomic.Int64
	if len(o.buffer) == 0 || o.pieceBytes == neverBlocks {
		err := o.writePieces(ctx, &written)
		return int(written.Load()), err
	}
	done := make(chan error, 1)
	go func() {
		err := o.writePieces(ctx, &written)
		if err == nil || errors.Is(err, ctx.Err()) { // the signal may have ended the reader too
			err = cmp.Or(o.handover.awaitEmpty(), err)
		}
		done <- err
	}()
	if isDone, err := o.awaitWriter(ctx, done, &written, printed); isDone {
		return int(written.Load()), err
	}
	for {
		before := written.Load()
		select {
		case err := <-done:
			return int(written.Load()), err
		case <-time.After(blockedWriteLimit):
			if written.Load() == before {
				if o.handover != nil {
					o.handover.isPaused.Store(true) // ends the goroutine's wait
				}
				return int(before), blockedError{ctx.Err()}
			}
		}
	}
}

// awaitWriter returns the result of the goroutine that writes, or false after a signal.
func (o *Output) awaitWriter(ctx context.Context, done <-chan error, written *atomic.Int64, printed int) (isDone bool, _ error) {
	h := o.handover
	read, readAt := 0, time.Now()
	for {
		var tick <-chan time.Time
		if h != nil && !h.isPaused.Load() {
			tick = time.After(h.interval)
		}
		select {
		case err := <-done:
			return true, err
		case <-ctx.Done():
			return false, nil
		case <-tick:
		}
		if bytes := h.readBytes(int(written.Load())); bytes > read {
			read, readAt = bytes, time.Now()
			h.hasRead.Store(true)
		}
		h.observeStall(time.Since(readAt))
		if o.WhileWaiting != nil && !o.WhileWaiting(printed+o.recordsIn(read)) {
			h.isPaused.Store(true)
		}
	}
}

// writePieces writes as many whole records at once as fit into a piece. A longer record needs several pieces.
func (o *Output) writePieces(ctx context.Context, written *atomic.Int64) error {
	for start, next := 0, 0; next < len(o.ends); {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		isSingle, pieceStart := o.handover.takeSingle(), start
		for next++; next < len(o.ends); next++ {
			isEmpty := o.ends[next-1] == start // its records were left out
			hasRoom := !isSingle && o.ends[next]-start <= o.pieceBytes
			if !isEmpty && !hasRoom {
				break
			}
		}
		for end := o.ends[next-1]; start < end; {
			n, err := o.out.Write(o.buffer[start : start+min(end-start, max(o.pieceBytes, longPieceBytes))])
			start += n
			written.Store(int64(start))
			if err != nil {
				return err
			}
		}
		if err := o.handover.afterWrite(start - pieceStart); err != nil {
			return err
		}
	}
	return nil
}
