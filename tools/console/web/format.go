package web

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/gregorbroker/gregor/tools/human"
)

// Unknown is shown instead of a value that is not known.
const Unknown = "–"

// NoLimit is shown for a limit that is off. Fields accept it.
const NoLimit = "no limit"

// Text returns a name from the cluster with escapes for the characters that a browser would hide or obey: control
// characters, invalid bytes, changes of direction and characters without a width. templ escapes the markup.
func Text(s string) string {
	s = human.Text(s)
	if !strings.ContainsFunc(s, isInvisible) {
		return s
	}
	var out strings.Builder
	for _, r := range s {
		if isInvisible(r) {
			fmt.Fprintf(&out, `\u%04x`, r)
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}

// isInvisible leaves out the joiners U+200C and U+200D, which emoji and some scripts need.
func isInvisible(r rune) bool {
	const softHyphen, zeroWidthSpace, wordJoiner, byteOrderMark = '\u00ad', '\u200b', '\u2060', '\ufeff'
	return r == softHyphen || r == zeroWidthSpace || r == wordJoiner || r == byteOrderMark || unicode.Is(unicode.Bidi_Control, r)
}

// Name is like Text, but puts a name in quotes if it has blanks that a browser would hide. Such a name differs from the one without them.
func Name(name string) string {
	if strings.Join(strings.Fields(name), " ") != name {
		return `"` + strings.ReplaceAll(Text(name), " ", "\u00a0") + `"`
	}
	return Text(name)
}

// Number returns an exact count with commas, or Unknown if it is negative. Offsets and ids have no commas: see [ID].
func Number[T ~int | ~int32 | ~int64](n T) string {
	if n < 0 {
		return Unknown
	}
	return human.Grouped(int64(n))
}

// ID returns an offset or id as a command accepts it, or Unknown if it is negative.
func ID[T ~int | ~int16 | ~int32 | ~int64](n T) string {
	if n < 0 {
		return Unknown
	}
	return strconv.FormatInt(int64(n), 10)
}

// Count returns a number with its noun: "1 topic", "1,200 topics".
func Count[T ~int | ~int32 | ~int64](n T, one, more string) string {
	if n == 1 {
		more = one
	}
	return Number(n) + " " + more
}

// Bytes returns a size with three digits and its unit, or Unknown if it is negative.
func Bytes(n int64) string {
	if n < 0 {
		return Unknown
	}
	return human.Bytes(n)
}

// Duration returns a time in at most two units, such as "3 h 20 min", or Unknown if it is negative.
func Duration(d time.Duration) string {
	if d < 0 {
		return Unknown
	}
	return human.Duration(d)
}

// Rounded returns a figure with three digits, such as "12.5" or "1.2 M".
func Rounded(v float64) string { return human.Rounded(v) }
