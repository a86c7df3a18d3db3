package produce

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/textfile"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	readBytes   = 64 << 10
	groupBytes  = 2 * readBytes // is usually enough for the records of one read
	sampleBytes = 4 << 10       // of the input, to recognize UTF-16
)

var errUnmarkedUTF16 = errors.New("the text looks like UTF-16 without a byte order mark; save it as UTF-8, or use 'gregor produce --input json' for binary values")

// Input is a text with one record per line.
type Input struct {
	Reader io.Reader
	Parse  parseFunc
	// LikeJava reads as Kafka's console producer does: each CR ends a line, a bad line ends the input, and no bytes are refused.
	LikeJava bool

	used   <-chan []line // empty groups, whose memory the writer has given back
	memory *slabs
	isJSON bool
	table  *rowParser   // replaces Parse for a CSV file
	limit  func() Limit // of a line; it is called only for lines above freeLineBytes
}

// grouper collects the lines that are sent to the writer together.
type grouper struct {
	groups chan<- []line
	used   <-chan []line
	lines  []line
	size   int
}

// add appends the records that parse appends, or else a bad line, and returns the error of parse.
func (g *grouper) add(number int, parse func([]line) ([]line, error)) error {
	lines, err := parse(g.lines)
	first := len(g.lines)
	if err != nil && !errors.As(err, new(placementError)) {
		lines = append(lines, line{err: err})
	}
	for i := first; i < len(lines); i++ {
		lines[i].number, lines[i].size = number, recordSize(&lines[i])
		g.size += lines[i].size
	}
	g.lines = lines
	return err
}

func (g *grouper) send() {
	if len(g.lines) == 0 {
		return
	}
	g.groups <- g.lines
	for range min(g.size/groupBytes, readAhead) { // a long line takes the room of several groups, which bounds the memory
		g.groups <- nil
	}
	g.lines, g.size = nil, 0
	select {
	case g.lines = <-g.used:
	default:
	}
}

// read sends the lines in groups, and holds none back while it waits for input. It returns the number of the
// first line that it has not read, and nil at the end of the input.
func (i Input) read(ctx context.Context, groups chan<- []line) (next int, _ error) {
	in := bufio.NewReaderSize(command.Interruptible(ctx, i.Reader), readBytes)
	i.memory = cmp.Or(i.memory, new(slabs))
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
	g := &grouper{groups: groups, used: i.used}
	if i.table != nil {
		return i.readTable(in, g)
	}
	if i.LikeJava {
		in = bufio.NewReaderSize(&lineFeedReader{in: in}, readBytes)
	}
	return i.readLines(in, g)
}

func (i Input) readLines(in *bufio.Reader, groups *grouper) (next int, _ error) {
	defer groups.send()
	for next = 1; ; {
		i.memory.reading = next
		text, err := readLine(in, i.memory, i.limit)
		if err != nil && errors.Is(err, kerr.MessageTooLarge) {
			groups.lines = append(groups.lines, line{number: next, err: err})
			groups.send() // at once, because the line may have no end
			if next, err = next+1, skipLine(in); err == nil {
				continue
			}
		}
		if err != nil && (err != io.EOF || len(text) == 0) {
			if err == io.EOF {
				err = nil
			}
			return next, err
		}
		// In a text with LF, a single CR is a part of a value.
		splitAtCR := next == 1 && err != nil && !bytes.Contains(text, []byte{0})
		text = bytes.TrimSuffix(bytes.TrimSuffix(text, []byte("\n")), []byte("\r"))
		for more := true; more; next++ {
			first := text
			if more = false; splitAtCR {
				first, text, more = bytes.Cut(text, []byte("\r"))
			}
			bad := groups.add(next, func(lines []line) ([]line, error) { return i.Parse(lines, first) })
			if bad != nil && i.LikeJava {
				groups.lines = groups.lines[:len(groups.lines)-1]
			}
			if bad != nil && (i.LikeJava || errors.As(bad, new(placementError))) {
				return next, bad
			}
		}
		if err != nil { // a terminal would wait for a second Ctrl+D
			return next, nil
		}
		if groups.size >= groupBytes || bytes.IndexByte(buffered(in), '\n') < 0 {
			groups.send()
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
