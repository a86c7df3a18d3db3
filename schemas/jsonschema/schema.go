// Package jsonschema reads the drafts 4, 6, 7, 2019-09 and 2020-12 of JSON Schema. It compares schemas with the verdicts
// of Confluent's registry, and validates values with a limit for the work. The keyword "format" is only an annotation.
//
// It gives the expected verdict in 4,930 of the 4,942 required cases of json-schema-org/JSON-Schema-Test-Suite for
// these drafts. The other 12 need meta-schemas, which are not built in.
//
// No library fits. google/jsonschema-go has only two of the drafts. santhosh-tekuri/jsonschema takes no context, and
// limits of size and depth do not bound its time. These are CPU times of its version 6.0.3 on AMD EPYC:
//   - A schema of 1.6 kB, in which each of 22 definitions refers twice to the next, takes 4.7 s to validate the value
//     1. Each further definition doubles that.
//   - Compiling is quadratic: 0.5 s for 10,000 properties, and 8.6 s for 40,000 in 470 kB.
//   - It compiles its meta-schemas when a process starts, which takes 5 ms and 1.7 MB also without a registry.
package jsonschema

import (
	"fmt"
	"iter"
	"net/url"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

type value = jsontree.Value

// Schema is a parsed JSON Schema. Its subschemas are the JSON values themselves.
type Schema struct {
	root     *value
	owners   map[*value]*resource // of each subschema that is an object
	targets  map[*value]*value    // of each member $ref, $dynamicRef and $recursiveRef
	choices  map[*value]set       // of each member enum and const
	patterns map[string]*pattern
	// constants has an entry for each member anyOf and oneOf that is mostly a list of constants.
	constants map[*value]*constantIndex
	weight    int // about the steps that it takes to apply each subschema once
}

// constantIndex finds the alternatives that can accept a value.
type constantIndex struct {
	byConstant map[string][]*value // the alternatives with const or enum, by the form that canonical returns
	others     []*value
}

// set has values in the form that canonical returns, or names.
type set map[string]bool

// canonical returns the same text for values that JSON Schema calls equal.
func canonical(v *value) string {
	reduce := func(literal string) string { return jsontree.ParseDecimal(literal).Reduced().String() }
	return string(jsontree.Style{SortKeys: true, Number: reduce}.Append(nil, v))
}

// Parse parses text, by draft 7 unless it names another. references yields the addresses and texts of all other
// documents that a $ref may name.
func Parse(text string, references iter.Seq2[string, string]) (*Schema, error) {
	root, err := jsontree.Parse([]byte(text))
	if err != nil {
		return nil, err
	}
	s := &Schema{root: root, owners: map[*value]*resource{}, targets: map[*value]*value{}, choices: map[*value]set{},
		patterns: map[string]*pattern{}, constants: map[*value]*constantIndex{}}
	l := loader{Schema: s, resources: map[string]*resource{}, byName: map[string]*resource{}, checked: map[*value]bool{}}
	main := l.addDocument(root, &url.URL{Scheme: "registry", Path: "/"}, 7)
	for name, text := range references {
		document, err := jsontree.Parse([]byte(text))
		if err != nil {
			return nil, fmt.Errorf("the reference %s: %w", name, err)
		}
		address, err := main.address.Parse(name)
		if err != nil {
			return nil, fmt.Errorf("the name of a reference must be a URI: %w", err)
		}
		l.byName[name] = l.addDocument(document, address, main.draft)
	}
	for l.pending = []*value{root}; len(l.pending) > 0; l.pending = l.pending[1:] {
		if err := l.check(l.pending[0]); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Check returns nil, because Parse makes all checks.
func (s *Schema) Check() error { return nil }

// Name returns the title, or "".
func (s *Schema) Name() string { return s.root.Get("title").Str() }

// FieldNames returns the keys of the top-level keyword "properties".
func (s *Schema) FieldNames() (names []string) {
	for _, property := range s.root.Get("properties").All() {
		names = append(names, property.Key)
	}
	return names
}

// Text returns the schema on one line.
func (s *Schema) Text() string { return s.print(false) }

// Normalized returns Text with sorted keys.
func (s *Schema) Normalized() string { return s.print(true) }

// Formatted returns Text, which is the only format.
func (s *Schema) Formatted(string) string { return s.Text() }

func (s *Schema) print(sorted bool) string {
	asInJava := func(literal string) string { return jsontree.ParseDecimal(literal).String() }
	return string(jsontree.Style{SortKeys: sorted, Number: asInJava}.Append(nil, s.root))
}

// Validate returns why payload is not a value of s, or nil. See schemas.Schema.Validate for pause.
func (s *Schema) Validate(payload []byte, pause func() bool) error {
	_, err := s.parseValid(payload, pause)
	return err
}

// Decode returns payload on one line. Like Confluent's deserializer it does not validate.
func (s *Schema) Decode(payload []byte) ([]byte, error) {
	v, err := jsontree.Parse(payload)
	if err != nil {
		return nil, err
	}
	return jsontree.Style{}.Append(nil, v), nil
}

// Encode appends a valid value on one line.
func (s *Schema) Encode(dst, text []byte) ([]byte, error) {
	v, err := s.parseValid(text, nil)
	if err != nil {
		return nil, err
	}
	return jsontree.Style{}.Append(dst, v), nil
}
