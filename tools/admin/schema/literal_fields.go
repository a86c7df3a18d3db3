package schema

import (
	"slices"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// LiteralFields has the fields of the outermost record whose JSON need not be a string. message is as for Encode.
func (e *Encoder) LiteralFields(message string) map[string]bool {
	if e.Type == schemas.Protobuf {
		return e.parsed.Protobuf().LiteralFields(message)
	}
	literals := map[string]bool{}
	root, _ := jsontree.Parse([]byte(e.parsed.Text())) // the methods accept nil
	for _, field := range root.Get("fields").All() {
		literals[field.Get("name").Str()] = !acceptsText(field.Get("type"))
	}
	for _, property := range root.Get("properties").All() {
		literals[property.Key] = !acceptsText(property)
	}
	return literals
}

// acceptsText reads a type of Avro or JSON Schema. It is true for a type that only its name or a reference describes.
func acceptsText(t *jsontree.Value) bool {
	switch {
	case t.Is(jsontree.Array):
		return slices.ContainsFunc(t.Items, acceptsText)
	case t.Get("type") != nil:
		return acceptsText(t.Get("type"))
	case t.Get("oneOf") != nil:
		return acceptsText(t.Get("oneOf"))
	case t.Get("anyOf") != nil:
		return acceptsText(t.Get("anyOf"))
	}
	return !slices.Contains([]string{"null", "boolean", "int", "long", "float", "double", "integer", "number", "array", "map", "record", "object"}, t.Str())
}
