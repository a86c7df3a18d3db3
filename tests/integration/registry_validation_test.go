package integration

import (
	"crypto/md5"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
)

// produceBatch sends records to partition 0, and checks the error code and the refused records against an expression.
func (c registries) produceBatch(node int, topic [16]byte, o batch.Options, want string, records ...batch.Record) {
	c.T.Helper()
	b := batch.NewBuilder(o)
	for _, r := range records {
		b.Append(1, r.Key, r.Value, r.Headers)
	}
	v, err := b.Bytes()
	c.Must(err)
	var p kmsg.ProduceResponseTopicPartition
	c.Until("the leader knows the topic", func() bool {
		req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{TopicID: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: v}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(node))
		c.Must(err)
		p = resp.Topics[0].Partitions[0]
		return !slices.Contains([]int16{kerr.UnknownTopicID.Code, kerr.UnknownTopicOrPartition.Code, kerr.NotLeaderForPartition.Code}, p.ErrorCode)
	})
	got := fmt.Sprint("stored at ", p.BaseOffset)
	if p.ErrorCode != 0 {
		got = kerr.TypedErrorForCode(p.ErrorCode).Message
	}
	for _, e := range p.ErrorRecords {
		got += fmt.Sprintf(" %d: %s", e.RelativeOffset, *e.ErrorMessage)
	}
	if !regexp.MustCompile("^" + want).MatchString(got) {
		c.T.Errorf("%v: got %s\nwant %s", o.Codec, got, want)
	}
}

func withSchemaID(id int, payload string) batch.Record {
	return batch.Record{Value: append(schemas.AppendID(nil, int32(id)), payload...)}
}

// The leader of the topic serves no registry itself.
func TestRegistryValidatesIDs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := registries{Rig: rig.Start(t, rig.Options{Nodes: 2, Controllers: 1, NodeProperties: map[int]map[string]string{1: {"gregor.registry.listener": "localhost:0"}}})}
		topic := c.CreateTopic("t", map[string]string{"confluent.value.schema.validation": "true", "retention.ms": "-1"}, []int32{2})
		send := func(want string, records ...batch.Record) {
			t.Helper()
			c.produceBatch(2, topic, batch.Options{}, want, records...)
		}
		send("INVALID_RECORD 0: The value has the schema id 1,", withSchemaID(1, ""))
		c.CreateTopic(ids.SchemasTopic, nil, []int32{1})
		other := withSchemaID(c.register(1, "other-value", "other"), "")
		var good batch.Record
		for i, codec := range []batch.Codec{batch.None, batch.Gzip, batch.Snappy, batch.Lz4, batch.Zstd} {
			id := c.register(1, "t-value", i)
			good = withSchemaID(id, "any")
			c.produceBatch(2, topic, batch.Options{Codec: codec}, fmt.Sprint("stored at ", 4*i), good, batch.Record{Key: []byte("k")}, withSchemaID(id, strings.Repeat("x", 9000)), withSchemaID(2, ""))
			c.produceBatch(2, topic, batch.Options{Codec: codec}, `INVALID_RECORD 1: .*"t-value".* 3: The value has no schema id.* 4: .* id -1,`, good, other, good, batch.Record{Value: []byte{}}, withSchemaID(-1, ""))
		}
		guid := md5.Sum([]byte(`{"type":"string","mark":"0"}`))
		header := func(value []byte) []batch.Header {
			return []batch.Header{{Key: []byte(schemas.ValueHeader), Value: value}}
		}
		send("stored", batch.Record{Value: []byte("x"), Headers: header(append([]byte{1}, guid[:]...))})
		send("INVALID_RECORD 1:", good, batch.Record{Value: good.Value, Headers: header(other.Value)})

		idempotent := batch.Options{Producer: &batch.Producer{ID: 7}}
		c.produceBatch(2, topic, idempotent, "stored at 21", withSchemaID(2, ""))
		c.expect("DELETE /subjects/t-value/versions/1 → 200 1", 1)
		send("INVALID_RECORD 0: .* 1: ", other, withSchemaID(2, ""))
		c.produceBatch(2, topic, idempotent, "stored at 21", withSchemaID(2, "")) // a retry

		c.Kill(1)
		send("NOT_ENOUGH_REPLICAS$", withSchemaID(99, ""))
		send("stored", good)
		// A batch that could not be checked keeps its place before the next one of its producer.
		c.produceBatch(2, topic, batch.Options{Producer: &batch.Producer{ID: 8}}, "NOT_ENOUGH_REPLICAS$", withSchemaID(99, ""))
		c.produceBatch(2, topic, batch.Options{Producer: &batch.Producer{ID: 8, Sequence: 1}}, "NOT_ENOUGH_REPLICAS$", good)
	})
}

func TestRegistryValidatesNamesAndPayloads(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{})
		topic := c.CreateTopic("t", map[string]string{"confluent.key.schema.validation": "true", "confluent.value.schema.validation": "true", "gregor.schema.payload.validation": "true",
			"confluent.key.subject.name.strategy": configs.RecordNameStrategy, "confluent.value.subject.name.strategy": configs.TopicRecordNameStrategy}, []int32{1})
		c.expect(`POST /subjects/t-A/versions {"schema":«{"type":"record","name":"A","fields":[{"name":"s","type":"string"}]}»} → 200 …
			POST /subjects/t-p.B/versions {"schemaType":"PROTOBUF","schema":«syntax="proto3"; package p; message B { int32 n = 1; } message C {}»} → 200 …
			POST /subjects/K/versions {"schemaType":"JSON","schema":«{"title":"K","required":["id"]}»} → 200 …`)
		key := func(id int, payload string) batch.Record { return batch.Record{Key: withSchemaID(id, payload).Value} }
		good := []batch.Record{withSchemaID(1, "\x02a"), withSchemaID(2, "\x00\x08\x01"), key(3, `{"id":1}`)}
		c.produceBatch(1, topic, batch.Options{Codec: batch.Lz4}, "stored", good...)
		for want, bad := range map[string]batch.Record{"value does not match schema 1": withSchemaID(1, "\x08a"), "value does not match schema 2": withSchemaID(2, "\x00\x08"),
			`value .*"t-p.C"`: withSchemaID(2, "\x02\x02"), "key does not match schema 3.*id": key(3, "{}"), `key .*subject "A"`: key(1, "\x02a"), "key .*does not know": key(4, "")} {
			c.produceBatch(1, topic, batch.Options{}, "INVALID_RECORD 3: The "+want, append(good, bad)...)
		}
	})
}
