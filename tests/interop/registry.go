package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"

	"github.com/bufbuild/protocompile"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"

	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig/clients"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// orderTopic has orders in one format. The programs of clients.Serializers read a list of them as JSON, and print it after
// the word "result". With the argument "write" they set Records, and with "read" they decode these into Orders.
// "nested" sets Records to the messages inside Order, and "masked" to one that a rule has changed.
type orderTopic struct {
	Name   string         `json:"name"`
	Format schemas.Format `json:"format"`
	// Order references Item under the name Reference, which is also its subject. The programs get Protobuf as descriptors.
	Reference string         `json:"reference"`
	Item      string         `json:"item"`
	Order     string         `json:"order"`
	Records   []orderRecord  `json:"records"`
	Orders    []decodedOrder `json:"orders"`
}

type orderRecord struct {
	Value  []byte `json:"value"`
	Header []byte `json:"header"` // with a GUID, or nil
}

type decodedOrder struct {
	By   string
	Item struct{ Count int }
}

var orderTopics = []orderTopic{
	{Name: "avro", Format: schemas.Avro, Reference: "shop.Item",
		Item:  `{"type": "record", "name": "shop.Item", "fields": [{"name": "count", "type": "int"}]}`,
		Order: `{"type": "record", "name": "shop.Order", "fields": [{"name": "by", "type": "string"}, {"name": "item", "type": "shop.Item"}]}`},
	{Name: "json", Format: schemas.JSON, Reference: "item.json",
		Item:  `{"type": "object", "properties": {"count": {"type": "integer"}}, "required": ["count"]}`,
		Order: `{"title": "Order", "type": "object", "properties": {"by": {"type": "string"}, "item": {"$ref": "item.json"}}}`},
	{Name: "protobuf", Format: schemas.Protobuf, Reference: "shop/item.proto",
		Item:  `syntax = "proto3"; package shop; message Item { int32 count = 1; }`,
		Order: `syntax = "proto3"; package shop; import "shop/item.proto"; message Order { string by = 1; Item item = 2; }`},
}

func (s *suite) schemaRegistry() {
	if *against != "apache" {
		s.run("registry/serializers", serializersReadEachOther)
	}
}

// serializersReadEachOther carries the bytes of three libraries through topics that validate ids and payloads.
func serializersReadEachOther(t *c) {
	python, javascript, err := clients.Serializers(t.cache)
	t.check(err)
	t.srv, err = node.Run(t.ours, map[string]string{"gregor.registry.listener": "127.0.0.1:0"})
	t.check(err)
	defer t.srv.Close()
	ctx, cancel := limited()
	defer cancel()
	x := &orderExchange{c: t, ctx: ctx, producer: t.kgo()}
	defer x.producer.Close()
	t.soon(func() { x.url = t.find(t.srv.Output(), `Schema registry.*"url": "([^"]+)"`) })
	x.registry, err = sr.NewClient(sr.URLs(x.url))
	t.check(err)
	topics := slices.Clone(orderTopics)
	for i, o := range topics {
		t.topic(o.Name, 1)
		t.mustRun("config set topic " + o.Name + " confluent.value.schema.validation=true gregor.schema.payload.validation=true")
		x.produce(o.Name, x.writeWithFranz(o))
		if o.Format == schemas.Protobuf {
			topics[i].Item, topics[i].Order = x.descriptor(o.Reference, o.Item), x.descriptor("order.proto", o.Order, schemas.Reference{Name: o.Reference, Text: o.Item})
		}
	}
	for _, o := range append(x.call(python, "write", topics), x.call(javascript, "write", topics)...) {
		x.produce(o.Name, o.Records...)
	}
	for i, o := range topics {
		var byFranz []decodedOrder
		for _, r := range t.committedAtLeast(o.Name, 5) {
			record := orderRecord{Value: r.Value}
			if len(r.Headers) > 0 {
				record.Header = r.Headers[0].Value
			} else {
				byFranz = append(byFranz, x.readWithFranz(r.Value))
			}
			topics[i].Records = append(topics[i].Records, record)
		}
		t.wants(fmt.Sprint(byFranz), regexp.QuoteMeta("[{franz-go {3}} {python {3}} {javascript {3}}]"))
		if versions, err := x.registry.SubjectVersions(ctx, o.Name+"-value"); len(versions) != 1 {
			t.fatalf("%s: one schema has become the versions %v: %v", o.Name, versions, err)
		}
	}
	for _, o := range append(x.call(python, "read", topics), x.call(javascript, "read", topics)...) {
		t.wants(fmt.Sprint(o.Orders), regexp.QuoteMeta("[{franz-go {3}} {python {3}} {python {3}} {javascript {3}} {javascript {3}}]"))
	}
	x.writeNestedMessages(python, javascript)
	x.maskWithoutMode(python)
}

// writeNestedMessages checks the message indexes. The map and the group shift them in another way for each library.
func (x *orderExchange) writeNestedMessages(python, javascript []string) {
	const text = `syntax = "proto2"; package shop; message Order { map<string, string> labels = 1; message Paid { optional bool paid = 1; }
		optional group Held = 2 { optional bool held = 1; } enum State { NEW = 0; } message Lost { optional bool lost = 1; } }`
	x.topic("nested", 1)
	x.mustRun("config set topic nested confluent.value.schema.validation=true gregor.schema.payload.validation=true")
	_, err := x.registry.CreateSchema(x.ctx, "nested-value", sr.Schema{Type: sr.TypeProtobuf, Schema: text})
	x.check(err)
	topics := []orderTopic{{Name: "nested", Order: x.descriptor("nested.proto", text)}}
	for _, program := range [][]string{python, javascript} {
		x.produce("nested", x.call(program, "nested", topics)[0].Records...)
	}
	const eachMessage = `\{"paid":true\}\s+\{"held":true\}\s+\{"lost":true\}\s+`
	x.wants(x.mustRun("consume nested --decode --registry "+x.url), "("+eachMessage+"){4}")
}

// maskWithoutMode checks that a serializer runs a rule that was registered without a kind and a mode.
func (x *orderExchange) maskWithoutMode(python []string) {
	body := json.RawMessage(`{"schema": "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"by\",\"type\":\"string\"}]}",
		"ruleSet": {"domainRules": [{"name": "mask", "type": "MASK"}]}}`)
	x.check(x.registry.Do(x.ctx, http.MethodPost, "/subjects/masked-value/versions", body, new(sr.SubjectSchema)))
	x.wants(string(x.call(python, "masked", []orderTopic{{Name: "masked"}})[0].Records[0].Value), `\*\*\*$`)
}

type orderExchange struct {
	*c
	ctx      context.Context
	url      string
	registry *sr.Client
	producer *kgo.Client
}

func (x *orderExchange) call(program []string, action string, topics []orderTopic) (results []orderTopic) {
	input, err := json.Marshal(topics)
	x.check(err)
	out, err := x.exec(exec.Command(program[0], program[1], x.url, action), string(input))
	x.check(err)
	x.check(json.Unmarshal([]byte(x.find(out, `(?m)^result (.*)`)), &results))
	return results
}

func (x *orderExchange) produce(topic string, records ...orderRecord) {
	for _, r := range records {
		record := &kgo.Record{Topic: topic, Value: r.Value}
		if r.Header != nil {
			record.Headers = []kgo.RecordHeader{{Key: schemas.ValueHeader, Value: r.Header}}
		}
		x.check(x.producer.ProduceSync(x.ctx, record).FirstErr())
	}
}

// descriptor does the work of protoc.
func (x *orderExchange) descriptor(name, text string, imports ...schemas.Reference) string {
	sources := map[string]string{name: text}
	for _, r := range imports {
		sources[r.Name] = r.Text
	}
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)}}
	files, err := compiler.Compile(x.ctx, name)
	x.check(err)
	encoded, err := proto.Marshal(protodesc.ToFileDescriptorProto(files[0]))
	x.check(err)
	return base64.StdEncoding.EncodeToString(encoded)
}

// codec fetches a schema with franz-go, which leaves the payloads to its user.
func (x *orderExchange) codec(id int) *schemas.Schema {
	order, err := x.registry.SchemaByID(x.ctx, id)
	x.check(err)
	ref := order.References[0]
	item, err := x.registry.SchemaByVersion(x.ctx, ref.Subject, ref.Version)
	x.check(err)
	schema, err := schemas.Parse(schemas.Format(order.Type.String()), order.Schema, []schemas.Reference{{Name: ref.Name, Text: item.Schema.Schema}})
	x.check(err)
	return schema
}

func (x *orderExchange) writeWithFranz(o orderTopic) orderRecord {
	var format sr.SchemaType
	x.check(format.UnmarshalText([]byte(o.Format)))
	item, err := x.registry.CreateSchema(x.ctx, o.Reference, sr.Schema{Type: format, Schema: o.Item})
	x.check(err)
	order, err := x.registry.CreateSchema(x.ctx, o.Name+"-value", sr.Schema{Type: format, Schema: o.Order,
		References: []sr.SchemaReference{{Name: o.Reference, Subject: item.Subject, Version: item.Version}}})
	x.check(err)
	value, err := new(sr.ConfluentHeader).AppendEncode(nil, order.ID, nil)
	x.check(err)
	value, err = x.codec(order.ID).Encode(value, []byte(`{"by": "franz-go", "item": {"count": 3}}`), "")
	x.check(err)
	return orderRecord{Value: value}
}

func (x *orderExchange) readWithFranz(value []byte) (order decodedOrder) {
	id, _, err := new(sr.ConfluentHeader).DecodeID(value)
	x.check(err)
	_, payload, err := schemas.Unframe(value, nil)
	x.check(err)
	text, err := x.codec(id).Decode(payload)
	x.check(err)
	x.check(json.Unmarshal(text, &order))
	return order
}
