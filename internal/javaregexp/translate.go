package javaregexp

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// inlineFlags matches the flags after an opening parenthesis, as in (?i) and (?i-s:X).
var inlineFlags = lazyregexp.New(`^\?([a-zA-Z]*)(?:-([a-zA-Z]*))?([:)])`)

// translator converts a pattern from the syntax of Java to that of regexp2.
type translator struct {
	rest  string
	flags flags   // of the present group
	outer []flags // of the groups around the present group
	err   error
}

func translate(pattern string) (string, error) {
	t := translator{rest: unquote(pattern)}
	var out strings.Builder
	for t.rest != "" && t.err == nil {
		out.WriteString(t.element())
	}
	return out.String(), t.err
}

// element translates the next character, escape or class.
func (t *translator) element() string {
	switch c := t.next(); c {
	case '\\':
		return t.escapeOutsideClass()
	case '[':
		return t.class()
	case '(':
		return t.openGroup()
	case ')':
		return t.closeGroup()
	case '.':
		return t.flags.dot()
	case '^':
		return t.flags.caret()
	case '$':
		return t.flags.dollar()
	default:
		return string(c)
	}
}

// quotation matches \Q…\E, or any other escape.
var quotation = lazyregexp.New(`(?s)\\Q(.*?)(?:\\E|$)|\\.`)

// unquote replaces the characters between \Q and \E by escapes.
func unquote(pattern string) string {
	return quotation.ReplaceAllStringFunc(pattern, func(found string) string {
		quoted, ok := strings.CutPrefix(found, `\Q`)
		if !ok {
			return found
		}
		var out strings.Builder
		for _, c := range strings.TrimSuffix(quoted, `\E`) {
			fmt.Fprintf(&out, `\x{%x}`, c)
		}
		return out.String()
	})
}

func (t *translator) next() rune {
	c, size := utf8.DecodeRuneInString(t.rest)
	if size == 0 {
		t.err = errors.New("a character class or an escape is not complete")
	}
	t.rest = t.rest[size:]
	return c
}

// skip removes prefix from the rest of the pattern, and reports whether it was there.
func (t *translator) skip(prefix string) (found bool) {
	t.rest, found = strings.CutPrefix(t.rest, prefix)
	return found
}

// openGroup translates an opening parenthesis and the flags after it.
func (t *translator) openGroup() string {
	m := inlineFlags.FindStringSubmatch(t.rest)
	if m == nil {
		t.outer = append(t.outer, t.flags)
		return "("
	}
	t.rest = t.rest[len(m[0]):]
	on, off, end := m[1], m[2], m[3]
	if without(on+off, "dimsuxU") != "" {
		t.err = fmt.Errorf("(%s is not supported: use only the flags d, i, m, s, u, x and U", m[0])
	}
	if end == ":" { // otherwise the flags apply to the rest of the present group
		t.outer = append(t.outer, t.flags)
	}
	t.flags = flags(without(string(t.flags)+on, off))
	const translated = "dmsuU" // regexp2 gets only i and x; it always applies Java's flag u
	if on, off = without(on, translated), without(off, translated); off != "" {
		off = "-" + off
	}
	if text := "(?" + on + off + end; text != "(?)" {
		return text
	}
	return ""
}

// closeGroup translates a closing parenthesis, and restores the flags of the outer group.
func (t *translator) closeGroup() string {
	if last := len(t.outer) - 1; last >= 0 {
		t.flags, t.outer = t.outer[last], t.outer[:last]
	}
	return ")"
}

// escapeOutsideClass translates the text after a backslash that is not in brackets.
func (t *translator) escapeOutsideClass() string {
	switch {
	case t.skip("b{g}"):
		t.err = errors.New(`\b{g} is not supported: match whole graphemes with \X`)
		return ""
	case t.skip("R"):
		return `(?:\r\n|[` + letterSets['v'] + `])`
	case t.skip("X"):
		return grapheme
	case t.skip("Z"):
		return t.flags.endOfLastLine()
	case t.flags.has("U") && t.skip("b"):
		return wordBoundary
	case t.flags.has("U") && t.skip("B"):
		return "(?!" + wordBoundary + ")"
	}
	text, _ := t.escape()
	return text
}

// escape translates the text after a backslash. If isClass is true, the result is a complete character class.
func (t *translator) escape() (text string, isClass bool) {
	c := t.next()
	set := letterSet(unicode.ToLower(c), t.flags.has("U"))
	switch {
	case c == 'p' || c == 'P':
		set = t.property()
	case c == 'c':
		return fmt.Sprintf(`\x{%x}`, t.next()^64), false
	case c == 'N':
		t.err = errors.New(`\N{name} is not supported: write the character itself, or its number as \x{…}`)
	case strings.ContainsRune("CEFIJKLMORTUXYZgijlmoqy", c): // regexp2 would match the letter itself
		t.err = fmt.Errorf(`\%c is not supported`, c)
	}
	switch {
	case set == "":
		return `\` + string(c), false
	case unicode.IsUpper(c):
		return "[^" + set + "]", true
	}
	return "[" + set + "]", true
}

// property returns the set that the text after \p names.
func (t *translator) property() string {
	name, closed := "", true
	if t.skip("{") {
		name, t.rest, closed = strings.Cut(t.rest, "}")
	} else {
		name = string(t.next())
	}
	set := propertySet(name, t.flags.has("U"))
	switch {
	case !closed:
		t.err = errors.New(`\p{ has no closing brace`)
	case set == "":
		t.err = fmt.Errorf(`\p{%s} is not supported: list the characters in brackets, as in [\u0370-\u03ff]`, name)
	case t.flags.has("i") && (set == lowercase || set == uppercase):
		return lowercase + uppercase + `\p{Lt}`
	}
	return set
}

// class translates the text after an opening bracket. regexp2 has no nested classes and no intersections,
// so they become alternatives and lookaheads.
func (t *translator) class() string {
	negated := t.skip("^")
	members := t.union()
	for t.err == nil && t.skip("&&") {
		members = "(?:(?=" + members + ")" + t.union() + ")"
	}
	t.next() // the closing bracket
	switch {
	case !negated:
		return members
	case strings.HasPrefix(members, "[") && !strings.HasPrefix(members, "[^"):
		return "[^" + members[1:]
	}
	return "(?:(?!" + members + `)[\s\S])`
}

// union translates the members of a class up to the next && or the closing bracket.
func (t *translator) union() string {
	var classes []string
	var characters string
	for first := true; t.err == nil && (first || !strings.HasPrefix(t.rest, "]") && !strings.HasPrefix(t.rest, "&&")); first = false {
		text, isClass := t.member()
		if isClass {
			classes = append(classes, text)
			continue
		}
		if !strings.HasPrefix(t.rest, "-]") && !strings.HasPrefix(t.rest, "-[") && t.skip("-") {
			last, isClass := t.member()
			if text += "-" + last; isClass {
				t.err = errors.New("a range of characters ends with a class")
			}
		}
		characters += text
	}
	if characters != "" {
		classes = append(classes, "["+characters+"]")
	}
	if len(classes) == 1 {
		return classes[0]
	}
	return "(?>" + strings.Join(classes, "|") + ")"
}

// member translates one character or one nested class in a class.
func (t *translator) member() (text string, isClass bool) {
	if code := characterCode.FindString(t.rest); code != "" {
		t.rest = t.rest[len(code):]
		return code, false
	}
	switch c := t.next(); c {
	case '[':
		return t.class(), true
	case '\\':
		return t.escape()
	case ']', '^', '-':
		return `\` + string(c), false
	default:
		return string(c), false
	}
}

// characterCode matches an escape with the number of a character.
var characterCode = lazyregexp.New(`^\\(?:x\{[0-9a-fA-F]+\}|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4})`)
