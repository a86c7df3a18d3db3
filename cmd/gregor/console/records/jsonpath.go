package records

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/cmd/gregor/console/web"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/serde"
)

// maxSteps limits a path. Each step reads a document at most once.
const maxSteps = 16

var (
	stepSyntax       = lazyregexp.New(`^(?:\.([^\s.\[\]=!<>~()|&"']+)|\[(\d{1,9}|\*)\]|\[("(?:[^"\\]|\\.)*")\]|\['([^']*)'\])`)
	comparisonSyntax = lazyregexp.New(`^\s*(==|!=|<=|>=|=|<|>)\s*("(?:[^"\\]|\\.)*"|'[^']*'|[^\s"'=<>~\[{][^\s"']*)$`)
	errPathSyntax    = web.Invalid(`Search: write a JSON path of at most %d steps, such as $.items[*].id, and perhaps one comparison, such as == "a" or >= 10.`, maxSteps)
)

// step selects members of an object, or elements of an array.
type step struct {
	every bool
	name  []byte // nil for an index
	index int
}

// condition is a JSON path with an optional comparison. It works on the bytes of a document, so numbers stay exact,
// and each of several members with one name counts.
type condition struct {
	path     []step
	operator string // "" if the path only has to exist
	literal  []byte // JSON
	text     []byte // of a literal that is a string
}

func parseCondition(query string) (matcher, error) {
	var c condition
	rest, rooted := strings.CutPrefix(strings.TrimSpace(query), "$")
	if !rooted && !strings.HasPrefix(rest, ".") && !strings.HasPrefix(rest, "[") {
		rest = "." + rest
	}
	for m := stepSyntax.FindStringSubmatch(rest); m != nil; m = stepSyntax.FindStringSubmatch(rest) {
		s := step{every: m[1] == "*" || m[2] == "*", name: append([]byte{}, m[1]+m[4]...)}
		switch {
		case m[2] != "":
			s.name = nil
			s.index, _ = strconv.Atoi(m[2]) // not used for *
		case m[3] != "" && !json.Valid([]byte(m[3])):
			return nil, errPathSyntax
		case m[3] != "":
			s.name = unquote([]byte(m[3]))
		}
		c.path, rest = append(c.path, s), rest[len(m[0]):]
	}
	m := comparisonSyntax.FindStringSubmatch(rest)
	if len(c.path) > maxSteps || m == nil && rest != "" {
		return nil, errPathSyntax
	}
	if m != nil {
		if c.operator, c.literal = m[1], []byte(m[2]); !json.Valid(c.literal) {
			if c.literal[0] == '"' {
				return nil, errPathSyntax
			}
			c.literal, _ = json.Marshal(strings.Trim(m[2], "'")) // a word, or a text in single quotes
		}
		if c.literal[0] == '"' {
			c.text = unquote(c.literal)
		}
	}
	return func(_ context.Context, data []byte) bool {
		// A record of a JSON Schema is JSON also if its schema is unknown.
		if _, payload, err := serde.Unframe(data, nil); err == nil {
			data = payload.Bytes()
		}
		return c.holds(c.path, bytes.TrimSpace(data)) && json.Valid(data)
	}, nil
}

// holds reports whether any value at a path satisfies the comparison. For invalid JSON the result means nothing.
func (c *condition) holds(path []step, value []byte) bool {
	if len(value) == 0 {
		return false
	}
	if len(path) == 0 {
		return c.operator == "" || c.compare(value)
	}
	s, isObject := path[0], value[0] == '{'
	if !isObject && value[0] != '[' || !s.every && isObject != (s.name != nil) {
		return false
	}
	for index, rest := 0, value[1:]; ; index++ {
		var name, element []byte
		if isObject {
			name, rest = nextValue(rest)
		}
		if element, rest = nextValue(rest); len(element) == 0 {
			return false
		}
		selected := s.every || isObject && bytes.Equal(unquote(name), s.name) || !isObject && index == s.index
		if selected && c.holds(path[1:], element) {
			return true
		}
	}
}

// compare orders numbers and strings. Values of different types are only unequal.
func (c *condition) compare(value []byte) bool {
	var order int
	switch {
	case value[0] == '"' && c.literal[0] == '"':
		order = bytes.Compare(unquote(value), c.text)
	case isNumber(value) && isNumber(c.literal):
		order = compareNumbers(value, c.literal)
	case !bytes.Equal(value, c.literal):
		return c.operator == "!="
	}
	switch {
	case order < 0:
		return c.operator[0] == '<' || c.operator == "!="
	case order > 0:
		return c.operator[0] == '>' || c.operator == "!="
	}
	return c.operator != "!=" && strings.HasSuffix(c.operator, "=")
}

func isNumber(token []byte) bool { return token[0] == '-' || '0' <= token[0] && token[0] <= '9' }

// compareNumbers compares two JSON numbers of any length without rounding.
func compareNumbers(a, b []byte) int {
	var bufferA, bufferB [32]byte
	signA, exponentA, digitsA := decimal(a, bufferA[:0])
	signB, exponentB, digitsB := decimal(b, bufferB[:0])
	return cmp.Or(cmp.Compare(signA, signB), signA*cmp.Or(cmp.Compare(exponentA, exponentB), bytes.Compare(digitsA, digitsB)))
}

// decimal returns a number as sign × 0.digits × 10^exponent. The digits neither begin nor end with 0.
func decimal(number, buffer []byte) (sign int, exponent int64, digits []byte) {
	if sign = 1; number[0] == '-' {
		sign, number = -1, number[1:]
	}
	if i := bytes.IndexAny(number, "eE"); i >= 0 {
		exponent, _ = strconv.ParseInt(string(number[i+1:]), 10, 60) // a larger exponent becomes the largest
		number = number[:i]
	}
	whole, fraction, _ := bytes.Cut(number, []byte("."))
	digits = bytes.TrimLeft(append(append(buffer, whole...), fraction...), "0")
	if len(digits) == 0 {
		return 0, 0, nil
	}
	return sign, exponent + int64(len(digits)-len(fraction)), bytes.TrimRight(digits, "0")
}

// unquote returns the text of a JSON string.
func unquote(token []byte) []byte {
	if len(token) >= 2 && bytes.IndexByte(token, '\\') < 0 {
		return token[1 : len(token)-1]
	}
	var text string
	_ = json.Unmarshal(token, &text) // the document is validated after a match
	return []byte(text)
}

// nextValue returns the next value, or nil at the end of the enclosing object or array. It does not recurse, because
// a record may be nested very deeply.
func nextValue(data []byte) (value, rest []byte) {
	token, rest := nextToken(data)
	if len(token) == 1 && (token[0] == ',' || token[0] == ':') {
		token, rest = nextToken(rest)
	}
	data = data[len(data)-len(rest)-len(token):]
	for depth := 0; len(token) > 0; token, rest = nextToken(rest) {
		switch token[0] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 {
			return data[:len(data)-len(rest)], rest
		} else if depth < 0 {
			break
		}
	}
	return nil, nil
}

// nextToken returns the next string, punctuation mark or word of JSON, or nil at the end.
func nextToken(data []byte) (token, rest []byte) {
	for len(data) > 0 && data[0] <= ' ' {
		data = data[1:]
	}
	if len(data) == 0 {
		return nil, nil
	}
	end := 1
	switch {
	case data[0] == '"':
		for ; end < len(data) && data[end] != '"'; end++ {
			if data[end] == '\\' {
				end++
			}
		}
		end = min(end+1, len(data))
	case !isPunctuation(data[0]):
		for end < len(data) && data[end] > ' ' && !isPunctuation(data[end]) {
			end++
		}
	}
	return data[:end], data[end:]
}

func isPunctuation(b byte) bool {
	return b == ',' || b == ':' || b == '{' || b == '}' || b == '[' || b == ']'
}
