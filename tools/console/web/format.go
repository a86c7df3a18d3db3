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
	text := strconv.FormatInt(int64(n), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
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
	const day = 24 * time.Hour
	pair := func(large time.Duration, largeName string, small time.Duration, smallName string) string {
		text := Number(int64(d/large)) + " " + largeName
		if rest := d % large / small; rest > 0 {
			text += fmt.Sprintf(" %d %s", rest, smallName)
		}
		return text
	}
	switch {
	case d < 0:
		return Unknown
	case d == 0:
		return "0 s"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.3g s", d.Truncate(100*time.Millisecond).Seconds())
	case d < time.Hour:
		return pair(time.Minute, "min", time.Second, "s")
	case d < day:
		return pair(time.Hour, "h", time.Minute, "min")
	}
	return pair(day, "d", time.Hour, "h")
}

// Rounded returns a figure with three digits, such as "12.5" or "1.2 M".
func Rounded(v float64) string {
	units := []string{"", " k", " M", " G", " T", " P", " E"}
	for v >= 999.5 && len(units) > 1 {
		v, units = v/1000, units[1:]
	}
	if v > 0 && v < 1 {
		return strconv.FormatFloat(max(v, 0.0001), 'g', 2, 64) + units[0]
	}
	return strconv.FormatFloat(v, 'g', 3, 64) + units[0]
}
