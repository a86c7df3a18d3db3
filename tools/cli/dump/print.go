package dump

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// printer prints lines, as text or as JSON. A text line has a kind and name=value pairs; it is
// indented below the name of the file. A JSON line is an object whose first members are file and kind.
type printer struct {
	w    *bufio.Writer
	json bool
	file string
	buf  []byte
	err  error // the first error of a write
}

func newPrinter(w io.Writer, json bool) *printer {
	return &printer{w: bufio.NewWriterSize(w, 64<<10), json: json}
}

// begin sets the file to which the next lines belong.
func (p *printer) begin(file string) {
	p.file = file
	if !p.json {
		p.write(append([]byte(file), '\n'))
	}
}

func (p *printer) write(b []byte) {
	if p.err == nil {
		_, p.err = p.w.Write(b)
	}
}

func (p *printer) flush() error {
	if p.err == nil {
		p.err = p.w.Flush()
	}
	return p.err
}

// field has the name and the JSON value of one member of a line.
type field struct{ name, value string }

func num[T ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint32](name string, v T) field {
	return field{name, strconv.FormatInt(int64(v), 10)}
}

func flag(name string, v bool) field { return field{name, strconv.FormatBool(v)} }

func text(name, v string) field { return field{name, quote(v)} }

// data returns a field with the key or value of a record. If the bytes are not valid UTF-8, the field
// has base64 text, and Base64 is added to its name.
func data(name string, b []byte) field {
	switch {
	case b == nil:
		return field{name, "null"}
	case utf8.Valid(b):
		return text(name, string(b))
	}
	return field{name + "Base64", quote(base64.StdEncoding.EncodeToString(b))}
}

// quote returns s as a JSON string. Invalid UTF-8 occurs only in damaged files; it is replaced.
func quote(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // encoding a string never fails
	return strings.TrimSuffix(b.String(), "\n")
}

// line prints a line.
func (p *printer) line(kind string, fields ...field) {
	b := p.buf[:0]
	if p.json {
		b = append(append(b, `{"file":`...), quote(p.file)...)
		b = append(append(append(b, `,"kind":"`...), kind...), '"')
		for _, f := range fields {
			b = append(append(append(b, `,"`...), f.name...), `":`...)
			b = append(b, f.value...)
		}
		b = append(b, '}')
	} else {
		b = append(append(b, "  "...), kind...)
		for _, f := range fields {
			b = append(append(append(b, ' '), f.name...), '=')
			b = append(b, unquote(f.value)...)
		}
	}
	p.buf = append(b, '\n')
	p.write(p.buf)
}

// unquote removes the quotes of a JSON string if the text is unambiguous without them.
func unquote(v string) string {
	if len(v) > 2 && v[0] == '"' && !strings.ContainsAny(v[1:len(v)-1], "\"\\ =[]{},") && v != `"null"` {
		return v[1 : len(v)-1]
	}
	return v
}
