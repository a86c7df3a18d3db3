// Package javaregexp runs regular expressions that an operator has written for java.util.regex, such as
// the rules that map certificates to principals. Unlike package regexp, it supports lookaround, back
// references and possessive quantifiers. These need backtracking, so each operation of a Regexp has a time
// limit. A Program only searches, and counts its steps instead.
//
// Differences from Java:
//   - (?i) also ignores the case of letters outside ASCII, like Java's (?iu).
//   - Compile refuses the flag c, \N{name}, \b{g}, \p{javaMirrored}, the four-letter codes of scripts, and
//     the Unicode blocks that properties.go does not list.
package javaregexp

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/dlclark/regexp2/v2"
)

// timeLimit bounds one operation. The text comes from a client, who could otherwise occupy a core with a
// text that causes much backtracking. Usual matches take microseconds.
const timeLimit = time.Second

// ErrTooExpensive is returned if an operation needs too much time or memory. The caller must not
// treat it as a mismatch.
var ErrTooExpensive = errors.New("the regular expression needs too much time or memory for this text")

// Regexp is a compiled regular expression. Several goroutines may use it at once.
type Regexp struct {
	part  *regexp2.Regexp // matches anywhere in a text
	whole *regexp2.Regexp // matches only a whole text
}

// Compile parses a pattern, like Java's Pattern.compile.
func Compile(pattern string) (*Regexp, error) {
	translated, err := translate(pattern)
	r := &Regexp{}
	if err == nil {
		r.part, err = compile(translated)
	}
	if err == nil {
		r.whole, err = compile(`\A(?:` + translated + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("regular expression %s: %w", pattern, err)
	}
	return r, nil
}

func compile(pattern string) (*regexp2.Regexp, error) {
	// With the option RE2, any punctuation may be escaped, as in Java. Java also numbers named groups by their position.
	re, err := regexp2.Compile(pattern, regexp2.RE2, regexp2.OptionMaintainCaptureOrder())
	if err == nil {
		re.MatchTimeout = timeLimit
	}
	return re, err
}

// Groups returns the number of capturing groups.
func (r *Regexp) Groups() int { return len(r.part.GetGroupNumbers()) - 1 }

// Matches reports whether the whole of s matches, like Java's Matcher.matches.
func (r *Regexp) Matches(s string) (bool, error) { return match(r.whole, s) }

func match(re *regexp2.Regexp, s string) (bool, error) {
	ok, err := re.MatchString(s)
	if err != nil {
		return false, ErrTooExpensive // the library's error contains s
	}
	return ok, nil
}

// ReplaceAll replaces every match in s, like Java's Matcher.replaceAll. In the replacement, $1 and
// ${name} refer to groups, and a backslash escapes the next character. As in Java, an invalid
// replacement is an error only if there is a match.
func (r *Regexp) ReplaceAll(s, replacement string) (string, error) {
	return r.replace(s, replacement, true)
}

// ReplaceFirst is like ReplaceAll, but replaces only the first match.
func (r *Regexp) ReplaceFirst(s, replacement string) (string, error) {
	return r.replace(s, replacement, false)
}

func (r *Regexp) replace(s, replacement string, all bool) (string, error) {
	var out strings.Builder
	copied, deadline := 0, time.Now().Add(timeLimit)
	m, err := r.part.FindStringMatch(s)
	for ; m != nil; m, err = r.part.FindNextMatch(m) {
		start, length := m.ByteRange()
		out.WriteString(s[copied:start])
		copied = start + length
		if err := expand(&out, replacement, m); err != nil {
			return "", fmt.Errorf("replacement %s: %w", replacement, err)
		}
		if !all {
			break
		}
		if time.Now().After(deadline) { // the library limits only the search for one match
			return "", ErrTooExpensive
		}
	}
	if err != nil {
		return "", ErrTooExpensive
	}
	return out.String() + s[copied:], nil
}

// expand writes the replacement for one match.
func expand(out *strings.Builder, replacement string, m *regexp2.Match) error {
	for rest := replacement; rest != ""; {
		c := rest[0]
		rest = rest[1:]
		switch {
		case c == '$':
			var group *regexp2.Group
			if group, rest = cutReference(rest, m); group == nil {
				return errors.New(`a $ refers to no group: write \$ for the character`)
			}
			out.WriteString(group.String())
		case c != '\\':
			out.WriteByte(c)
		case rest == "":
			return errors.New(`a backslash escapes nothing: write \\ for the character`)
		default:
			out.WriteByte(rest[0])
			rest = rest[1:]
		}
	}
	return nil
}

// cutReference returns the group that the start of text refers to, or nil, and the text after the
// reference. As in Java, 12 means group 1 and then the character 2 if there is no group 12.
func cutReference(text string, m *regexp2.Match) (group *regexp2.Group, rest string) {
	if name, rest, ok := strings.Cut(text, "}"); ok && text[0] == '{' {
		return m.GroupByName(name[1:]), rest
	}
	for n := 0; text != "" && text[0] >= '0' && text[0] <= '9'; text = text[1:] {
		if n = n*10 + int(text[0]-'0'); n >= m.GroupCount() {
			break
		}
		group = m.GroupByNumber(n)
	}
	return group, text
}
