package jsonschema

import (
	"slices"

	"github.com/gregorbroker/gregor/schemas/jsontree"
)

// form is what the value of a keyword must be, in words for an error.
type form string

const (
	aSchema       form = "a schema"
	schemaList    form = "an array of schemas"
	schemaOrList  form = "a schema or an array of schemas"
	schemaMap     form = "an object of schemas"
	dependencyMap form = "an object of schemas or arrays of names"
	nameList      form = "an array of names"
	typeNames     form = "null, boolean, integer, number, string, array or object, or an array of these"
	aCount        form = "a whole number"
	aNumber       form = "a number"
	aBound        form = "a number, or in draft 4 a boolean"
	aString       form = "a string"
	aBoolean      form = "true or false"
	anArray       form = "an array"
	anyValue      form = "a value"
)

type keyword struct {
	form      form
	appliesTo string // a JSON type, or "" for all
	since     int    // the first draft that has it
}

var keywords = map[string]keyword{
	"$ref": {aString, "", 4}, "$recursiveRef": {aString, "", 2019}, "$dynamicRef": {aString, "", 2020},
	"title": {aString, "", 4}, "description": {aString, "", 4},
	"type": {typeNames, "", 4}, "enum": {anArray, "", 4}, "const": {anyValue, "", 6},
	"allOf": {schemaList, "", 4}, "anyOf": {schemaList, "", 4}, "oneOf": {schemaList, "", 4}, "not": {aSchema, "", 4},
	"if": {aSchema, "", 7}, "then": {aSchema, "", 7}, "else": {aSchema, "", 7},

	"minimum": {aNumber, "number", 4}, "maximum": {aNumber, "number", 4}, "multipleOf": {aNumber, "number", 4},
	"exclusiveMinimum": {aBound, "number", 4}, "exclusiveMaximum": {aBound, "number", 4},

	"minLength": {aCount, "string", 4}, "maxLength": {aCount, "string", 4}, "pattern": {aString, "string", 4},

	"items": {schemaOrList, "array", 4}, "prefixItems": {schemaList, "array", 2020},
	"additionalItems": {aSchema, "array", 4}, "unevaluatedItems": {aSchema, "array", 2019},
	"minItems": {aCount, "array", 4}, "maxItems": {aCount, "array", 4}, "uniqueItems": {aBoolean, "array", 4},
	"contains": {aSchema, "array", 6}, "minContains": {aCount, "array", 2019}, "maxContains": {aCount, "array", 2019},

	"properties": {schemaMap, "object", 4}, "patternProperties": {schemaMap, "object", 4}, "propertyNames": {aSchema, "object", 6},
	"additionalProperties": {aSchema, "object", 4}, "unevaluatedProperties": {aSchema, "object", 2019},
	"required": {nameList, "object", 4}, "minProperties": {aCount, "object", 4}, "maxProperties": {aCount, "object", 4},
	"dependencies": {dependencyMap, "object", 4}, "dependentRequired": {dependencyMap, "object", 2019}, "dependentSchemas": {schemaMap, "object", 2019},
}

// keyword returns the zero keyword for a key that the resource's draft does not have.
func (r *resource) keyword(key string) keyword {
	if len(key) > len("unevaluatedProperties") { // the longest one; a validation would hash a longer key once per value
		return keyword{}
	}
	if k := keywords[key]; k.since <= r.draft {
		return k
	}
	return keyword{}
}

// members returns the members of a schema that count. Before 2019-09 a $ref hides its siblings.
func (r *resource) members(schema *value) []*value {
	if r.draft < 2019 && schema.Get("$ref") != nil {
		return []*value{schema.Get("$ref")}
	}
	return schema.Items
}

// get returns the value of a keyword, or nil if the schema or its draft lacks it.
func (s *Schema) get(schema *value, key string) *value {
	if member := schema.Get(key); member != nil && s.owners[schema].keyword(key).form != "" {
		return member
	}
	return nil
}

// tuple returns the schemas of an array's first items, and the schema of the others or nil.
func (s *Schema) tuple(schema *value) (first []*value, others *value) {
	items := schema.Get("items")
	if items.Is(jsontree.Array) {
		return items.Items, schema.Get("additionalItems")
	}
	return s.get(schema, "prefixItems").All(), items
}

func oneOrMany(v *value) []*value {
	if v == nil || v.Kind == jsontree.Array {
		return v.All()
	}
	return []*value{v}
}

func isInteger(v *value) bool {
	return v.Kind == jsontree.Number && jsontree.ParseDecimal(v.Text).Reduced().Scale <= 0
}

// fits checks the value of a keyword, but not its subschemas.
func (f form) fits(v *value) bool {
	switch f {
	case schemaList, anArray:
		return v.Kind == jsontree.Array
	case schemaMap, dependencyMap:
		return v.Kind == jsontree.Object
	case nameList:
		return v.Kind == jsontree.Array && !slices.ContainsFunc(v.Items, func(name *value) bool { return name.Kind != jsontree.String })
	case typeNames:
		return !slices.ContainsFunc(oneOrMany(v), func(name *value) bool {
			return !slices.Contains([]string{"null", "boolean", "integer", "number", "string", "array", "object"}, name.Str())
		})
	case aCount:
		return isInteger(v)
	case aNumber, aBound:
		return v.Kind == jsontree.Number || f == aBound && v.Kind == jsontree.Bool
	case aString:
		return v.Kind == jsontree.String
	case aBoolean:
		return v.Kind == jsontree.Bool
	}
	return true
}

func (f form) subschemas(v *value) []*value {
	switch f {
	case aSchema:
		return []*value{v}
	case schemaOrList:
		return oneOrMany(v)
	case schemaList, schemaMap:
		return v.Items
	case dependencyMap:
		return slices.DeleteFunc(slices.Clone(v.Items), nameList.fits)
	}
	return nil
}
