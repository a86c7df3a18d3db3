package rawjson

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// AppendUnescaped replaces all escapes, so its result is no JSON. It keeps each backslash that begins no escape.
func AppendUnescaped(out, data []byte) []byte {
	return appendReplaced(out, data, func(rune) bool { return true })
}

// AppendReadable replaces the escapes of visible characters, such as \u00f6. The result is the same JSON value: quotes,
// backslashes, control characters and other invisible ones keep their escapes.
func AppendReadable(out, data []byte) []byte {
	const nonJoiner, joiner = '\u200c', '\u200d' // emoji and some scripts need them
	return appendReplaced(out, data, func(r rune) bool {
		isVisible := unicode.IsPrint(r) || r == nonJoiner || r == joiner
		return isVisible && r != '"' && r != '\\'
	})
}

// Readable is AppendReadable for a text that may not be JSON. In other texts \u00f6 is no escape, so they stay as they
// are. A text that is cut counts as JSON if it begins like JSON.
func Readable(text []byte, isCut bool) string {
	first, _ := NextToken(text)
	beginsLikeJSON := len(first) > 0 && strings.IndexByte(`{["`, first[0]) >= 0
	if beginsLikeJSON && (isCut || json.Valid(text)) {
		return string(AppendReadable(nil, text))
	}
	return string(text)
}

func appendReplaced(out, data []byte, replaces func(rune) bool) []byte {
	for {
		i := bytes.IndexByte(data, '\\')
		if i < 0 || i == len(data)-1 {
			return append(out, data...)
		}
		out, data = append(out, data[:i]...), data[i:]
		r, size := decodeEscape(data)
		if replaces(r) {
			out = utf8.AppendRune(out, r)
		} else {
			out = append(out, data[:size]...)
		}
		data = data[size:]
	}
}

// decodeEscape returns the character for which the first `size` bytes stand. data has a backslash and at least one more byte.
func decodeEscape(data []byte) (r rune, size int) {
	const escapes, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	if i := strings.IndexByte(escapes, data[1]); i >= 0 {
		return rune(meanings[i]), 2
	}
	r = codeUnit(data)
	if r < 0 {
		return '\\', 1
	}
	if pair := utf16.DecodeRune(r, codeUnit(data[unitBytes:])); pair != utf8.RuneError {
		return pair, 2 * unitBytes
	}
	return r, unitBytes
}

const unitBytes = len(`\u0000`)

// codeUnit returns the value of the \uXXXX with which data begins, or -1.
func codeUnit(data []byte) rune {
	if len(data) >= unitBytes && data[0] == '\\' && data[1] == 'u' {
		if n, err := strconv.ParseUint(string(data[2:unitBytes]), 16, 16); err == nil {
			return rune(n)
		}
	}
	return -1
}
