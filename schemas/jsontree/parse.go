// Package jsontree is JSON in memory that keeps the order of keys and the digits of numbers. The stored text of a schema
// depends on both, and encoding/json keeps only the digits.
package jsontree

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Limits of a document. Those of numbers keep exact arithmetic cheap.
const (
	MaxDepth          = 256
	maxValues         = 1 << 20
	maxNumberBytes    = 1000
	maxExponentDigits = 3
)

// Kind is the type of a value.
type Kind uint8

// The kinds. A nil *Value has none.
const (
	Null Kind = iota
	Bool
	Number
	String
	Array
	Object
)

// String returns the name that JSON Schema has for k.
func (k Kind) String() string {
	return [...]string{"null", "boolean", "number", "string", "array", "object"}[k]
}

// Value is a JSON value. Its methods for reading accept a nil receiver.
type Value struct {
	Kind  Kind
	Key   string   // of a member of an object
	Text  string   // the content of a string; a number, true, false or null as written
	Items []*Value // the elements or members
	index map[string]*Value
}

// indexFrom is the number of members from which an object has an index.
const indexFrom = 12

// Is reports whether v exists and has the kind.
func (v *Value) Is(kind Kind) bool { return v != nil && v.Kind == kind }

// IsTrue reports whether v is the literal true.
func (v *Value) IsTrue() bool { return v.Is(Bool) && v.Text == "true" }

// IsFalse reports whether v is the literal false.
func (v *Value) IsFalse() bool { return v.Is(Bool) && v.Text == "false" }

// Str returns the content of a string, and "" for other values.
func (v *Value) Str() string {
	if !v.Is(String) {
		return ""
	}
	return v.Text
}

// All returns the elements or members of v.
func (v *Value) All() []*Value {
	if v == nil {
		return nil
	}
	return v.Items
}

// Get returns a member of an object, or nil.
func (v *Value) Get(key string) *Value {
	if !v.Is(Object) {
		return nil
	}
	if v.index != nil {
		return v.index[key]
	}
	for _, member := range v.Items {
		if member.Key == key {
			return member
		}
	}
	return nil
}

// put adds a member. A repeated key keeps its first place and gets the last value, as in Jackson.
func (v *Value) put(member *Value) {
	if earlier := v.Get(member.Key); earlier != nil {
		*earlier = *member
		return
	}
	v.Items = append(v.Items, member)
	if v.index != nil {
		v.index[member.Key] = member
	} else if len(v.Items) == indexFrom {
		v.index = map[string]*Value{}
		for _, m := range v.Items {
			v.index[m.Key] = m
		}
	}
}

// Parse parses one JSON value.
func Parse(text []byte) (*Value, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("invalid JSON: the text is not UTF-8")
	}
	if !json.Valid(text) {
		err := json.Unmarshal(text, new(struct{}))
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("%w, at byte %d", err, syntax.Offset)
		}
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	b := builder{rest: string(text)}
	return b.value(0)
}

// builder splits valid JSON into values.
type builder struct {
	rest   string
	values int
}

// peek skips spaces and separators, and returns the first byte of the next token.
func (b *builder) peek() byte {
	for b.rest[0] <= ' ' || b.rest[0] == ',' || b.rest[0] == ':' {
		b.rest = b.rest[1:]
	}
	return b.rest[0]
}

func (b *builder) take(n int) string {
	token := b.rest[:n]
	b.rest = b.rest[n:]
	return token
}

func (b *builder) value(depth int) (*Value, error) {
	if b.values++; b.values > maxValues {
		return nil, fmt.Errorf("the JSON has more than %d values", maxValues)
	}
	switch b.peek() {
	case '{':
		return b.container(Object, '}', depth+1)
	case '[':
		return b.container(Array, ']', depth+1)
	case '"':
		return &Value{Kind: String, Text: b.quoted()}, nil
	case 'n':
		return &Value{Kind: Null, Text: b.take(len("null"))}, nil
	case 't':
		return &Value{Kind: Bool, Text: b.take(len("true"))}, nil
	case 'f':
		return &Value{Kind: Bool, Text: b.take(len("false"))}, nil
	}
	number := b.take(len(b.rest) - len(strings.TrimLeft(b.rest, "+-.0123456789eE")))
	if e := strings.IndexAny(number, "eE"); len(number) > maxNumberBytes || e >= 0 && len(strings.TrimLeft(number[e+1:], "+-0")) > maxExponentDigits {
		return nil, fmt.Errorf("the number %.30s has more than %d digits, or more than %d in its exponent", number, maxNumberBytes, maxExponentDigits)
	}
	return &Value{Kind: Number, Text: number}, nil
}

func (b *builder) container(kind Kind, end byte, depth int) (*Value, error) {
	if depth > MaxDepth {
		return nil, fmt.Errorf("the JSON is nested deeper than %d levels", MaxDepth)
	}
	v := &Value{Kind: kind}
	for b.take(1); b.peek() != end; {
		var key string
		if kind == Object {
			key = b.quoted()
		}
		item, err := b.value(depth)
		if err != nil {
			return nil, err
		}
		if item.Key = key; kind == Object {
			v.put(item)
		} else {
			v.Items = append(v.Items, item)
		}
	}
	b.take(1)
	return v, nil
}

func (b *builder) quoted() string {
	end, escaped := 1, false
	for ; b.rest[end] != '"'; end++ {
		if b.rest[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	token := b.take(end + 1)
	if !escaped {
		return token[1:end]
	}
	var content string
	_ = json.Unmarshal([]byte(token), &content) // Parse has checked the syntax
	return content
}
