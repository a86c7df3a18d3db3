package filter

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
)

// maxTerms limits the parts of a query, each of which reads a record once.
const maxTerms = 8

// rootedPath leaves out a price such as $.50.
var rootedPath = lazyregexp.New(`^\$(\[|\.\D)`)

func isRootedPath(term string) bool { return rootedPath.MatchString(trimBlanks(term)) }

// trimBlanks also removes the invisible characters that a copy from a web page or a spreadsheet can have.
func trimBlanks(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) })
}

// split returns the parts of a text between the separators. In a JSON path, quotes protect a separator.
func split(text, separator string, hasQuotes bool) (parts []string) {
	var quote byte
	start := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote == '"' && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case hasQuotes && (c == '"' || c == '\''):
			quote = c
		case i > start && i+len(separator) < len(text) && strings.HasPrefix(text[i:], separator):
			parts, start = append(parts, text[start:i]), i+len(separator)
		}
	}
	return append(parts, text[start:])
}

// alsoDecoded returns a matcher that tries the stored bytes, and then what decode makes of the escapes of JSON.
func (f *Filter) alsoDecoded(match Matcher, decode func(out, data []byte) []byte) Matcher {
	return func(ctx context.Context, data []byte) bool {
		if found := match(ctx, data); found || bytes.IndexByte(data, '\\') < 0 {
			return found
		}
		decoded := decode(slices.Grow(f.decoded[:0], len(data)), data)
		if len(data) <= pieceBytes {
			f.decoded = decoded
		}
		return len(decoded) < len(data) && match(ctx, decoded)
	}
}

// inAnySpelling returns a matcher for a term that also finds it behind escapes.
func (f *Filter) inAnySpelling(term string, match Matcher) Matcher {
	unescaped := f.alsoDecoded(match, rawjson.AppendUnescaped)
	if !strings.Contains(term, `\`) {
		return unescaped
	}
	// The term may be copied from the console, which shows K\u00f6ln\n as Köln\n.
	readable := f.alsoDecoded(match, rawjson.AppendReadable)
	return func(ctx context.Context, data []byte) bool { return unescaped(ctx, data) || readable(ctx, data) }
}
