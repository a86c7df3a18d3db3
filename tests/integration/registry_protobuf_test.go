package integration

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli/consume"
)

var validatesPayloads = map[string]string{"confluent.value.schema.validation": "true", "gregor.schema.payload.validation": "true", "retention.ms": "-1"}

// protoFile is a compiled file. In each of its messages, field 1 is a bool whose name no other message uses.
type protoFile struct {
	text string
	protoreflect.FileDescriptor
}

func compileProto(t *testing.T, text string) protoFile {
	sources := protocompile.SourceAccessorFromMap(map[string]string{"shop.proto": text})
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: sources}}
	files, err := compiler.Compile(t.Context(), "shop.proto")
	rig.Must(t, err)
	return protoFile{text, files[0]}
}

func (f protoFile) descriptor(name string) string {
	file := protodesc.ToFileDescriptorProto(f)
	file.Name = &name
	encoded, _ := proto.Marshal(file) // it has no required fields
	return base64.StdEncoding.EncodeToString(encoded)
}

// eachMessage calls visit with the indexes and the first field of each message that can be a record.
func eachMessage(level protoreflect.MessageDescriptors, outer []int, countsEntries bool, visit func([]int, protoreflect.Name)) {
	index := 0
	for i := range level.Len() {
		m := level.Get(i)
		if !m.IsMapEntry() {
			path := append(slices.Clone(outer), index)
			visit(path, m.Fields().ByNumber(1).Name())
			eachMessage(m.Messages(), path, countsEntries, visit)
		}
		if countsEntries || !m.IsMapEntry() {
			index++
		}
	}
}

// protoWriter is the way in which a serializer names its schema, and counts its messages.
type protoWriter struct {
	library, query, fileName string
	countsEntries            bool
}

var (
	pythonWriter = protoWriter{"python/2.16", "", "shop.proto", true}
	protoWriters = []protoWriter{pythonWriter, {"python/2.16", "?normalize=True", "shop.proto", true},
		{"javascript/1.9", "", "shop.proto", false}, {"java/8.5", "?normalize=true", "default", false}}
)

// idFor sends a schema to a path, and returns the id of the answer.
func (c registries) idFor(path, schema string) int {
	c.T.Helper()
	var reply struct{ ID int }
	got := c.ask(1, fmt.Sprintf(`POST %s {"schemaType":"PROTOBUF","schema":%q}`, path, schema))
	if json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &reply) != nil {
		c.T.Fatalf("%s: %s", path, got)
	}
	return reply.ID
}

// writeEachMessage returns the names of the fields that it has set, one for each record.
func (c registries) writeEachMessage(topic [16]byte, id int, f protoFile, countsEntries bool) (fields []string) {
	c.T.Helper()
	var records []batch.Record
	eachMessage(f.Messages(), nil, countsEntries, func(path []int, field protoreflect.Name) {
		indexes := binary.AppendVarint(nil, int64(len(path)))
		for _, i := range path {
			indexes = binary.AppendVarint(indexes, int64(i))
		}
		records, fields = append(records, withSchemaID(id, string(indexes)+"\x08\x01")), append(fields, string(field))
	})
	c.produceBatch(1, topic, batch.Options{}, "stored", records...)
	return fields
}

func (c registries) wantFields(topic string, fields []string) {
	c.T.Helper()
	out, err := c.CommandAt(1, consume.Command(), topic, "--decode")
	c.Must(err)
	lines := strings.Fields(out)
	for i, field := range fields {
		if i >= len(lines) || !strings.Contains(lines[i], `"`+field+`":true`) {
			c.T.Fatalf("%s: record %d should have the field %s:\n%s", topic, i, field, out)
		}
	}
}

const mapFirst = `syntax = "proto3"; package shop;
	message Order { bool order = 1; map<string, string> labels = 2; message Paid { bool paid = 1; } enum State { NEW = 0; }
		message Refunded { bool refunded = 1; } message Lost { bool lost = 1; } }`

func TestProtobufRecordsAreReadAsWritten(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		for i, text := range []string{mapFirst,
			`syntax = "proto3"; enum E { Z = 0; } message A { bool a = 1; message B { bool b = 1; map<bool, A> m = 2; message C { bool c = 1; } }
				map<bool, bool> n = 3; message D { bool d = 1; } map<bool, B> o = 2; message F { bool f = 1; } } message G { bool g = 1; }`,
			`syntax = "proto2"; message A { optional bool a = 1; optional group B = 5 { optional bool b = 1; message C { optional bool c = 1; } }
				map<bool, bool> m = 4; message D { optional bool d = 1; } oneof o { group E = 3 { optional bool e = 1; } } extensions 9; }
				extend A { optional group F = 9 { optional bool f = 1; } } message G { optional bool g = 1; }`,
		} {
			f, name := compileProto(t, text), fmt.Sprint("t", i)
			topic, subject := c.CreateTopic(name, validatesPayloads, []int32{1}), "/subjects/"+name+"-value"
			ofText := c.idFor(subject+"/versions", text)
			var fields []string
			for _, w := range protoWriters {
				client := c.with("Confluent-Client-Version", w.library)
				id := client.idFor(subject+"/versions"+w.query, f.descriptor(w.fileName))
				for _, path := range []string{subject, subject + "/versions"} {
					if again := client.idFor(path+w.query, f.descriptor(w.fileName)); again != id {
						t.Errorf("%s, %v: first the id %d, and then %d", path, w, id, again)
					}
				}
				fields = append(fields, c.writeEachMessage(topic, id, f, w.countsEntries)...)
			}
			c.wantFields(name, fields)
			if again := c.idFor(subject+"/versions", text); again != ofText {
				t.Errorf("the text had the id %d, and now has %d", ofText, again)
			}
		}
	})
}

// Java's serializer sends a text that has the map entries as messages. It counts them unless it asks for normalization.
func TestProtobufRecordsOfJavaAreReadAsWritten(t *testing.T) {
	ofJava := strings.Replace(mapFirst, "map<string, string> labels = 2;", `repeated .shop.Order.LabelsEntry labels = 2;
		message LabelsEntry { option map_entry = true; string key = 1; string value = 2; }`, 1)
	rig.Run(t, func(t *testing.T) {
		c, f := startRegistries(t, rig.Options{Nodes: 1}), compileProto(t, mapFirst)
		topic := c.CreateTopic("t", validatesPayloads, []int32{1})
		const path = "/subjects/t-value/versions"
		fields := c.writeEachMessage(topic, c.idFor(path, ofJava), f, true)
		fields = append(fields, c.writeEachMessage(topic, c.idFor(path+"?normalize=true", ofJava), f, false)...)
		c.expect(`PUT /config {"normalize":true} → 200 …`)
		fields = append(fields, c.writeEachMessage(topic, c.idFor("/subjects/t-value", ofJava), f, true)...)
		fields = append(fields, c.writeEachMessage(topic, c.idFor(path, mapFirst), f, false)...)
		c.wantFields("t", fields)
	})
}

func TestLookUpOfADescriptorWithOtherIndexes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, f := startRegistries(t, rig.Options{Nodes: 1}), compileProto(t, mapFirst)
		body := fmt.Sprintf(`{"schemaType":"PROTOBUF","schema":%q}`, f.descriptor("shop.proto"))
		c.idFor("/subjects/s/versions", mapFirst)
		c.idFor("/subjects/shop.proto/versions", mapFirst)
		c.expect(strings.ReplaceAll(`POST /subjects/s BODY → 404 …40403…version 1 numbers its nested messages differently…With normalize…misread without an error…
			POST /subjects/s?normalize=true BODY → 200 …"id":1,…
			POST /subjects/shop.proto BODY → 200 …"id":1,…
			POST /subjects/shop.proto/versions BODY → 200 …"id":1,…`, "BODY", body))

		// With one nested message, either way of counting can mean only that one.
		f = compileProto(t, `syntax = "proto3"; message A { bool a = 1; map<bool, bool> m = 2; message B { bool b = 1; } }`)
		topic := c.CreateTopic("t", validatesPayloads, []int32{1})
		c.idFor("/subjects/t-value/versions", f.text)
		c.wantFields("t", c.writeEachMessage(topic, c.idFor("/subjects/t-value", f.descriptor("a.proto")), f, true))
	})
}

// Python counts the entry of the map also if it uses the id of a text, which does not. Java does not count it.
func TestRecordShowsWhichNestedMessageItIs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		id := c.idFor("/subjects/t-value/versions", `syntax = "proto3"; package shop; message Order { map<string, string> labels = 1;
			map<string, string> notes = 2; message Paid { int64 cents = 1; } message Refunded { string why = 1; bool all = 2; }
			message Lost { string where = 1; } message Held { fixed32 days = 1; } }`)
		for i, x := range []struct {
			what  string
			index byte
			data  string
			want  string
		}{
			{"Paid of Python", 2, "\x08\x05", `"value":{"cents":"5"},"valueSchema":{"id":1,"type":"PROTOBUF","message":"shop.Order.Paid"}`},
			{"Lost of Python, at the position of an entry", 4, "\x0a\x01x", `"value":{"where":"x"}`},
			{"Refunded of Java", 1, "\x0a\x01x", `"value":{"why":"x","all":false}`},
			{"Lost of Java, which also fits Refunded", 2, "\x0a\x01x", `"value":{"where":"x"}`},
			{"Lost of Java with a field that no message has", 2, "\x0a\x01x\x48\x01", `"value":{"where":"x"}`},
			{"Refunded of Python, or Lost with a new field", 2, "\x0a\x01x\x10\x01", "may be shop.Order.Refunded or shop.Order.Lost"},
			{"Refunded or Lost of Python", 3, "\x0a\x01x", "may be shop.Order.Refunded or shop.Order.Lost"},
			{"no message", 3, "\x09\x00\x00\x00\x00\x00\x00\x00\x00", "the data has another type than the schema"},
		} {
			name := fmt.Sprint("t", i)
			record := withSchemaID(id, string([]byte{4, 0, 2 * x.index})+x.data)
			c.produceBatch(1, c.CreateTopic(name, nil, []int32{1}), batch.Options{}, "stored", record)
			out, err := c.CommandAt(1, consume.Command(), name, "--decode", "-o", "json")
			isDecoded := strings.HasPrefix(x.want, `"value"`)
			if !strings.Contains(out, x.want) || isDecoded != (err == nil) {
				t.Errorf("%s: got %s (%v), want %s", x.what, out, err, x.want)
			}
		}
	})
}

func TestOneValueLeavesTheRestOfARecordReadable(t *testing.T) {
	field := func(number byte, content string) string {
		return string([]byte{number<<3 | 2, byte(len(content))}) + content
	}
	packed := func(typ, content string) string { return field(2, field(1, "x/"+typ)+field(2, content)) }
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		topic := c.CreateTopic("t", validatesPayloads, []int32{1})
		id := c.idFor("/subjects/t-value/versions", `syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
			message M { string name = 1; repeated google.protobuf.Any all = 2; google.protobuf.Timestamp at = 3; } message N { int64 n = 1; }`)
		c.produceBatch(1, topic, batch.Options{}, "stored",
			withSchemaID(id, "\x00"+field(1, "a")+packed("Unknown", "abc")+packed("N", "\x08\x07")+packed("google.protobuf.Duration", "\x08\x02")+field(3, "")),
			withSchemaID(id, "\x00"+field(1, "b")+packed("N", "\x08")),
			withSchemaID(id, "\x00"+field(1, "c")+field(3, string(binary.AppendUvarint([]byte{8}, 1800000000000)))))
		got, err := c.CommandAt(1, consume.Command(), "t", "--decode")
		if want := `{"name":"a","all":[{"@type":"x/Unknown","value":"YWJj"},{"@type":"x/N","n":"7"},{"@type":"x/google.protobuf.Duration","value":"2s"}],"at":"1970-01-01T00:00:00Z"}
{"name":"b","all":[{"@type":"x/N","value":"CA=="}]}
{"name":"c","all":[],"at":{"seconds":"1800000000000","nanos":0}}
`; got != want || err != nil {
			t.Errorf("got %v and\n%s", err, got)
		}
	})
}
