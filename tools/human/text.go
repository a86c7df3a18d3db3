// Package human formats and parses the texts that people read and write: names from a cluster, counts, sizes, durations,
// and the errors about what they have written. It prints nothing.
package human

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text escapes the control characters and invalid bytes in a text from the cluster, such as the name of a group.
// A terminal would execute them, and a tab or a line break would forge a column or a row.
func Text(s string) string {
	if utf8.ValidString(s) && !strings.ContainsFunc(s, isControl) {
		return s
	}
	var out strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if isControl(r) || r == utf8.RuneError && size == 1 {
			quoted := fmt.Sprintf("%q", s[:size])
			out.WriteString(quoted[1 : len(quoted)-1])
		} else {
			out.WriteString(s[:size])
		}
		s = s[size:]
	}
	return out.String()
}

// Dash returns the number as text. Negative numbers mean "not known" and become "-".
func Dash(n int64) string {
	if n < 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

// OrDash returns the text, or "-" if it is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Join returns the values as text with a separator between them.
func Join[T any](values []T, separator string) string {
	var out []string
	for _, v := range values {
		out = append(out, fmt.Sprint(v))
	}
	return strings.Join(out, separator)
}

// Count returns a number with its noun: "1 entry", "2 entries".
func Count(n int, one, more string) string {
	if n == 1 {
		more = one
	}
	return fmt.Sprint(n, " ", more)
}

// Result returns a participle such as "deleted", or "would be deleted" in a dry run.
func Result(dryRun bool, done string) string {
	if dryRun {
		return "would be " + done
	}
	return done
}

// isControl also covers the characters that reverse the direction of the text after them.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// Some joins values with commas, and shortens a long list.
func Some[T any](values []T) string {
	const shown = 10
	if len(values) > shown {
		return fmt.Sprintf("%s and %d more", Join(values[:shown], ", "), len(values)-shown)
	}
	return Join(values, ", ")
}
