package produce

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	readBytes   = 64 << 10
	sampleBytes = 4 << 10 // of the input, to recognize UTF-16
)

var errUnmarkedUTF16 = errors.New("the text looks like UTF-16 without a byte order mark; save it as UTF-8, or use 'gregor produce --input json' for binary values")

// Input is a text with one record per line.
type Input struct {
	Reader io.Reader
	// Parse returns the record of a line, or nil for a line without one. The partition is -1 if the client chooses it.
	Parse func(line string) (*kgo.Record, error)
	// LikeJava reads as Kafka's console producer does: each CR ends a line, a bad line ends the input, and no bytes are refused.
	LikeJava bool

	isJSON bool
	limit  func() Limit // of a line; it is called only for lines above freeLineBytes
}

// line is a line of the input that should become a record.
type line struct {
	number int
	record *kgo.Record // nil if the line is bad
	size   int         // see recordSize
	err    error       // why the line is bad
}

// read sends the lines in groups, and holds none back while it waits for input. It returns the number of the
// first line that it has not read, and nil at the end of the input.
func (i Input) read(ctx context.Context, groups chan<- []line) (next int, _ error) {
	in := bufio.NewReaderSize(command.Interruptible(ctx, i.Reader), readBytes)
	start, err := in.Peek(1)
	// The decoder waits for three bytes, so it would hold back a first line such as "1". No byte order mark begins in ASCII.
	if err == nil && start[0] >= utf8.RuneSelf {
		in = bufio.NewReaderSize(textfile.NewReader(in), readBytes)
		_, err = in.Peek(1)
	}
	if errors.Is(err, io.EOF) {
		return 1, nil
	} else if err != nil {
		return 1, err
	}
	if isUnmarkedUTF16(buffered(in)) {
		if !i.LikeJava {
			return 1, errUnmarkedUTF16
		}
		command.Notice("%v", errUnmarkedUTF16)
	}
	if i.LikeJava {
		in = bufio.NewReaderSize(&lineFeedReader{in: in}, readBytes)
	}
	var group []line
	for next = 1; ; {
		text, err := readLine(in, i.limit)
		if errors.Is(err, kerr.MessageTooLarge) {
			groups <- append(group, line{number: next, err: err}) // at once, because the line may have no end
			if group, next, err = nil, next+1, skipLine(in); err == nil {
				continue
			}
		}
		if atEnd := errors.Is(err, io.EOF); err != nil && (!atEnd || text == "") {
			if atEnd {
				err = nil
			}
			return next, err
		}
		// In a text with LF, a single CR is a part of a value.
		splitAtCR := next == 1 && err != nil && !strings.Contains(text, "\x00")
		text = strings.TrimSuffix(strings.TrimSuffix(text, "\n"), "\r")
		for more := true; more; next++ {
			first := text
			if more = false; splitAtCR {
				first, text, more = strings.Cut(text, "\r")
			}
			switch r, bad := i.Parse(first); {
			case bad != nil && i.LikeJava:
				groups <- group
				return next, bad
			case bad != nil:
				group = append(group, line{number: next, err: bad})
			case r != nil:
				group = append(group, line{number: next, record: r, size: recordSize(r)})
			}
		}
		if len(text) > readBytes || bytes.IndexByte(buffered(in), '\n') < 0 {
			groups <- group
			group = make([]line, 0, len(group))
		}
		for range min(len(text)/readBytes, readAhead) { // a long line takes the room of several groups, which bounds the memory
			groups <- nil
		}
		if err != nil { // a terminal would wait for a second Ctrl+D
			return next, nil
		}
	}
}

func buffered(in *bufio.Reader) []byte {
	b, _ := in.Peek(in.Buffered()) // cannot fail
	return b
}

// isUnmarkedUTF16 reports whether the start of an input is text in UTF-16: it has no control characters, and it has a
// line end or is mostly ASCII. Both need zero bytes, which no text in UTF-8 has.
func isUnmarkedUTF16(start []byte) bool {
	units := min(len(start), sampleBytes) / 2
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		ascii, lineEnds, controls := 0, 0, 0
		for i := range units {
			switch unit := order.Uint16(start[2*i:]); {
			case unit == '\n' || unit == '\r':
				lineEnds++
			case unit < ' ' && unit != '\t':
				controls++
			case unit < 0x80:
				ascii++
			}
		}
		if units >= 2 && controls == 0 && (lineEnds > 0 || 2*ascii > units) {
			return true
		}
	}
	return false
}
