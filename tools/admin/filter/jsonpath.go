package filter

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tools/admin/rawjson"
)

// maxSteps limits a path. Each step reads a document at most once.
const maxSteps = 16

var (
	stepSyntax       = lazyregexp.New(`^(?:\.([^\s.\[\]=!<>~()|&"']+)|\[(\d{1,9}|\*)\]|\[("(?:[^"\\]|\\.)*")\]|\['([^']*)'\])`)
	comparisonSyntax = lazyregexp.New(`^\s*(==|!=|<=|>=|=|<|>)\s*("(?:[^"\\]|\\.)*"|'[^']*'|[^\s"'=<>~\[{][^\s"']*)$`)
	errPathSyntax    = fmt.Errorf(`write a JSON path of at most %d steps, such as $.items[*].id, and perhaps one comparison, such as == "a" or >= 10`, maxSteps)
)

// step selects members of an object, or elements of an array.
type step struct {
	every bool
	name  []byte // nil for an index
	index int
}

// appliesTo reports whether a JSON value is the kind of container in which the step selects.
func (s *step) appliesTo(value []byte) bool {
	isObject, isArray := value[0] == '{', value[0] == '['
	switch {
	case s.every:
		return isObject || isArray
	case s.name != nil:
		return isObject
	}
	return isArray
}

// selects reports whether the step means the member with a quoted name, or the element with an index.
func (s *step) selects(name []byte, index int) bool {
	switch {
	case s.every:
		return true
	case s.name != nil:
		return bytes.Equal(rawjson.Unquote(name), s.name)
	}
	return index == s.index
}

// Path selects values in a JSON document. It works on the bytes, so numbers stay exact, and each of several members
// with one name counts.
type Path struct {
	Text  string // as it was written
	steps []step
}

// ParsePaths parses paths with commas between them.
func ParsePaths(list string) (paths []Path, _ error) {
	if list = strings.Trim(list, ", "); list == "" {
		return nil, nil
	}
	for _, text := range split(list, ",", true) {
		p, rest, ok := parsePath(text)
		if !ok || rest != "" {
			return nil, fmt.Errorf("%q is not a JSON path: write paths such as total, $.items[*].id", strings.TrimSpace(text))
		}
		paths = append(paths, p)
	}
	return paths, nil
}

// parsePath parses the path with which a text begins.
func parsePath(text string) (p Path, rest string, ok bool) {
	text = strings.TrimSpace(text)
	rest, rooted := strings.CutPrefix(text, "$")
	beginsWithStep := strings.HasPrefix(rest, ".") || strings.HasPrefix(rest, "[")
	if !rooted && !beginsWithStep {
		rest = "." + rest
	}
	for m := stepSyntax.FindStringSubmatch(rest); m != nil; m = stepSyntax.FindStringSubmatch(rest) {
		s := step{every: m[1] == "*" || m[2] == "*", name: append([]byte{}, m[1]+m[4]...)}
		switch {
		case m[2] != "":
			s.name = nil
			s.index, _ = strconv.Atoi(m[2]) // not used for *
		case m[3] != "" && !json.Valid([]byte(m[3])):
			return p, rest, false
		case m[3] != "":
			s.name = rawjson.Unquote([]byte(m[3]))
		}
		p.steps, rest = append(p.steps, s), rest[len(m[0]):]
	}
	p.Text = strings.TrimSuffix(text, rest)
	return p, rest, len(p.steps) <= maxSteps
}

// Document returns a key or value without its schema id. A record of a JSON Schema is JSON also if its schema is unknown.
func Document(data []byte) []byte {
	if _, payload, err := schemas.Unframe(data, nil); err == nil {
		return payload.Bytes()
	}
	return data
}

// Any calls f with the JSON of the selected values, until it returns true. For invalid JSON the values mean nothing.
func (p Path) Any(document []byte, f func(value []byte) bool) bool {
	return anyValue(p.steps, bytes.TrimSpace(document), f)
}

// condition is the comparison after a JSON path.
type condition struct {
	operator string // "" if the path only has to exist
	literal  []byte // JSON
	text     []byte // of a literal that is a string
	number   []byte // see numberIn
}

func parseCondition(query string) (Matcher, error) {
	var c condition
	path, rest, ok := parsePath(query)
	m := comparisonSyntax.FindStringSubmatch(rest)
	hasOtherEnd := m == nil && rest != ""
	if !ok || hasOtherEnd {
		return nil, errPathSyntax
	}
	if m != nil {
		c.operator, c.literal = m[1], []byte(m[2])
		if !json.Valid(c.literal) {
			if c.literal[0] == '"' {
				return nil, errPathSyntax
			}
			c.literal, _ = json.Marshal(strings.Trim(m[2], "'")) // a word, or a text in single quotes
		}
		c.number = numberIn(c.literal)
		if c.literal[0] == '"' {
			c.text = rawjson.Unquote(c.literal)
		}
	}
	holds := func(value []byte) bool { return c.operator == "" || c.compare(value) }
	return func(_ context.Context, data []byte) bool {
		data = Document(data)
		return path.Any(data, holds) && json.Valid(data)
	}, nil
}

func anyValue(path []step, value []byte, f func([]byte) bool) bool {
	if len(value) == 0 {
		return false
	}
	if len(path) == 0 {
		return f(value)
	}
	s, isObject := path[0], value[0] == '{'
	if !s.appliesTo(value) {
		return false
	}
	for index, rest := 0, value[1:]; ; index++ {
		var name, element []byte
		if isObject {
			name, rest = rawjson.NextValue(rest)
		}
		if element, rest = rawjson.NextValue(rest); len(element) == 0 {
			return false
		}
		if s.selects(name, index) && anyValue(path[1:], element, f) {
			return true
		}
	}
}

// compare orders numbers and strings. Beside a number, a string with a number counts as one, because the JSON of Protobuf
// has 64-bit numbers as strings. Other values of different types are only unequal.
func (c *condition) compare(value []byte) bool {
	var order int
	switch {
	case value[0] == '"' && c.literal[0] == '"':
		order = bytes.Compare(rawjson.Unquote(value), c.text)
	case c.number != nil && numberIn(value) != nil:
		order = compareNumbers(numberIn(value), c.number)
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

// numberIn returns a number, or the content of a string that is exactly a JSON number. It returns nil for other tokens.
func numberIn(token []byte) []byte {
	if isNumber(token) {
		return token
	}
	if token[0] != '"' || len(token) < 3 {
		return nil
	}
	if content := token[1 : len(token)-1]; isNumber(content) && isNumber(content[len(content)-1:]) && json.Valid(content) {
		return content
	}
	return nil
}

// compareNumbers compares two JSON numbers of any length without rounding.
func compareNumbers(a, b []byte) int {
	var bufferA, bufferB [32]byte
	signA, exponentA, digitsA := decimal(a, bufferA[:0])
	signB, exponentB, digitsB := decimal(b, bufferB[:0])
	return cmp.Or(cmp.Compare(signA, signB), signA*cmp.Or(cmp.Compare(exponentA, exponentB), bytes.Compare(digitsA, digitsB)))
}

// decimal returns a number as sign × 0.digits × 10^exponent. The digits neither begin nor end with 0.
func decimal(number, buffer []byte) (sign int, exponent int64, digits []byte) {
	sign = 1
	if number[0] == '-' {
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
