package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Span is the part of a chain that a file has. A file without entries has the zero Span.
type Span struct {
	Before Chain  // the entry before the first one, as the first one names it; zero if the chain begins here
	Time   string // of the first entry
	End    Chain  // the last entry
}

// Begin returns the Span that has only the given line.
func Begin(line []byte) (s Span, err error) {
	var first struct {
		link
		Time string `json:"time"`
	}
	if err := json.Unmarshal(line, &first); err != nil || first.Sequence < 1 {
		return s, fmt.Errorf("%w: a line is not an entry", ErrBroken)
	}
	return Span{Before: Chain{first.Sequence - 1, first.Previous}, Time: first.Time, End: Chain{first.Sequence, hash(line)}}, nil
}

// Join appends the span of the next file.
func (s *Span) Join(next Span) error {
	switch {
	case *s == Span{}:
		*s = next
	case next.Before == s.End:
		s.End = next.End
	case next != Span{}:
		return fmt.Errorf("%w: entry %d does not follow entry %d", ErrBroken, next.Before.Sequence+1, s.End.Sequence)
	}
	return nil
}

// NewReader returns a reader for the lines of a file. It skips zeros at the beginning: they are the hole that
// arises if a file is truncated while its writer keeps its position.
func NewReader(r io.Reader) *bufio.Reader {
	in := bufio.NewReader(r)
	for {
		head, _ := in.Peek(in.Size()) // the next read returns the error too
		zeros := len(head) - len(bytes.TrimLeft(head, "\x00"))
		if _, _ = in.Discard(zeros); zeros < in.Size() {
			return in
		}
	}
}

// VerifySpan is like Verify, but also says where the chain begins.
func VerifySpan(r io.Reader) (s Span, length int64, err error) {
	for in := NewReader(r); ; {
		line, err := ReadLine(in)
		switch {
		case errors.Is(err, io.EOF):
			return s, length, nil
		case err == nil && length == 0:
			s, err = Begin(line)
		case err == nil:
			err = s.End.Follow(line)
		}
		if err != nil {
			return s, length, err
		}
		length += int64(len(line)) + 1
	}
}

// VerifyEnd verifies the last two complete lines of a file of the given size, and reads nothing before them. It
// returns the last entry, and the length of the file without an incomplete last line.
func VerifyEnd(file io.ReaderAt, size int64) (end Chain, length int64, err error) {
	var starts [3]int64 // of the incomplete line, of the last line, and of the line before it
	for i, before := 0, size; i < len(starts) && before >= 0; i++ {
		boundaries := "\n\x00"
		if i == 0 { // a power failure can leave zeros in the incomplete line
			boundaries = "\n"
		}
		if starts[i], err = afterLast(file, before, boundaries); err != nil {
			return end, 0, err
		}
		before = starts[i] - 1
	}
	end, _, err = Verify(io.NewSectionReader(file, starts[2], starts[0]-starts[2]))
	return end, starts[0], err
}

// afterLast returns the position after the last of the given bytes before the position end, or 0.
func afterLast(file io.ReaderAt, end int64, boundaries string) (int64, error) {
	block := make([]byte, 16<<10)
	for end > 0 {
		part := block[:min(end, int64(len(block)))]
		end -= int64(len(part))
		if _, err := file.ReadAt(part, end); err != nil {
			return 0, err
		}
		if i := bytes.LastIndexAny(part, boundaries); i >= 0 {
			return end + int64(i) + 1, nil
		}
	}
	return 0, nil
}

// Precedes reports whether a line names the last entry of the chain as the one before it. It is much faster than Follow.
func (c Chain) Precedes(line []byte) bool {
	return bytes.HasSuffix(line, []byte(`"previous":"`+c.Last+`"}`))
}
