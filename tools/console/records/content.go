package records

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/tools/admin/rawjson"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	// shownBytes limits the text of a value on the page of a record. A hex dump shows an eighth of it.
	shownBytes = 64 << 10
	// maxJSONBytes limits the values that are validated as JSON.
	maxJSONBytes = 16 << 20
)

// The formats of a value.
const (
	asJSON = "json"
	asText = "text"
	asHex  = "hex"
)

// content is the beginning of a key or value.
type content struct {
	start []byte
	size  int // of the whole; -1 for null
	origin
}

func contentOf(data []byte, limit int) (c content) {
	c.copy(data, limit)
	return c
}

// copy keeps at most `limit` bytes, and does not cut a character. It reuses the memory of c.
func (c *content) copy(data []byte, limit int) {
	if c.size = len(data); data == nil {
		c.size = -1
	}
	c.start = append(c.start[:0], prefix(data, limit)...)
}

func prefix(data []byte, limit int) []byte {
	if len(data) <= limit {
		return data
	}
	end := limit
	for end > max(limit-utf8.UTFMax+1, 0) && !utf8.RuneStart(data[end]) {
		end--
	}
	return data[:end]
}

func (c content) isCut() bool { return len(c.start) < c.size }

func isBinary(data []byte) bool {
	return !utf8.Valid(data) || bytes.ContainsFunc(data, func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t' })
}

// line returns the content as one line: text with escapes, or hex for binary data.
func (c content) line() string {
	text, isCut := web.Text(rawjson.Readable(c.start, c.isCut())), c.isCut()
	if words := c.words(); words != "" {
		text = words
	} else if isBinary(c.start) {
		shown := c.start[:min(len(c.start), rowBytes/3)]
		text, isCut = fmt.Sprintf("% x", shown), len(shown) < c.size
	}
	if isCut {
		text += "…"
	}
	return text
}

// words returns the texts in binary data whose schema is not at hand, or "".
func (c content) words() string {
	const minBytes = 3 // shorter ones are mostly numbers
	if c.err == nil || !isBinary(c.start) {
		return ""
	}
	runs := strings.FieldsFunc(string(c.start), func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) })
	return web.Text(strings.Join(slices.DeleteFunc(runs, func(run string) bool { return len(run) < minBytes }), " · "))
}

// span is a part of a formatted value. Its class chooses the colour.
type span struct{ class, text string }

// formatted is a value as the page of a record shows it.
type formatted struct {
	format string
	isJSON bool
	spans  []span
	isCut  bool
}

// format returns a value in the wanted format if that is possible, and else in the one that suits it.
func format(data []byte, wanted string) (f formatted) {
	f.isJSON = len(data) <= maxJSONBytes && json.Valid(data) && utf8.Valid(data)
	switch text := prefix(data, shownBytes); {
	case wanted == asHex || wanted != asText && !f.isJSON && isBinary(text):
		shown := data[:min(len(data), shownBytes/8)]
		f.format, f.spans, f.isCut = asHex, []span{{"", hex.Dump(shown)}}, len(shown) < len(data)
	case wanted == asText || !f.isJSON:
		f.format, f.spans, f.isCut = asText, []span{{"", multiline(string(text))}}, len(text) < len(data)
	default:
		f.format = asJSON
		f.spans, f.isCut = indent(data)
	}
	return f
}

// multiline is like web.Text, but keeps line feeds and tabs.
func multiline(text string) string {
	var out strings.Builder
	for {
		i := strings.IndexAny(text, "\n\t")
		if i < 0 {
			return out.String() + web.Text(text)
		}
		out.WriteString(web.Text(text[:i]))
		out.WriteByte(text[i])
		text = text[i+1:]
	}
}

// indent changes only the white space and the escapes of valid JSON. Unlike json.Indent it stops at shownBytes, because
// the output for a deeply nested value is far larger than the value.
func indent(data []byte) (spans []span, isCut bool) {
	room, depth := shownBytes, 0
	newLine := func() string { return "\n" + strings.Repeat("  ", depth) }
	token, rest := rawjson.NextToken(data)
	for len(token) > 0 && room > 0 {
		next, afterNext := rawjson.NextToken(rest)
		shown := prefix(token, room)
		s := span{"", web.Text(string(rawjson.AppendReadable(nil, shown)))}
		switch first := token[0]; {
		case first == '{' || first == '[':
			depth++
		case first == ':':
			s.text += " "
		case first == '"' && string(next) == ":":
			s.class = "json-name"
		case first != '"' && !rawjson.IsPunctuation(first):
			s.class = "json-literal"
		}
		opens, closes := token[0] == '{' || token[0] == '[', string(next) == "}" || string(next) == "]"
		if closes {
			depth--
		}
		if opens != closes || token[0] == ',' {
			s.text += newLine()
		}
		if spans = append(spans, s); len(shown) < len(token) {
			return spans, true
		}
		room, token, rest = room-len(s.text), next, afterNext
	}
	return spans, len(token) > 0
}
