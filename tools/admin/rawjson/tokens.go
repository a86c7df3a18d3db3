// Package rawjson reads the tokens and escapes of JSON without building values. Numbers therefore stay exact, members
// keep their order, and the depth of a document costs no memory. The Decoder of jsontext is slower, and rejects a text
// that is cut.
package rawjson

import (
	"bytes"
	"encoding/json/jsontext"
)

// Unquote returns the text of a JSON string.
func Unquote(token []byte) []byte {
	if len(token) >= 2 && bytes.IndexByte(token, '\\') < 0 {
		return token[1 : len(token)-1]
	}
	text, _ := jsontext.AppendUnquote(make([]byte, 0, len(token)), token) // the caller validates the document
	return text
}

// NextValue returns the next value, or nil at the end of the enclosing object or array. It does not recurse, because
// a record may be nested very deeply.
func NextValue(data []byte) (value, rest []byte) {
	token, rest := NextToken(data)
	if len(token) == 1 && (token[0] == ',' || token[0] == ':') {
		token, rest = NextToken(rest)
	}
	data = data[len(data)-len(rest)-len(token):]
	for depth := 0; len(token) > 0; token, rest = NextToken(rest) {
		switch token[0] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 {
			return data[:len(data)-len(rest)], rest
		} else if depth < 0 {
			break
		}
	}
	return nil, nil
}

// NextToken returns the next string, punctuation mark or word of JSON, or nil at the end.
func NextToken(data []byte) (token, rest []byte) {
	for len(data) > 0 && data[0] <= ' ' {
		data = data[1:]
	}
	if len(data) == 0 {
		return nil, nil
	}
	end := 1
	switch {
	case data[0] == '"':
		end = stringEnd(data)
	case !IsPunctuation(data[0]):
		for end < len(data) && data[end] > ' ' && !IsPunctuation(data[end]) {
			end++
		}
	}
	return data[:end], data[end:]
}

// stringEnd returns the length of the string with which data begins, or of data if the string does not end.
func stringEnd(data []byte) int {
	const short = 16 // most strings end before a call of IndexByte pays
	end := 1
	for end < min(len(data), short) {
		switch data[end] {
		case '"':
			return end + 1
		case '\\':
			end++
		}
		end++
	}
	for end < len(data) {
		quote := bytes.IndexByte(data[end:], '"')
		if quote < 0 {
			break
		}
		backslashes := quote - len(bytes.TrimRight(data[end:end+quote], `\`))
		if end += quote + 1; backslashes%2 == 0 {
			return end
		}
	}
	return len(data)
}

// IsPunctuation reports whether a byte is a token by itself.
func IsPunctuation(b byte) bool {
	return b == ',' || b == ':' || b == '{' || b == '}' || b == '[' || b == ']'
}
