package records

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// maxTerms limits the parts of a query, each of which reads a record once.
const maxTerms = 8

// splitTerms returns the parts of a query between the words AND. In a JSON path, quotes protect that word.
func splitTerms(query string, hasQuotes bool) (terms []string) {
	const and = " AND "
	var quote byte
	start := 0
	for i := 0; i < len(query); i++ {
		switch c := query[i]; {
		case quote == '"' && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case hasQuotes && (c == '"' || c == '\''):
			quote = c
		case i > start && i+len(and) < len(query) && strings.HasPrefix(query[i:], and):
			terms, start = append(terms, query[start:i]), i+len(and)
		}
	}
	return append(terms, query[start:])
}

// alsoDecoded returns a matcher that tries the stored bytes, and then the same without the escapes of JSON.
func (f *filter) alsoDecoded(match matcher) matcher {
	return func(ctx context.Context, data []byte) bool {
		if found := match(ctx, data); found || bytes.IndexByte(data, '\\') < 0 {
			return found
		}
		decoded := appendUnescaped(slices.Grow(f.decoded[:0], len(data)), data)
		if len(data) <= pieceBytes {
			f.decoded = decoded
		}
		return len(decoded) < len(data) && match(ctx, decoded)
	}
}

// appendUnescaped keeps each backslash that begins no escape of JSON.
func appendUnescaped(out, data []byte) []byte {
	const escapes, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
	for {
		i := bytes.IndexByte(data, '\\')
		if i < 0 || i == len(data)-1 {
			return append(out, data...)
		}
		out, data = append(out, data[:i]...), data[i:]
		r, size := codeUnit(data), unitBytes
		if k := strings.IndexByte(escapes, data[1]); k >= 0 {
			r, size = rune(meanings[k]), 2
		} else if r < 0 {
			r, size = '\\', 1
		} else if pair := utf16.DecodeRune(r, codeUnit(data[unitBytes:])); pair != utf8.RuneError {
			r, size = pair, 2*unitBytes
		}
		out, data = utf8.AppendRune(out, r), data[size:]
	}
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
