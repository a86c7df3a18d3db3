package javaregexp

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// namedSets has the content of the character classes that Java writes as \p{name}, if regexp2 lacks them
// or defines them differently.
var namedSets = map[string]string{
	"Lower": `a-z`, "Upper": `A-Z`, "ASCII": `\x00-\x7f`, "Alpha": `a-zA-Z`, "Digit": `0-9`, "Alnum": `a-zA-Z0-9`,
	"Punct": `\x21-\x2f\x3a-\x40\x5b-\x60\x7b-\x7e`, "Graph": `\x21-\x7e`, "Print": `\x20-\x7e`, "Blank": `\x20\t`,
	"Cntrl": `\x00-\x1f\x7f`, "XDigit": `0-9a-fA-F`, "Space": `\x20\t-\r`,
	"IsLetter": `\p{L}`, "IsDigit": `\p{Nd}`, "IsAlphabetic": `\p{L}\p{Nl}\p{Other_Alphabetic}`,
	"javaLetter": `\p{L}`, "javaDigit": `\p{Nd}`, "javaLetterOrDigit": `\p{L}\p{Nd}`,
	"javaLowerCase": `\p{Ll}\p{Other_Lowercase}`, "javaUpperCase": `\p{Lu}\p{Other_Uppercase}`,
}

// letterSets is like namedSets, for \s, \h and \v.
var letterSets = map[rune]string{
	's': namedSets["Space"],
	'h': `\x20\t\xa0\u1680\u180e\u2000-\u200a\u202f\u205f\u3000`,
	'v': `\n-\r\x85\u2028\u2029`,
}

// inlineFlags matches the flags after an opening parenthesis, as in (?i) and (?i-s:X).
var inlineFlags = regexp.MustCompile(`^\?([a-zA-Z]*)(?:-([a-zA-Z]*))?([:)])`)

// translator converts a pattern from the syntax of Java to that of regexp2.
type translator struct {
	rest   string
	dotAll []bool // the flag s, for the pattern and for each open group
	err    error
}

func translate(pattern string) (string, error) {
	t := translator{rest: unquote(pattern), dotAll: []bool{false}}
	var out strings.Builder
	for t.rest != "" && t.err == nil {
		switch c := t.next(); {
		case c == '\\':
			text, _ := t.escape()
			out.WriteString(text)
		case c == '[':
			out.WriteString(t.class())
		case c == '(':
			out.WriteString(t.openGroup())
		case c == ')' && len(t.dotAll) > 1:
			t.dotAll = t.dotAll[:len(t.dotAll)-1]
			out.WriteRune(c)
		case c == '.' && !t.dotAll[len(t.dotAll)-1]:
			out.WriteString(`[^\n\r\x85\u2028\u2029]`)
		default:
			out.WriteRune(c)
		}
	}
	return out.String(), t.err
}

// quotation matches \Q…\E, or any other escape.
var quotation = regexp.MustCompile(`(?s)\\Q(.*?)(?:\\E|$)|\\.`)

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
	dotAll := t.dotAll[len(t.dotAll)-1]
	m := inlineFlags.FindStringSubmatch(t.rest)
	if m == nil {
		t.dotAll = append(t.dotAll, dotAll)
		return "("
	}
	t.rest = t.rest[len(m[0]):]
	if strings.Trim(m[1]+m[2], "imsux") != "" {
		t.err = fmt.Errorf("(%s is not supported: use only the flags i, m, s, u and x", m[0])
	}
	if m[3] == ")" { // the flags apply to the rest of the present group
		t.dotAll = t.dotAll[:len(t.dotAll)-1]
	}
	t.dotAll = append(t.dotAll, (dotAll || strings.Contains(m[1], "s")) && !strings.Contains(m[2], "s"))
	if text := "(" + strings.ReplaceAll(m[0], "u", ""); text != "(?)" { // regexp2 always applies Java's flag u
		return text
	}
	return ""
}

// escape translates the text after a backslash. If isClass is true, the result is a complete character class.
func (t *translator) escape() (text string, isClass bool) {
	c := t.next()
	set := letterSets[unicode.ToLower(c)]
	switch {
	case c == 'p' || c == 'P':
		set = t.property()
	case c == 'R':
		return `(?:\r\n|[` + letterSets['v'] + `])`, false
	case c == 'c':
		return fmt.Sprintf(`\x{%x}`, t.next()^64), false
	case strings.ContainsRune("dDwW", c):
		return `[\` + string(c) + `]`, true
	case strings.ContainsRune("CEFIJKLMNOTUXYgijlmoqy", c): // regexp2 would match the letter itself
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

// property returns the content of the character class that the text after \p names.
func (t *translator) property() string {
	var name string
	if t.skip("{") {
		name, t.rest, _ = strings.Cut(t.rest, "}")
	} else {
		name = string(t.next())
	}
	if set, ok := namedSets[name]; ok {
		return set
	}
	short := strings.TrimPrefix(name[strings.Index(name, "=")+1:], "Is")
	if unicode.Categories[short] == nil && unicode.Scripts[short] == nil || strings.HasPrefix(name, "bl") {
		t.err = fmt.Errorf(`\p{%s} is not supported: list the characters in brackets`, name)
	}
	return `\p{` + short + `}`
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
var characterCode = regexp.MustCompile(`^\\(?:x\{[0-9a-fA-F]+\}|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4})`)
