package integration

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

// startWithStored starts a node whose topic _schemas has a record for each line, as another registry or release has left it.
func startWithStored(t *testing.T, lines string) registries {
	c := startRegistries(t, rig.Options{Nodes: 1, Topics: []rig.Topic{{Name: ids.SchemasTopic}}})
	var records []*kgo.Record
	for line := range strings.Lines(quoteSchemas(lines)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		records = append(records, &kgo.Record{Topic: ids.SchemasTopic, Key: []byte(key), Value: []byte(value)})
	}
	c.Must(c.Client.ProduceSync(c.Ctx, records...).FirstErr())
	return c
}

func storedVersion(subject string, version, id int, fields string) string {
	return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1} {"id":%d,%s}`+"\n", subject, version, id, fields)
}

func TestRulesGetDefaultsAndChecks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		for _, rules := range []string{
			`"domainRules":[{"name":"r","type":"CEL","mode":"SIDEWAYS"}]`, `"domainRules":[{"name":"r","type":"CEL","mode":"write"}]`,
			`"domainRules":[{"name":"r","type":"CEL","mode":"UPGRADE"}]`, `"migrationRules":[{"name":"r","type":"CEL"}]`,
			`"encodingRules":[{"name":"r","type":"CEL","kind":"MASK"}]`, `"domainRules":[{"name":"r"}]`, `"domainRules":[{"name":"a b","type":"CEL"}]`,
			`"domainRules":[{"name":"r","type":"CEL","mode":"READ","onFailure":"NONE,ERROR"}]`, `"enableAt":"CLIENTS"`,
			`"domainRules":[{"name":"r","type":"CEL"}],"encodingRules":[{"name":"r","type":"CEL"}]`,
		} {
			c.expect(strings.ReplaceAll(`POST /subjects/s/versions {"schema":«"int"»,"ruleSet":{RULES}} → 422 …42210…
				PUT /config {"overrideRuleSet":{RULES}} → 422 …42210…`, "RULES", rules))
		}
		c.expect(strings.NewReplacer("SENT", `{"domainRules":[{"name":"r","type":"CEL"}]}`, "SERVED", `"name":"r","kind":"TRANSFORM","mode":"WRITEREAD"`).Replace(`
			POST /subjects/s/versions {"schema":«"int"»,"ruleSet":SENT} → 200 {"version":1,…SERVED…
			POST /subjects/s/versions {"schema":«"int"»,"ruleSet":{"domainRules":[{SERVED,"type":"CEL"}]}} → 200 {"version":1,…
			PUT /config/d {"defaultRuleSet":SENT} → 200 …
			GET /config/d → 200 …SERVED…
			POST /subjects/d/versions {"schema":«"int"»} → 200 {"version":1,"id":1,…SERVED…`))
	})
}

func TestStoredRulesAreServedSoThatSerializersRunThem(t *testing.T) {
	const rules = `{"domainRules":[{"name":"mask it","type":"CEL"},{"name":"b","mode":"write","type":"CEL"},{"name":"c","mode":"WRITES","type":"CEL"}],"enableAt":"client"}`
	guid := schemas.ID{GUID: md5.Sum([]byte(`"int"` + "\x01mask itCELbwriteCELcWRITESCELclient")), IsGUID: true}
	rig.Run(t, func(t *testing.T) {
		c := startWithStored(t, storedVersion("s", 1, 5, `"schema":«"int"»,"ruleSet":`+rules)+`{"keytype":"CONFIG","subject":"d","magic":0} {"defaultRuleSet":`+rules+"}")
		c.expect(strings.NewReplacer("RULES", rules, "GUID", guid.String(),
			"SERVED", `…"kind":"TRANSFORM","mode":"WRITEREAD"…"mode":"WRITE",…"mode":"WRITEREAD"…"enableAt":"CLIENT"…`).Replace(`
			GET /subjects/s/versions/latest → 200 …GUID"SERVED
			GET /schemas/ids/5 → 200 SERVED
			POST /subjects/s/versions {"schema":«"int"»,"ruleSet":RULES} → 200 {"version":1,"id":5,SERVED
			POST /subjects/s {"schema":«"int"»} → 200 …"id":5,SERVED
			POST /subjects/s/versions {"schema":«"long"»} → 200 {"version":2,SERVED
			DELETE /subjects/s/versions/1 → 200 1
			GET /schemas/guids/GUID → 200 SERVED
			GET /config/d → 200 SERVED
			PUT /config/d {"compatibility":"FULL"} → 200 …`))
		c.CreateTopic("t", nil, []int32{1})
		if _, err := c.CommandAt(1, produce.Command(), "t", "--schema", "s"); err == nil || !strings.Contains(err.Error(), `has the rule "mask it"`) {
			t.Errorf("gregor produce would write in clear what a rule masks: %v", err)
		}
	})
}

func TestDescriptorKeepsTagsWithoutTheirImport(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1})
		c.idFor("/subjects/s/versions", `syntax = "proto3"; message M { string card = 1 [(confluent.field_meta).tags = "PII"]; }`)
		descriptor := strings.TrimPrefix(c.ask(1, "GET /schemas/ids/1/schema?format=serialized"), "200 ")
		var decoded []byte
		if err := json.Unmarshal([]byte(`"`+descriptor+`"`), &decoded); err != nil || !strings.Contains(string(decoded), "PII") {
			t.Errorf("the descriptor is %q: %v", decoded, err)
		}
	})
}

func TestValidateFields(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		startRegistries(t, rig.Options{Nodes: 1}).expect(strings.NewReplacer("RESERVES", `"metadata":{"properties":{"confluent:reserved":"a, b"}}`,
			"AVRO", `"schema":«{"type":"record","name":"R","fields":[{"name":"b","type":"int"}]}»`).Replace(`
			POST /subjects/off/versions {AVRO,RESERVES} → 200 …
			PUT /config {"validateFields":true,"compatibility":"NONE"} → 200 …
			POST /subjects/s/versions {AVRO,RESERVES} → 409 …reserved field b…
			POST /subjects/s/versions {"schemaType":"JSON","schema":«{"properties":{"a":{}}}»,RESERVES} → 409 …reserved field a…
			POST /subjects/s/versions {"schemaType":"PROTOBUF","schema":«message M {} message N { optional bool a = 1; }»,RESERVES} → 409 …reserved field a…
			POST /subjects/s/versions {"schema":«"int"»,RESERVES} → 200 …
			POST /compatibility/subjects/s/versions/latest {AVRO} → 200 {"is_compatible":false}
			POST /subjects/s/versions {"schema":«"long"»,"metadata":{"properties":{"confluent:reserved":"b"}}} → 409 …reserves the field a…
			POST /subjects/s/versions {"schema":«"long"»} → 200 {"version":2,…`))
	})
}

func TestTakeoverOfSchemasThatCannotBeParsed(t *testing.T) {
	const (
		withAddress = `"schemaType":"JSON","schema":«{"type":"object","$ref":"https://schemas.invalid/a.json"}»`
		edition     = `"schemaType":"PROTOBUF","schema":«edition = "2099"; message M {}»`
		orphan      = `"schema":«"Gone"»,"references":[{"name":"Gone","subject":"gone","version":1}]`
	)
	stored := storedVersion("t-value", 1, 1, withAddress) + storedVersion("p", 1, 2, edition+`,"deleted":true`) + storedVersion("o", 1, 3, orphan)
	for version := 1; version <= 210; version++ {
		stored += storedVersion("many", version, 10+version, fmt.Sprintf(`"schema":«{"mark": %d, "type": "int"}»`, version))
	}
	rig.Run(t, func(t *testing.T) {
		c := startWithStored(t, stored)
		c.expect(strings.NewReplacer("ADDRESS", withAddress, "EDITION", edition, "ORPHAN", orphan).Replace(`
			POST /subjects/t-value {ADDRESS} → 200 …"id":1,…
			POST /subjects/t-value/versions?normalize=true {ADDRESS} → 200 …"id":1,…
			POST /subjects/t-value {"schemaType":"JSON","schema":«{ "$ref": "https://schemas.invalid/a.json", "type": "object" }»} → 200 …"id":1,…
			POST /subjects/t-value {"schemaType":"JSON","schema":«{"$ref":"https://schemas.invalid/b.json"}»} → 422 …no address is opened…
			POST /subjects/new/versions {ADDRESS} → 422 …no address is opened…
			POST /subjects/p?deleted=true {EDITION} → 200 …"id":2,…
			POST /subjects/o/versions {ORPHAN} → 200 …"id":3,…
			POST /subjects/many/versions {"schema":«{"mark": 1, "type": "int"}»} → 200 …"id":11,"guid":…"schemaType":"AVRO",…`))

		topic := c.CreateTopic("t", map[string]string{"retention.ms": "-1"}, []int32{1})
		c.produceBatch(1, topic, batch.Options{}, "stored", withSchemaID(1, `{"a": 1}`))
		if out, err := c.CommandAt(1, consume.Command(), "t", "--decode"); out != "{\"a\":1}\n" || err != nil {
			t.Errorf("a record of such a schema is read as %q: %v", out, err)
		}
		out, err := c.CommandAt(1, cli.SchemaCommand(), "verify")
		if strings.Count(out, "\n") != 4 || !strings.Contains(out, "schemas.invalid") || err == nil || !strings.Contains(err.Error(), "3 of 213 versions") {
			t.Errorf("gregor schema verify: %v\n%s", err, out)
		}
	})
}
