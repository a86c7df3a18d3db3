package sasl

import (
	"errors"
	"fmt"
	"strings"
)

// LoginModule is the value of sasl.jaas.config: a class and its options.
type LoginModule struct {
	Class   string
	Options map[string]string // contain passwords
}

// ParseJAAS parses a value of sasl.jaas.config, which has one login module:
//
//	<class> required <option>=<value> ... ;
//
// Error texts do not contain the values of options, because a value may be a password.
func ParseJAAS(text string) (LoginModule, error) {
	t := tokenizer{rest: text}
	m, err := t.module()
	if err != nil {
		return LoginModule{}, err
	}
	if t.next() != endOfText {
		return LoginModule{}, errors.New("JAAS config property contains more than one login module, should be 1 module")
	}
	return m, nil
}

func (t *tokenizer) module() (LoginModule, error) {
	m := LoginModule{Options: map[string]string{}}
	if t.next() == endOfText {
		return m, errors.New("Login module not specified in JAAS config")
	}
	m.Class = t.text
	if t.next() == endOfText {
		return m, errors.New("Login module control flag not specified in JAAS config")
	}
	switch strings.ToUpper(t.text) {
	case "REQUIRED", "REQUISITE", "SUFFICIENT", "OPTIONAL":
	case "":
		return m, errors.New("Login module control flag is not available in the JAAS config")
	default:
		return m, errors.New("Invalid login module control flag in JAAS config: write required after the class")
	}
	for {
		switch t.next() {
		case endOfText:
			return m, errors.New("JAAS config entry not terminated by semi-colon")
		case ';':
			return m, nil
		}
		key := t.text
		if t.next() != '=' || t.next() != word {
			if len(m.Options) > 0 && key != "}" { // the word may be the rest of a password
				return m, fmt.Errorf(`Value not specified for key number %d in JAAS config; write a quote inside a value as \"`, len(m.Options)+1)
			}
			return m, fmt.Errorf("Value not specified for key '%.40s' in JAAS config", key)
		}
		m.Options[key] = t.text
	}
}

// Kinds of tokens. Every other value is a character that is itself a token.
const (
	endOfText rune = -1
	word      rune = -2 // with or without quotes
)

// tokenizer splits JAAS text as Kafka does, with Java's StreamTokenizer: words end at spaces,
// quotes, '=', ';' and '/'. A '/' starts a comment, unless it is quoted.
type tokenizer struct {
	rest string
	text string // the text of the last token; "" if the token is not a word
	// braces is "{}" in a JAAS file, where each brace is a word by itself.
	braces string
}

func (t *tokenizer) next() rune {
	t.text = ""
	t.skipBlanks()
	if t.rest == "" {
		return endOfText
	}
	switch c := t.rest[0]; c {
	case ';', '=':
		t.rest = t.rest[1:]
		return rune(c)
	case '"', '\'':
		t.rest = t.rest[1:]
		t.text = t.quoted(c)
		return word
	}
	n := strings.IndexFunc(t.rest, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`;="'/`+t.braces, r) })
	if n < 0 {
		n = len(t.rest)
	}
	n = max(n, 1) // n is 0 for a brace
	t.text, t.rest = t.rest[:n], t.rest[n:]
	return word
}

// skipBlanks removes spaces and comments.
func (t *tokenizer) skipBlanks() {
	for {
		t.rest = strings.TrimLeftFunc(t.rest, func(r rune) bool { return r <= ' ' })
		if !strings.HasPrefix(t.rest, "/") {
			return
		}
		end, length := strings.IndexAny(t.rest, "\r\n"), 0
		if strings.HasPrefix(t.rest, "/*") {
			end, length = strings.Index(t.rest[2:], "*/")+2, 2
			if end < 2 {
				end = -1
			}
		}
		if end < 0 {
			end, length = len(t.rest), 0
		}
		t.rest = t.rest[end+length:]
	}
}

// jaasEscapes has the escapes in quoted words that stand for another character, such as \n. All other
// escapes stand for the character after the backslash.
var jaasEscapes = map[byte]byte{'a': 7, 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

// quoted returns the word up to the closing quote, or the end of the line.
func (t *tokenizer) quoted(quote byte) string {
	var b strings.Builder
	i := 0
	for i < len(t.rest) && t.rest[i] != quote && t.rest[i] != '\n' && t.rest[i] != '\r' {
		c := t.rest[i]
		i++
		if c != '\\' || i == len(t.rest) {
			b.WriteByte(c)
			continue
		}
		if r, n := octal(t.rest[i:]); n > 0 {
			b.WriteRune(r)
			i += n
			continue
		}
		c = t.rest[i]
		i++
		if special, ok := jaasEscapes[c]; ok {
			c = special
		}
		b.WriteByte(c)
	}
	t.rest = t.rest[min(len(t.rest), i+1):]
	return b.String()
}

// octal returns the character of an escape such as \101, and the number of its digits.
func octal(s string) (r rune, n int) {
	for n < len(s) && n < 3 && s[n] >= '0' && s[n] <= '7' && (n < 2 || s[0] <= '3') {
		r = r<<3 + rune(s[n]-'0')
		n++
	}
	return r, n
}
