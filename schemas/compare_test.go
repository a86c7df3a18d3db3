package schemas

import (
	"strings"
	"testing"
)

const (
	proto3    = `syntax = "proto3"; `
	draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

func record(fields string) string  { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
func message(fields string) string { return proto3 + "message M {" + fields + "}" }

func kinds(differences []Difference) string {
	var list []string
	for _, d := range differences {
		list = append(list, d.Kind)
	}
	return strings.Join(list, " ")
}

var changes = []struct {
	format                      Format
	old, new, backward, forward string
}{
	{Avro, `"int"`, `"double"`, "", "TYPE_MISMATCH"},
	{Avro, `["null","int"]`, `["null","int","bytes"]`, "", "MISSING_UNION_BRANCH"},
	{Avro, record(`{"name":"a","type":"int"}`), record(`{"name":"b","aliases":["a"],"type":"int"}`), "", "READER_FIELD_MISSING_DEFAULT_VALUE"},
	{Avro, `{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"x.E","symbols":["B"],"default":"B"}`, "", "MISSING_ENUM_SYMBOLS"},
	{Avro, `{"type":"fixed","name":"A","size":1}`, `{"type":"fixed","name":"B","aliases":["A"],"size":2}`, "FIXED_SIZE_MISMATCH", "NAME_MISMATCH FIXED_SIZE_MISMATCH"},

	{Protobuf, message("int32 a=1; string b=2; float c=3;"), message("E x=1; repeated bytes b=2; enum E {Z=0;}"), "", ""},
	{Protobuf, message("map<int32,int32> a=1;"), message("map<int32,sint32> a=1;"), "FIELD_SCALAR_KIND_CHANGED", "FIELD_SCALAR_KIND_CHANGED"},
	{Protobuf, message("bytes a=1;"), message("M a=1;"), "FIELD_KIND_CHANGED", "FIELD_KIND_CHANGED"},
	{Protobuf, message("M a=1;"), message("N a=1; message N {}"), "FIELD_NAMED_TYPE_CHANGED", "FIELD_NAMED_TYPE_CHANGED MESSAGE_REMOVED"},
	{Protobuf, message("optional bool a=1;"), message("repeated bool a=1;"), "FIELD_NUMERIC_LABEL_CHANGED", "FIELD_NUMERIC_LABEL_CHANGED"},
	{Protobuf, message("bool a=1; bool b=2;"), message("oneof o {bool a=1; bool b=2;}"), "MULTIPLE_FIELDS_MOVED_TO_ONEOF", ""},
	{Protobuf, message("oneof o {bool a=1;} bool b=2;"), message("oneof o {bool a=1; bool b=2; bool c=3;}"), "FIELD_MOVED_TO_EXISTING_ONEOF", "ONEOF_FIELD_REMOVED"},
	{Protobuf, message("oneof o {bool a=1;} map<bool,M> b=2;"), message(""), "", ""},
	{Protobuf, "message M {}", "package p; message M {required bool a=1;}", "PACKAGE_CHANGED REQUIRED_FIELD_ADDED", "PACKAGE_CHANGED REQUIRED_FIELD_REMOVED"},

	{JSON, `{"type":"integer","minimum":1,"multipleOf":0.2}`, `{"type":"number","minimum":0.5,"multipleOf":0.1}`, "", "MINIMUM_INCREASED MULTIPLE_OF_EXPANDED TYPE_NARROWED"},
	{JSON, `{"type":"string","maxLength":3}`, `{"type":"string","pattern":"(?=a)"}`, "PATTERN_ADDED", "MAX_LENGTH_ADDED"},
	{JSON, `{"type":"string"}`, `{"type":["null","string"]}`, "", "TYPE_CHANGED"},
	{JSON, `{"type":"string","enum":["a"]}`, `{"type":"string","enum":["b","a"]}`, "", "COMBINED_TYPE_SUBSCHEMAS_CHANGED ENUM_ARRAY_NARROWED"},
	{JSON, `{"oneOf":[{"type":"integer"},{"type":"number"}]}`, `{"oneOf":[{"type":"number"},{"type":"integer"},{"const":1}]}`, "", "SUM_TYPE_NARROWED"},
	{JSON, `{"allOf":[{"minimum":1},{"maximum":2}]}`, `{"anyOf":[{"minimum":1},{"maximum":2}]}`, "", "COMBINED_TYPE_CHANGED"},
	{JSON, `{"not":{"type":"number"}}`, `{"not":{"type":"integer"}}`, "", "NOT_TYPE_EXTENDED"},
	{JSON, `{"type":"object"}`, `{"properties":{"a":{"type":"null"},"b":{}}}`, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ""},
	{JSON, `{"additionalProperties":false}`, `{"properties":{"a":{}},"additionalProperties":false}`, "", "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{JSON, `{"patternProperties":{"^a":{"type":"number"}}}`, `{"properties":{"ab":{"type":"integer"}}}`, "TYPE_NARROWED PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", ""},
	{JSON, `{"properties":{"a":{"$ref":"#"}}}`, `{"properties":{"a":{"$ref":"#"}},"required":["a"]}`, "REQUIRED_ATTRIBUTE_ADDED", ""},
	{JSON, `{"dependencies":{"a":["b"],"c":{}}}`, `{` + draft2020 + `"dependentRequired":{"a":["b","c"]},"unevaluatedProperties":false}`, "DEPENDENCY_ARRAY_EXTENDED UNEVALUATED_PROPERTIES_REMOVED", "DEPENDENCY_SCHEMA_ADDED"},
	{JSON, `{"items":[{}],"additionalItems":false}`, `{` + draft2020 + `"prefixItems":[{},{}],"items":false,"uniqueItems":true}`, "UNIQUE_ITEMS_ADDED", "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
}

func TestCompatibility(t *testing.T) {
	for _, c := range changes {
		older, newer := mustParse(t, c.format, c.old), mustParse(t, c.format, c.new)
		equal(t, "backward "+c.new, kinds(Compare(newer, older, Comparison{})), c.backward)
		equal(t, "forward "+c.new, kinds(Compare(older, newer, Comparison{Forward: true})), c.forward)
	}
	equal(t, "formats", kinds(Compare(mustParse(t, Avro, `"int"`), mustParse(t, JSON, `{}`), Comparison{})), "SCHEMA_TYPE_CHANGED")
}

func TestLenientPolicyAllowsOnlyOptionalProperties(t *testing.T) {
	older := mustParse(t, JSON, `{"properties":{"gone":{"type":"null"}}}`)
	newer := mustParse(t, JSON, `{"properties":{"a":{"type":"null"},"b":{"type":"null"}},"required":["b"],"additionalProperties":false}`)
	equal(t, "differences", kinds(Compare(newer, older, Comparison{Lenient: true})), "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL")
}

func TestDifferenceNamesTheFieldAndTheFix(t *testing.T) {
	with := func(fields string) *Schema {
		return mustParse(t, Avro, record(`{"name":"address","type":["null",{"type":"record","name":"A","fields":[`+fields+`]}]}`))
	}
	found := Compare(with(`{"name":"zip","type":"int"}`), with(""), Comparison{})
	equal(t, "problem", found[1].Problem, "address.zip: the field has no default value in the new schema and is missing in the old schema")
	equal(t, "fix", found[1].Fix, `give the field a "default"`)
}

// B looks compatible while A is assumed to be. The first use of A is one of two alternatives, so its failure is discarded.
func TestWrongAssumptionOfARecursionIsDropped(t *testing.T) {
	const definitions = `"definitions":{"A":{"properties":{"b":{"$ref":"#/definitions/B"},"n":{"type":"TYPE"}}},"B":{"properties":{"a":{"$ref":"#/definitions/A"}}}}`
	with := func(first, typ string) *Schema {
		return mustParse(t, JSON, `{"properties":{"x":`+first+`,"y":{"$ref":"#/definitions/B"}},`+strings.Replace(definitions, "TYPE", typ, 1)+`}`)
	}
	const a = `{"$ref":"#/definitions/A"}`
	equal(t, "differences", kinds(Compare(with(`{"anyOf":[`+a+`,true]}`, "null"), with(a, "string"), Comparison{})), "TYPE_CHANGED")
}
