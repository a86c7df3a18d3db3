package jsontree

import (
	"fmt"
	"slices"
	"strings"
)

// Style says how values are printed. All styles print one line without spaces.
type Style struct {
	SortKeys bool
	Number   func(literal string) string // nil prints numbers as they were written
}

// Append appends v to dst.
func (s Style) Append(dst []byte, v *Value) []byte {
	switch {
	case v.Kind == String:
		return AppendString(dst, v.Text)
	case v.Kind == Number && s.Number != nil:
		return append(dst, s.Number(v.Text)...)
	case v.Kind != Array && v.Kind != Object:
		return append(dst, v.Text...)
	}
	brackets, items := "[]", v.Items
	if v.Kind == Object {
		if brackets = "{}"; s.SortKeys {
			items = SortedByKey(items)
		}
	}
	dst = append(dst, brackets[0])
	for i, item := range items {
		if i > 0 {
			dst = append(dst, ',')
		}
		if v.Kind == Object {
			dst = append(AppendString(dst, item.Key), ':')
		}
		dst = s.Append(dst, item)
	}
	return append(dst, brackets[1])
}

// String returns the beginning of v, for a message.
func (v *Value) String() string {
	if v == nil {
		return "nothing"
	}
	whole := Style{}.Append(nil, v)
	if short := fmt.Sprintf("%.80s", whole); len(short) < len(whole) {
		return short + "…"
	}
	return string(whole)
}

// SortedByKey returns a sorted copy of the members of an object.
func SortedByKey(members []*Value) []*Value {
	return slices.SortedFunc(slices.Values(members), func(a, b *Value) int { return strings.Compare(a.Key, b.Key) })
}

// AppendString appends UTF-8 text as a JSON string, with the escapes that Jackson uses.
func AppendString[T string | []byte](dst []byte, text T) []byte {
	dst = append(dst, '"')
	for i := range len(text) {
		c := text[i]
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if short := strings.IndexByte("\"\\\b\f\n\r\t", c); short >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[short])
		} else {
			dst = fmt.Appendf(dst, `\u%04X`, c)
		}
	}
	return append(dst, '"')
}
