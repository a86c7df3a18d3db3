package properties

import (
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// escapeInVariable matches a backslash with the character after it, or with the line break and the indentation after it.
var escapeInVariable = lazyregexp.New(`\\(?:\r\n[ \t\f]*|[\r\n][ \t\f]*|.|$)`)

// Unescape returns the value that Java reads from a properties file into which a text was copied. Unlike in a file, a
// line break without a backslash stays a part of the value, and the text is UTF-8. hasLost reports that a backslash
// before an ordinary character was dropped, which is rarely intended. The error contains none of the text.
func Unescape(text string) (value string, hasLost bool, err error) {
	if !strings.Contains(text, `\`) {
		return text, false, nil
	}
	joined := escapeInVariable.ReplaceAllStringFunc(text, func(found string) string {
		if len(found) == 1 || found[1] == '\r' || found[1] == '\n' {
			return ""
		}
		hasLost = hasLost || !strings.ContainsAny(found[1:2], "\\tnfru \t\"'=:#!")
		return found
	})
	if value, err = unescape([]byte(joined), utf8.DecodeRune); err != nil {
		return "", false, errors.New(`\u needs four hexadecimal digits: write \\ for a backslash`)
	}
	return value, hasLost, nil
}
