package consume

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	outputBytes = 256 << 10
	// blockedWriteLimit is the time after a signal for which a write may block.
	blockedWriteLimit = time.Second
)

// ErrCutLine means that a signal has ended a blocked write of a line that is too long for one write to a pipe.
var ErrCutLine = errors.New("the last line may be incomplete, because nothing read the output after the signal")

// fallibleFormat appends the line of a record, or nothing to leave the record out. After an error it has appended nothing.
type fallibleFormat func(context.Context, *bytes.Buffer, *kgo.Record) error

// Output prints records, and ends between two of them after a signal. It cannot be used after an error.
type Output struct {
	out        io.Writer
	format     fallibleFormat
	pieceBytes int // a write of at most this size is not interrupted
	buffer     bytes.Buffer
	ends       []int // of the records in the buffer
	lines      int64 // that were formatted
	maxLines   int64 // 0 or less = no limit
}

func (o *Output) isFull() bool { return o.maxLines > 0 && o.lines >= o.maxLines }

// NewOutput returns an output that prints what format appends for each record.
func NewOutput(out io.Writer, format func(*bytes.Buffer, *kgo.Record)) *Output {
	o := &Output{out: out, pieceBytes: 512} // PIPE_BUF: a pipe takes such a write whole, or blocks
	o.format = func(_ context.Context, line *bytes.Buffer, r *kgo.Record) error {
		format(line, r)
		return nil
	}
	if runtime.GOOS == "linux" {
		o.pieceBytes = 4096
	}
	if file, ok := out.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			o.pieceBytes = math.MaxInt32
		}
	}
	return o
}

// Print returns the number of records that it has printed whole or left out. It stops when the output is full. After a
// signal the error is that of ctx, or ErrCutLine.
func (o *Output) Print(ctx context.Context, records []*kgo.Record) (printed int, _ error) {
	var formatErr error
	for printed < len(records) && formatErr == nil && !o.isFull() {
		o.buffer.Reset()
		o.ends = o.ends[:0]
		for _, r := range records[printed:] {
			start := o.buffer.Len()
			if formatErr = o.format(ctx, &o.buffer, r); formatErr != nil {
				break
			}
			if o.buffer.Len() > start {
				o.lines++
			}
			o.ends = append(o.ends, o.buffer.Len())
			if o.buffer.Len() >= outputBytes || o.isFull() {
				break
			}
		}
		written, err := o.flush(ctx)
		if err != nil && !errors.Is(err, ctx.Err()) {
			return 0, err // a closed pipe has lost what it had taken
		}
		whole, _ := slices.BinarySearch(o.ends, written+1)
		if printed += whole; err == nil {
			continue
		}
		if errors.As(err, new(blockedError)) && whole < len(o.ends) && o.ends[whole]-o.startOf(whole) > o.pieceBytes {
			return printed, ErrCutLine
		}
		return printed, ctx.Err()
	}
	return printed, formatErr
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
func (o *Output) flush(ctx context.Context) (int, error) {
	var written atomic.Int64
	done := make(chan error, 1)
	go func() { done <- o.writePieces(ctx, &written) }()
	select {
	case err := <-done:
		return int(written.Load()), err
	case <-ctx.Done():
	}
	for {
		before := written.Load()
		select {
		case err := <-done:
			return int(written.Load()), err
		case <-time.After(blockedWriteLimit):
			if written.Load() == before {
				return int(before), blockedError{ctx.Err()}
			}
		}
	}
}

// writePieces writes as many whole records at once as fit into a piece. A longer record needs several pieces.
func (o *Output) writePieces(ctx context.Context, written *atomic.Int64) error {
	for start, next := 0, 0; next < len(o.ends); {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for next++; next < len(o.ends) && o.ends[next]-start <= o.pieceBytes; {
			next++
		}
		for end := o.ends[next-1]; start < end; {
			n, err := o.out.Write(o.buffer.Bytes()[start : start+min(end-start, o.pieceBytes)])
			if err != nil {
				return err
			}
			start += n
			written.Store(int64(start))
		}
	}
	return nil
}
