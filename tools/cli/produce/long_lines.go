package produce

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// freeLineBytes is the length up to which every line is read, so that its error can name the record's exact size.
	freeLineBytes = 8 << 20
	// JSON needs up to jsonFactor bytes for one byte of a record. maxEscapeBytes bounds what that adds to a line.
	jsonFactor, maxEscapeBytes = 6, 128 << 20
)

// lineLimit returns the length above which a line cannot become a record. It runs on the reader's goroutine.
func (w *Writer) lineLimit(ctx context.Context, isJSON bool) Limit {
	limit := Limit{min(w.Limit.Bytes, maxRequestBytes), w.Limit.Property + " in the client's properties"}
	if w.Compression == "none" { // the topic limits the compressed size
		ctx, cancel := context.WithTimeout(ctx, w.Timeout)
		defer cancel()
		if n := describeRules(ctx, w.sender.cl, w.Topic).maxBytes; n > 0 && n < limit.Bytes {
			limit = Limit{n, "max.message.bytes of the topic"}
		}
	}
	if isJSON {
		limit.Bytes += (jsonFactor - 1) * min(limit.Bytes, maxEscapeBytes/(jsonFactor-1))
	}
	limit.Bytes = max(limit.Bytes, freeLineBytes)
	return limit
}

// readLine is ReadBytes, but stops with MESSAGE_TOO_LARGE within readBytes after the limit. The line's end is then unread.
func readLine(in *bufio.Reader, memory *slabs, limit func() Limit) (text []byte, _ error) {
	for {
		part, err := in.ReadSlice('\n')
		if size := len(text) + len(part); err == bufio.ErrBufferFull && size > freeLineBytes && size > limit().Bytes {
			return nil, fmt.Errorf("%w; the line has more than %d bytes; end each record with a line feed, or raise %s", kerr.MessageTooLarge, limit().Bytes, limit().Property)
		}
		if text = memory.extend(text, part); err != bufio.ErrBufferFull {
			return memory.keep(text), err
		}
	}
}

// skipLine discards the input up to the next line.
func skipLine(in *bufio.Reader) error {
	for {
		if _, err := in.ReadSlice('\n'); !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
	}
}

// lineFeedReader replaces CR and CR LF by LF.
type lineFeedReader struct {
	in      io.Reader
	afterCR bool
}

func (r *lineFeedReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	out := p[:0]
	for _, b := range p[:n] {
		if b == '\r' {
			out = append(out, '\n')
		} else if b != '\n' || !r.afterCR {
			out = append(out, b)
		}
		r.afterCR = b == '\r'
	}
	return len(out), err
}
