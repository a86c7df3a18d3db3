package jsonschema

import (
	"slices"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// shape is a subschema as Confluent's rules see it: one kind of constraint, or a combination of shapes.
// So {"type":"string","enum":["a"]} is an allOf of two shapes, and a list of types is an anyOf.
type shape struct {
	kind    string // a JSON type; enum, const, not or if; allOf, anyOf or oneOf; anything or nothing
	integer bool
	source  *value
	parts   []*shape
	of      *shapes
}

// The kinds of the schemas true and false.
const (
	anything = "anything"
	nothing  = "nothing"
)

func (s *shape) isSum() bool           { return s.kind == "anyOf" || s.kind == "oneOf" }
func (s *shape) isCombination() bool   { return s.isSum() || s.kind == "allOf" }
func (s *shape) get(key string) *value { return s.of.get(s.source, key) }

func (s *shape) String() string {
	if s.integer {
		return "integer"
	}
	if s.isCombination() {
		return s.source.String()
	}
	return s.kind
}

// shapes builds the shapes of one schema on demand.
type shapes struct {
	*Schema
	built map[*value]*shape
}

// shape returns nil for nil.
func (b *shapes) shape(schema *value) *shape {
	if known := b.built[schema]; known != nil || schema == nil {
		return known
	}
	s := &shape{kind: anything, source: schema, of: b}
	if b.built[schema] = s; schema.IsFalse() {
		s.kind = nothing
	}
	if schema.Kind == jsontree.Bool {
		return s
	}
	parts := b.constraints(schema)
	if len(parts) > 0 {
		s.kind, s.parts = "allOf", parts // also for one part, because a part may already point to s
	}
	if len(parts) == 1 {
		b.built[schema] = parts[0]
	}
	return b.built[schema]
}

func (b *shapes) constraints(schema *value) (parts []*shape) {
	part := func(kind string, parts ...*shape) *shape {
		if kind == "integer" {
			return &shape{"number", true, schema, nil, b}
		}
		return &shape{kind, false, schema, parts, b}
	}
	r := b.owners[schema]
	var types []*shape
	var implied []string // the types that have keywords
	for _, member := range r.members(schema) {
		k := r.keyword(member.Key)
		if k.form == "" {
			continue
		}
		switch member.Key {
		case "$ref", "$dynamicRef", "$recursiveRef":
			parts = append(parts, b.shape(b.targets[member]))
		case "enum", "const", "not", "if":
			parts = append(parts, part(member.Key))
		case "allOf", "anyOf", "oneOf":
			combination := part(member.Key)
			for _, sub := range distinct(member.Items) {
				combination.parts = append(combination.parts, b.shape(sub))
			}
			parts = append(parts, combination)
		case "type":
			for _, name := range distinct(oneOrMany(member)) {
				types = append(types, part(name.Text))
			}
			if member.Kind == jsontree.Array {
				parts = append(parts, part("anyOf", types...))
			} else {
				parts = append(parts, types...)
			}
		default:
			implied = append(implied, k.appliesTo)
		}
	}
	for _, kind := range []string{"array", "object", "number", "string"} {
		if slices.Contains(implied, kind) && !slices.ContainsFunc(types, func(t *shape) bool { return t.kind == kind }) {
			parts = append(parts, part(kind))
		}
	}
	return parts
}

func distinct(values []*value) (list []*value) {
	if len(values) < 2 {
		return values
	}
	seen := set{}
	for _, v := range values {
		if text := string(jsontree.Style{SortKeys: true}.Append(nil, v)); !seen[text] {
			seen[text], list = true, append(list, v)
		}
	}
	return list
}
