package schemas

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig/racetest"
)

const money = `{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`

var values = []struct {
	format                Format
	schema, input, output string // output is empty if it equals input
	encoded               string // in hex, from the specifications; empty if it is not checked
}{
	{Avro, record(`{"name":"a","type":"long"},{"name":"b","type":"string"}`), `{"a":27,"b":"foo"}`, "", "3606666f6f"},
	{Avro, `{"type":"array","items":"long"}`, `[9223372036854775807,-9007199254740993]`, "", ""},
	{Avro, `{"type":"array","items":` + money + `}`, `[1234567890123456789012345678.91,"-1.28",0]`, `[1234567890123456789012345678.91,-1.28,0.00]`, ""},
	{Avro, `"bytes"`, `"a\u00ff"`, "", "61ff"},
	{Avro, `{"type":"array","items":["null","int","long","float",{"type":"enum","name":"a.E","symbols":["X"]}]}`,
		`[null,1,{"long":1},0.1,"NaN","X"]`, `[null,{"int":1},{"long":1},{"float":0.1},{"float":"NaN"},{"a.E":"X"}]`, ""},
	{Avro, `{"type":"array","items":["float","double","long"]}`, `[0.5,0.1234567890123,9007199254740993,0.10000000000000000001]`,
		`[{"float":0.5},{"double":0.1234567890123},{"long":9007199254740993},{"double":0.1}]`, ""},
	{Avro, `{"type":"array","items":["null",{"type":"map","values":"boolean"}]}`, `[{"map":true},{"map":{"a":false}}]`, `[{"map":true},{"a":false}]`, ""},
	{Avro, record(`{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-micros"}]},{"name":"on","type":{"type":"int","logicalType":"date"},"default":-1},
		{"name":"sum","type":` + money + `,"default":"1"},{"name":"next","type":["null","R"],"default":null}`),
		`{"at":"2026-01-02T04:04:05.000006+01:00"}`, `{"at":"2026-01-02T03:04:05.000006Z","on":"1969-12-31","sum":0.49,"next":null}`, ""},
	{Protobuf, message("int32 a = 1;"), `{"a":150}`, "", "00089601"},
	{Protobuf, message("uint64 big_id=1; map<string,M> m=2; repeated sint32 n=3;"), `{"bigId":18446744073709551615,"m":{"k":{"n":[-1]}}}`,
		`{"big_id":"18446744073709551615","m":{"k":{"big_id":"0","m":{},"n":[-1]}},"n":[]}`, ""},
	{Protobuf, message("repeated MEntry m=1; message MEntry { option map_entry=true; string key=1; bool value=2; }"), `{"m":{"k":true}}`, "", ""},
	{Protobuf, message("repeated confluent.type.Decimal d=1; google.protobuf.Any any=2;") + `import "confluent/type/decimal.proto"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";`,
		`{"d":[12345678901234567890.10,-1.28,1.28,0],"any":{"@type":"x/google.protobuf.Timestamp","value":"2026-01-02T03:04:05Z"}}`, "", ""},
	{JSON, `{"properties":{"n":{"maximum":9007199254740993}}}`, `{ "z": "<", "n": 9007199254740993 }`, `{"z":"<","n":9007199254740993}`, ""},
}

func roundTrip(t *testing.T, s *Schema, value, message string) string {
	t.Helper()
	data, err := s.Encode(AppendID(nil, 7), []byte(value), message)
	if err != nil {
		t.Fatalf("%s: %v", value, err)
	}
	id, payload, err := Unframe(data, nil)
	decoded, decodeErr := s.Decode(payload)
	if err := cmp.Or(err, decodeErr, s.Validate(payload, nil)); err != nil || id.Number != 7 {
		t.Fatalf("%s: id %v: %v", value, id, err)
	}
	return string(decoded)
}

func TestValuesAreExact(t *testing.T) {
	for _, c := range values {
		s, want := mustParse(t, c.format, c.schema), cmp.Or(c.output, c.input)
		equal(t, "decoded", roundTrip(t, s, c.input, ""), want)
		equal(t, "decoded again", roundTrip(t, s, want, ""), want)
		if data, _ := s.Encode(nil, []byte(c.input), ""); c.encoded != "" {
			equal(t, "encoded", hex.EncodeToString(data), c.encoded)
		}
	}
}

func TestWrongValuesAreRefused(t *testing.T) {
	for _, c := range []struct {
		format               Format
		schema, value, error string
	}{
		{Avro, record(`{"name":"a","type":"int"}`), `{"a":2147483648}`, "a: 2147483648 is not of the type int"},
		{Avro, record(`{"name":"a","type":"int"}`), `{}`, "a: the field is missing"},
		{Avro, record(``), `{"b":1}`, "b: the schema has no such field"},
		{Avro, money, `1.234`, "scale"},
		{Avro, money, `1e40`, "precision"},
		{Protobuf, message(""), `{"b":1}`, `unknown field "b"`},
		{JSON, `{}`, `{} x`, "invalid JSON"},
	} {
		_, err := mustParse(t, c.format, c.schema).Encode(nil, []byte(c.value), "")
		wantError(t, err, c.error)
	}
}

func TestWrongPayloadsAreRefused(t *testing.T) {
	for _, c := range []struct {
		format              Format
		schema, data, error string
	}{
		{Avro, record(`{"name":"a","type":"string"}`), "\x06a", "a: the data ends too early"},
		{Avro, `"int"`, "\x00ab", "2 bytes follow"},
		{Avro, `["null"]`, "\x02", "no branch number 1"},
		{Avro, `{"type":"array","items":"null"}`, "\xfe\xff\xff\xff\xff\x7f\x00", "too large"},
		{Avro, record(`{"name":"a","type":"R"}`), "", "too deeply nested"},
		{Protobuf, message("string a=1;"), "\x00\x08\x01", "a: the data has another type"},
		{Protobuf, message(""), "\x02\x02", "name no message"},
		{Protobuf, "message M {required bool a=1;}", "\x00", "required field a"},
	} {
		s, payload := mustParse(t, c.format, c.schema), Payload{data: []byte(c.data)}
		_, err := s.Decode(payload)
		wantError(t, err, c.error)
		wantError(t, s.Validate(payload, nil), c.error)
	}
}

func TestKeywordsOfJSONSchema(t *testing.T) {
	for _, c := range [][3]string{ // keywords, a valid value, an invalid one
		{`"type":"integer"`, `1.0`, `1.5`},
		{`"maximum":9007199254740992`, `9007199254740992`, `9007199254740993`},
		{`"exclusiveMinimum":-1`, `-0.5`, `-1`},
		{`"minimum":0,"exclusiveMinimum":true`, `1e-9`, `0`},
		{`"multipleOf":0.01`, `19.99`, `0.001`},
		{`"maxLength":1`, `"é"`, `"ab"`},
		{`"pattern":"b(?!c)"`, `"abd"`, `"abc"`},
		{`"enum":[{"a":1,"b":2}]`, `{"b":2.0,"a":1}`, `{"a":1}`},
		{`"uniqueItems":true`, `[1,"1"]`, `[10,1e1]`},
		{`"items":[{}],"additionalItems":false`, `[1]`, `[1,2]`},
		{`"oneOf":[{"minimum":1},{"minimum":2}]`, `1`, `2`},
		{`"if":{"const":1},"else":{"not":{"type":"number"}}`, `1`, `2`},
		{`"patternProperties":{"^a":{}},"additionalProperties":false`, `{"ab":1}`, `{"b":1}`},
		{`"propertyNames":{"minLength":2}`, `{"ab":1}`, `{"a":1}`},
		{`"dependencies":{"a":["b"]}`, `{"b":1}`, `{"a":1}`},
		{`"$ref":"#/definitions/a~1b","type":"null","definitions":{"a/b":{"const":1}}`, `1`, `null`},
		{draft2020 + `"contains":{"const":1},"minContains":2`, `[1,2,1]`, `[1,2]`},
		{draft2020 + `"anyOf":[{"properties":{"a":{"const":1}}},true],"unevaluatedProperties":false`, `{"a":1}`, `{"a":2}`},
		{draft2020 + `"$ref":"list","$defs":{"mine":{"$dynamicAnchor":"t","type":"null"},"list":{"$id":"list","items":{"$dynamicRef":"#t"},"$defs":{"t":{"$dynamicAnchor":"t"}}}}`, `[null]`, `[1]`},
	} {
		s := mustParse(t, JSON, "{"+c[0]+"}")
		if good, bad := s.Validate(Payload{data: []byte(c[1])}, nil), s.Validate(Payload{data: []byte(c[2])}, nil); good != nil || bad == nil {
			t.Errorf("%v: got %v and %v", c, good, bad)
		}
	}
}

func TestMessageIndexesAndHeaders(t *testing.T) {
	s := mustParse(t, Protobuf, proto3+"package p; message A {} message B { map<bool,bool> m=1; message C { bool on=1; } }")
	data, _ := s.Encode(nil, []byte(`{"on":true}`), "B.C")
	equal(t, "encoded", string(data), "\x04\x02\x00\x08\x01")
	id, payload, _ := Unframe([]byte("\x08\x01"), []byte("\x010123456789abcdef\x04\x02\x00"))
	decoded, _ := s.Decode(payload)
	equal(t, "record", id.String()+" "+s.RecordName(payload)+" "+string(decoded), `30313233-3435-3637-3839-616263646566 p.B.C {"on":true}`)
	equal(t, "first message", s.RecordName(Payload{}), "p.A")
	_, _, err := Unframe([]byte("\x00\x00\x00\x01"), nil)
	wantError(t, err, ErrNoSchemaID.Error())
}

func TestBinaryRecordsAreCheckedWithoutAllocation(t *testing.T) {
	racetest.Skip(t, "counts allocations")
	for _, c := range values {
		s := mustParse(t, c.format, c.schema)
		data, _ := s.Encode(AppendID(nil, 1), []byte(c.input), "")
		if n := testing.AllocsPerRun(20, func() {
			_, payload, _ := Unframe(data, nil)
			if s.RecordName(payload); c.format != JSON {
				_ = s.Validate(payload, nil)
			}
		}); n > 0 {
			t.Errorf("%v allocations for %s", n, c.input)
		}
	}
}

func FuzzPayload(f *testing.F) {
	var schemas []*Schema
	for i, c := range values {
		schemas = append(schemas, mustParse(f, c.format, c.schema))
		data, _ := schemas[i].Encode(AppendID(nil, int32(i)), []byte(c.input), "")
		f.Add(data)
		f.Add(append(AppendID(nil, int32(i)), c.input...))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		id, payload, _ := Unframe(data, nil)
		s := schemas[uint32(id.Number)%uint32(len(schemas))]
		invalid := s.Validate(payload, nil)
		if decoded, err := s.Decode(payload); err == nil && (!json.Valid(decoded) || invalid != nil && s.Format() != JSON) {
			t.Errorf("decoded as %s; Validate returns %v", decoded, invalid)
		}
		if encoded, err := s.Encode(nil, payload.data, ""); err == nil && s.Validate(Payload{data: encoded}, nil) != nil {
			t.Errorf("encoded as the invalid %x", encoded)
		}
	})
}
