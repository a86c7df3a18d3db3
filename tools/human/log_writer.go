package human

import (
	"bytes"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// LogWriter returns a writer for whole lines of a log. It escapes the control characters outside ASCII, such as those
// that reverse the direction of a text. Encoders of JSON leave them as they are, and clients choose some logged names.
func LogWriter(w io.Writer) io.Writer { return logWriter{w} }

type logWriter struct{ out io.Writer }

func (w logWriter) Write(line []byte) (int, error) {
	needsEscape := func(r rune) bool { return r > unicode.MaxASCII && isControl(r) }
	var escaped []byte
	rest := line
	for i := bytes.IndexFunc(rest, needsEscape); i >= 0; i = bytes.IndexFunc(rest, needsEscape) {
		r, size := utf8.DecodeRune(rest[i:])
		escaped = fmt.Appendf(escaped, `%s\u%04x`, rest[:i], r) // valid in the strings of both JSON and Go
		rest = rest[i+size:]
	}
	if escaped != nil {
		rest = append(escaped, rest...)
	}
	if _, err := w.out.Write(rest); err != nil {
		return 0, err
	}
	return len(line), nil
}
