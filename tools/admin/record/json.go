package record

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/bits"
	"strconv"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/schema"
)

// AppendJSON appends a record as one line of JSON. Its names must not change, because scripts use them. encoding/json would
// need ten times as long, and allocate for each record.
func AppendJSON(line []byte, r *Record) []byte {
	line = append(line, `{"topic":"`...)
	line = append(line, r.Topic...) // no character of a topic's name needs an escape
	line = strconv.AppendInt(append(line, `","partition":`...), int64(r.Partition), 10)
	line = strconv.AppendInt(append(line, `,"offset":`...), int64(r.Offset), 10)
	line = strconv.AppendInt(append(line, `,"timestamp":`...), r.Timestamp, 10)
	line = appendPart(append(line, `,"key":`...), r, schema.Key)
	line = appendPart(append(line, `,"value":`...), r, schema.Value)
	if len(r.Headers) > 0 {
		line = AppendHeaders(append(line, `,"headers":`...), r.Headers)
	}
	if r.Decoded != nil {
		line = appendSchemas(line, r.Decoded)
	}
	if r.Transaction != "" {
		line = appendString(append(line, `,"transaction":`...), []byte(r.Transaction))
	}
	return append(line, "}\n"...)
}

func appendPart(line []byte, r *Record, part schema.Part) []byte {
	if r.Decoded != nil && r.Decoded[part].JSON != nil {
		compacted := bytes.NewBuffer(line)
		if json.Compact(compacted, r.Decoded[part].JSON) == nil {
			return compacted.Bytes()
		}
	}
	return AppendContent(line, r.Stored(part))
}

// AppendHeaders appends the headers as a JSON array.
func AppendHeaders(line []byte, headers []batch.Header) []byte {
	line = append(line, '[')
	for i, h := range headers {
		if i > 0 {
			line = append(line, ',')
		}
		line = appendString(append(line, `{"key":`...), h.Key)
		line = append(AppendContent(append(line, `,"value":`...), h.Value), '}')
	}
	return append(line, ']')
}

type schemaLabel struct {
	ID      int32          `json:"id,omitempty"`
	GUID    string         `json:"guid,omitempty"`
	Type    schemas.Format `json:"type"`
	Message string         `json:"message,omitempty"`
}

func appendSchemas(line []byte, decoded *[2]schema.Decoded) []byte {
	for part, d := range decoded {
		if d.JSON == nil {
			continue
		}
		label := schemaLabel{ID: d.ID.Number, Type: d.Type, Message: d.Message}
		if d.ID.IsGUID {
			label.GUID = d.ID.String()
		}
		text, _ := json.Marshal(label) // every label can be encoded
		line = fmt.Appendf(line, `,"%vSchema":%s`, schema.Part(part), text)
	}
	for part, d := range decoded {
		if d.Err != nil {
			line = fmt.Appendf(line, `,"%vError":`, schema.Part(part))
			line = appendString(line, fmt.Appendf(nil, "schema %v: %v", d.ID, d.Err))
		}
	}
	return line
}

// AppendContent appends a key or a value as null, as a string, or as {"base64": …} if it is not valid UTF-8.
func AppendContent(line, data []byte) []byte {
	if data == nil {
		return append(line, "null"...)
	}
	if quoted, isText := appendQuoted(line, data); isText {
		return quoted
	}
	line = base64.StdEncoding.AppendEncode(append(line, `{"base64":"`...), data)
	return append(line, `"}`...)
}

// appendString replaces the bytes that are not valid UTF-8.
func appendString(line, text []byte) []byte {
	quoted, isText := appendQuoted(line, text)
	if !isText {
		quoted, _ = appendQuoted(line, bytes.ToValidUTF8(text, []byte("\uFFFD")))
	}
	return quoted
}

// appendQuoted returns false if the text is not valid UTF-8. jsontext.AppendQuote needs up to five times as long, and leaves
// the control characters above ASCII.
func appendQuoted(line, text []byte) (_ []byte, isValid bool) {
	line = append(line, '"')
	for {
		plain := plainPrefix(text)
		line, text = append(line, text[:plain]...), text[plain:]
		if len(text) == 0 {
			return append(line, '"'), true
		}
		size := 1
		switch c := text[0]; {
		case c == '"' || c == '\\':
			line = append(line, '\\', c)
		case c < ' ':
			line = append(line, controlEscapes[c]...)
		default:
			var r rune
			if r, size = utf8.DecodeRune(text); size == 1 {
				return nil, false
			}
			if r <= '\u009f' || r == '\u2028' || r == '\u2029' { // terminals obey the first, and some programs end a line at the others
				line = fmt.Appendf(line, `\u%04x`, r)
			} else {
				line = append(line, text[:size]...)
			}
		}
		text = text[size:]
	}
}

var controlEscapes = func() (escapes [' ']string) {
	for c := range escapes {
		quoted, _ := json.Marshal(string(rune(c))) // every string can be encoded
		escapes[c] = string(quoted[1 : len(quoted)-1])
	}
	return escapes
}()

// plainPrefix returns the number of leading bytes that are ASCII and need no escape. It tests eight at a time.
func plainPrefix(text []byte) (n int) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(text); n += 8 {
		w := binary.LittleEndian.Uint64(text[n:])
		// A byte of 0x80 or more has its high bit set. Any other gets it if it is below what is subtracted.
		if special := (w | (w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)) & highs; special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for n < len(text) && ' ' <= text[n] && text[n] < utf8.RuneSelf && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}
