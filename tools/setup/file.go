package setup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
)

// file is a properties file with its comments.
type file []line

// line is a property, or a comment if its key is empty.
type line struct{ key, value string }

func set(key string, value any) line { return line{key, fmt.Sprint(value)} }
func comment(text string) line       { return line{value: "# " + text} }
func section(text string) line       { return line{value: "\n# " + text} }

// text escapes the value as Java reads it. A value of several lines continues after a backslash.
func (l line) text() string {
	if l.key == "" {
		return l.value
	}
	var out strings.Builder
	out.WriteString(l.key + "=")
	for _, unit := range utf16.Encode([]rune(strings.TrimSpace(l.value))) {
		switch {
		case unit == '\\':
			out.WriteString(`\\`)
		case unit == '\n':
			out.WriteString("\\n\\\n  ")
		case unit < ' ' || unit > '~':
			fmt.Fprintf(&out, `\u%04x`, unit)
		default:
			out.WriteByte(byte(unit))
		}
	}
	return out.String()
}

func (f file) text() string {
	var out strings.Builder
	for _, l := range f {
		out.WriteString(l.text() + "\n")
	}
	return out.String()
}

func (f file) values() map[string]string {
	values := map[string]string{}
	for _, l := range f {
		if l.key != "" {
			values[l.key] = l.value
		}
	}
	return values
}

// with changes a property in place, or appends it.
func (f file) with(key, value string) file {
	if i := slices.IndexFunc(f, func(l line) bool { return l.key == key }); i >= 0 {
		f[i].value = value
		return f
	}
	return append(f, set(key, value))
}

func (f file) without(key string) file {
	return slices.DeleteFunc(f, func(l line) bool { return l.key == key })
}

// changedKeys returns the sorted keys that only one map has, or whose values differ.
func changedKeys(a, b map[string]string) []string {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		valueA, inA := a[key]
		valueB, inB := b[key]
		return inA == inB && strings.TrimSpace(valueA) == strings.TrimSpace(valueB)
	})
}
