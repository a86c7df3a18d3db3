package schemas

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func mustParse(t testing.TB, format Format, text string, references ...Reference) *Schema {
	t.Helper()
	s, err := Parse(format, text, references)
	if err != nil {
		t.Fatalf("%v\n%.2000s", err, text)
	}
	return s
}

func equal(t testing.TB, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s (-want +got):\n%s", what, cmp.Diff(want, got))
	}
}

func wantError(t testing.TB, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Errorf("got the error %v, want one with %q", err, part)
	}
}

var printed = []struct {
	format                  Format
	input, text, normalized string
}{
	{Avro, `{"type": "string"} // a comment`, `"string"`, `"string"`},
	{Avro, `{"z":1e7,"a":"/*é\u001f*/","aliases":["shop.B","A"],"name":"shop.Order","type":"record","fields":[
		{"default":1,"type":"double","name":"n","order":"ascending"},{"name":"next","type":["null","shop.Order"]}]}`,
		`{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"n","type":"double","default":1},{"name":"next","type":["null","Order"]}],"z":1.0E7,"a":"/*é\u001F*/","aliases":["B","A"]}`,
		`{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"n","type":"double","default":1.0},{"name":"next","type":["null","Order"]}],"a":"/*é\u001F*/","z":1.0E7,"aliases":["A","B"]}`},
	{Avro, `{"a":1,"scale":2,"precision":4,"logicalType":"decimal","type":"bytes"}`,
		`{"type":"bytes","a":1,"scale":2,"precision":4,"logicalType":"decimal"}`, `{"type":"bytes","logicalType":"decimal","precision":4,"scale":2,"a":1}`},
	{JSON, `{ "type": "number", "maximum": 1e3, "enum": [1.50, 0.00000001, "<"] }`,
		`{"type":"number","maximum":1E+3,"enum":[1.50,1E-8,"<"]}`, `{"enum":[1.50,1E-8,"<"],"maximum":1E+3,"type":"number"}`},
	{Protobuf, `syntax="proto3"; option java_package="x"; import "google/type/date.proto"; import "confluent/meta.proto"; package shop;
		enum State { NEW=0; DONE=2; PAID=1 [deprecated=true]; } // a comment
		message Order { oneof pay { string card=5; } map<string,Line> lines=2; reserved 9, 7 to 8; message Line {}
		  optional google.type.Date day=1 [json_name="d", (confluent.field_meta).tags="PII", (confluent.field_meta).doc="it's"]; }
		service Shop { rpc Buy(Order) returns (stream Order); }`, `syntax = "proto3";
package shop;

import "google/type/date.proto";
import "confluent/meta.proto";

option java_package = "x";

message Order {
  reserved 9, 7 to 8;

  map<string, Line> lines = 2;
  optional google.type.Date day = 1 [
    (confluent.field_meta).tags = "PII",
    (confluent.field_meta).doc = "it\'s",
    json_name = "d"
  ];

  oneof pay {
    string card = 5;
  }

  message Line {}
}
enum State {
  NEW = 0;
  DONE = 2;
  PAID = 1 [deprecated = true];
}

service Shop {
  rpc Buy (Order) returns (stream Order);
}
`, `syntax = "proto3";
package shop;

import "confluent/meta.proto";
import "google/type/date.proto";

option java_package = "x";

message Order {
  reserved 7 to 8;
  reserved 9;

  optional .google.type.Date day = 1 [
    (confluent.field_meta) = {
      doc: "it\'s",
      tags: "PII"
    },
    json_name = "d"
  ];
  map<string, .shop.Order.Line> lines = 2;

  oneof pay {
    string card = 5;
  }

  message Line {}
}
enum State {
  NEW = 0;
  PAID = 1 [deprecated = true];
  DONE = 2;
}

service Shop {
  rpc Buy (.shop.Order) returns (stream .shop.Order);
}
`},
	{Protobuf, `syntax="proto2"; message A { optional group G=2 { required int32 n=1 [default=0x10]; } extensions 20 to max, 10; } extend A { optional bytes b=10 [default="\xff"]; }`,
		"syntax = \"proto2\";\n\nmessage A {\n  optional group G = 2 {\n    required int32 n = 1 [default = 0x10];\n  }\n\n  extensions 20 to max, 10;\n}\n\nextend A {\n  optional bytes b = 10 [default = \"\\377\"];\n}\n",
		"\nmessage A {\n  optional group G = 2 {\n    required int32 n = 1 [default = 16];\n  }\n\n  extensions 10;\n  extensions 20 to max;\n}\n\nextend .A {\n  optional bytes b = 10 [default = \"\\377\"];\n}\n"},
}

func TestPrintedForms(t *testing.T) {
	for _, c := range printed {
		s := mustParse(t, c.format, c.input)
		equal(t, "text", s.Text(), c.text)
		equal(t, "normalized", s.Normalized(), c.normalized)
		if c.format != Protobuf {
			continue
		}
		serialized := s.Formatted("serialized")
		if strings.Contains(serialized, " ") {
			t.Errorf("not base64: %s", serialized)
		}
		stored := mustParse(t, Protobuf, mustParse(t, Protobuf, serialized).Text())
		equal(t, "normalized descriptor", stored.Normalized(), c.normalized)
		equal(t, "differences of the descriptor", kinds(Compare(stored, s, Comparison{}))+kinds(Compare(s, stored, Comparison{})), "")
		if err := stored.Check(); err != nil {
			t.Error(err)
		}
	}
}

// Each pair has a text as people write it, and the same file with what protoc keeps of it in a descriptor.
func TestNormalizedTextHasOnlyWhatADescriptorKeeps(t *testing.T) {
	const options = proto3 + `import "google/protobuf/descriptor.proto"; extend google.protobuf.FileOptions { O o = 5000; }
		message O { map<string,O> m=1; string s=2; bool b=3; E e=4; float f=5; optional int32 n=6; repeated int32 r=7; enum E {ZERO=0; ONE=1;} } option (o)=`
	meta := func(option string) string {
		return message("bytes a=1 ["+option+"];") + `import "confluent/meta.proto";`
	}
	for _, c := range [][2]string{
		{meta(`(confluent.field_meta)={params:[{key:"scale" value:"2"},{key:"precision" value:"8"}] doc:""}`),
			meta(`(confluent.field_meta).params={key:"precision" value:"8"}, (confluent.field_meta).params={key:"scale" value:"2"}`)},
		{options + `{m:{key:"b" value:{s:"" b:false e:ZERO f:0.0}} m:{key:"a" value:{f:0.123456789012}}};`, options + `{m:{key:"a" value:{f:0.12345679}} m:{key:"b" value:{}}};`},
		{`message M { optional float f=1 [default=3.14159265358979]; }`, `message M { optional float f=1 [default=3.14159274]; }`},
		{`message M { extensions 1 [verification=UNVERIFIED]; }`, `message M { extensions 1; }`},
	} {
		written := mustParse(t, Protobuf, c[0])
		equal(t, "text", written.Normalized(), mustParse(t, Protobuf, c[1]).Normalized())
		equal(t, "descriptor", written.Normalized(), mustParse(t, Protobuf, written.Formatted("serialized")).Normalized())
	}
	for _, encoded := range []string{"{n:0};", "{r:0};", "{e:ONE};"} {
		if mustParse(t, Protobuf, options+encoded).Normalized() == mustParse(t, Protobuf, options+"{};").Normalized() {
			t.Errorf("%s equals an empty option", encoded)
		}
	}
}

func TestReferences(t *testing.T) {
	const id = `{"type":"fixed","name":"Id","namespace":"a","size":1}`
	s := mustParse(t, Avro, `["null","a.Id"]`, Reference{"a.Id", id}, Reference{"again", id})
	equal(t, "text", s.Text(), `["null","a.Id"]`)
	equal(t, "resolved", s.Formatted("resolved"), `["null",`+id+`]`)
	equal(t, "Avro", roundTrip(t, s, `"x"`, ""), `"x"`)

	s = mustParse(t, JSON, `{"$id":"urn:a","items":{"$ref":"b.json#/definitions/n"}}`, Reference{"b.json", `{"definitions":{"n":{"type":"integer"}}}`})
	wantError(t, s.Validate(Payload{data: []byte(`[1,"2"]`)}, nil), `1: the value violates "type"`)

	withB := func(field string) *Schema {
		return mustParse(t, Protobuf, proto3+`import "b.proto"; message A { b.B b = 1 [(unknown) = 1]; }`, Reference{"b.proto", proto3 + "package b; message B {" + field + "}"})
	}
	s = withB("int32 n = 1;")
	equal(t, "Protobuf", roundTrip(t, s, `{"b":{"n":1}}`, ""), `{"b":{"n":1}}`)
	equal(t, "differences", kinds(Compare(s, withB("string n = 1;"), Comparison{})), "FIELD_SCALAR_KIND_CHANGED FIELD_NAMED_TYPE_CHANGED")
	equal(t, "ignore_extensions", s.Formatted("ignore_extensions"), strings.Replace(s.Text(), " [(unknown) = 1]", "", 1))
}

func TestImportOfOptionsNeedsNoReference(t *testing.T) {
	s := mustParse(t, Protobuf, message("google.type.Date d=1 [(validate.rules).message.required=true];")+
		`import "validate/validate.proto"; import public "google/type/date.proto"; import "google/type/date.proto";`)
	if err := s.Check(); err != nil {
		t.Error(err)
	}
	const value = `{"d":{"year":1,"month":2,"day":3}}`
	equal(t, "value", roundTrip(t, s, value, ""), value)
	equal(t, "descriptor", mustParse(t, Protobuf, s.Formatted("serialized")).Text(),
		"syntax = \"proto3\";\n\nimport public \"google/type/date.proto\";\n\nmessage M {\n  .google.type.Date d = 1;\n}\n")
}

// FuzzSchema checks that each printed form of a schema is the same schema again.
func FuzzSchema(f *testing.F) {
	for _, c := range printed {
		f.Add(c.input)
		f.Add(mustParse(f, c.format, c.input).Formatted("serialized"))
	}
	for _, c := range values {
		f.Add(c.schema)
	}
	for _, c := range changes {
		f.Add(c.new)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, format := range []Format{Avro, JSON, Protobuf} {
			s, err := Parse(format, text, nil)
			if err != nil || s.Check() != nil {
				continue
			}
			equal(t, "text", mustParse(t, format, s.Text()).Text(), s.Text())
			normalized := mustParse(t, format, s.Normalized())
			equal(t, "normalized", normalized.Normalized(), s.Normalized())
			equal(t, "differences", kinds(Compare(normalized, s, Comparison{})), kinds(Compare(s, s, Comparison{})))
			s.Formatted("serialized")
			_, _ = s.Encode(nil, []byte(`{"a":[1,"b",{}]}`), "")
		}
	})
}
