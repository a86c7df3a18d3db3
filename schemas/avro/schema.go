// Package avro prints and compares Avro schemas as Apache Avro 1.12 for Java does, which Confluent's registry uses,
// and converts between Avro's binary encoding and JSON.
//
// The library twmb/avro only writes records here. Its reader drops the order of properties, on which a schema's GUID
// depends, and refuses wrong defaults that registries have stored. It also allocates for each record.
package avro

import (
	"fmt"
	"iter"
	"strings"
	"sync"

	codec "github.com/twmb/avro"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// Schema is a parsed Avro schema.
type Schema struct {
	root    *node
	flaw    error
	encoder func() (*codec.Schema, error)
}

// node is a type. All uses of a named type share one node.
type node struct {
	kind       string          // the name of a primitive type, or record, enum, fixed, array, map or union; "" until it is defined
	source     *jsontree.Value // the definition
	name       fullName        // of a record, enum or fixed
	aliases    []fullName
	referenced bool // another schema defines it
	fields     []*field
	symbols    []string
	positions  map[string]int // of the fields, symbols or branches, by name
	size       int            // of a fixed
	element    *node          // of an array or a map
	branches   []*node
	logical    string // the logical type, if it is valid for this type
	scale      int    // of a decimal
}

type field struct {
	name         string
	typ          *node
	source       *jsontree.Value
	aliases      []string
	defaultValue *jsontree.Value
	badDefault   bool
}

// fullName is a name with its namespace.
type fullName string

func qualify(name, space string) fullName {
	if space != "" && !strings.Contains(name, ".") {
		name = space + "." + name
	}
	return fullName(strings.TrimPrefix(name, "."))
}

func (n fullName) short() string { return string(n[strings.LastIndexByte(string(n), '.')+1:]) }
func (n fullName) space() string { return string(n[:max(0, strings.LastIndexByte(string(n), '.'))]) }

// String returns the name of n as a branch of a union.
func (n *node) String() string {
	if n.name != "" {
		return string(n.name)
	}
	return n.kind
}

// Parse parses text. references yields the names and texts of the schemas that define the other types.
func Parse(text string, references iter.Seq2[string, string]) (*Schema, error) {
	p := parser{named: map[fullName]*node{}}
	for name, text := range references {
		if _, err := p.document(text); err != nil {
			return nil, fmt.Errorf("the reference %s: %w", name, err)
		}
	}
	for _, n := range p.named {
		n.referenced = n.kind != ""
	}
	p.flaw = nil
	referencedFields := len(p.withDefault)
	root, err := p.document(text)
	if err != nil {
		return nil, err
	}
	for _, n := range p.usedEarly {
		if n.kind == "" {
			return nil, fmt.Errorf("the type %q is not defined: define it, or add a reference to its schema", n.name)
		}
	}
	for i, f := range p.withDefault {
		if f.badDefault = !p.isDefault(f.typ, f.defaultValue, 0); f.badDefault && i >= referencedFields {
			p.noteFlaw("invalid default for the field %s: %v is not a value of %v", f.name, f.defaultValue, f.source.Get("type"))
		}
	}
	s := &Schema{root: root, flaw: p.flaw}
	s.encoder = sync.OnceValues(func() (*codec.Schema, error) { return codec.Parse(s.print(forEncoder), codec.WithLaxNames(nil)) })
	return s, nil
}

// Check returns the first wrong name or default value. Older registries have stored such schemas.
func (s *Schema) Check() error { return s.flaw }

// Name returns the full name of the type, or "".
func (s *Schema) Name() string { return string(s.root.name) }

// FieldNames returns the names of a record's fields, and nothing for other types.
func (s *Schema) FieldNames() (names []string) {
	for _, f := range s.root.fields {
		names = append(names, f.name)
	}
	return names
}
