package integration

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/cli/produce"
)

const shopOrder = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"}]}`

func TestForbiddenIDBlocksNoPartition(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := securedRegistries(t, rig.Options{})
		c.runAs("admin", cli.SchemaCommand(), "register shop.Order -", shopOrder, "id 1")
		c.runAs("admin", cli.SchemaCommand(), "register orders-value -", strings.Replace(shopOrder, "Order", "Own", 1), "id 2")
		c.runAs("admin", produce.Command(), "orders --schema shop.Order", `{"id":1}`, "1 record written")
		c.runAs("admin", produce.Command(), "orders --schema orders-value", `{"id":2}`, "1 record written")
		c.runAs("reader", consume.Command(), "orders --decode -o json", "",
			`"valueError":"schema 1: [^"]*--id 1 -o json[^"]*name of the subject.*"value":\{"id":2\}.*error: 1 key or value was not decoded`)
		c.runAs("admin", cli.SchemaCommand(), "get --id 1 -o json", "", `"subject":"shop.Order"`)
	})
}

func TestReaderOfATopicReadsTheSubjectsOfItsRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startRegistries(t, rig.Options{Nodes: 1, TLS: true, Topics: []rig.Topic{{Name: "orders"}},
			Users: []rig.User{{Name: "admin", Password: "secret", Super: true}, {Name: "ann", Password: "secret"}},
			ACLs: []rig.ACL{{User: "ann", Operation: "All", Resource: "Topic", Name: "orders"},
				{User: "ann", Operation: "Describe", Resource: "Topic", Name: "orders-Denied", Deny: true}}}, kgo.SASL(rig.Scram256("admin", "secret")))
		const proto = `syntax="proto3"; package shop; `
		titled := func(title string) string { return `{"title":"` + title + `"}` }
		for _, s := range [][2]string{
			{"orders-shop.Order - --type avro", shopOrder},
			{"shop.Money -", proto + "message Money { int32 n=1; }"},
			{"orders-shop.B.Paid - --reference m.proto=shop.Money", proto + `import "m.proto"; message A {} message B { message Paid { Money sum=1; } }`},
			{"orders-Note - --type json", titled("Note")},
			{"orders-eu-value - --type json", titled("eu-value")},
			{"orders-eu-Note - --type json", titled("eu-Note")},
			{"orders-eu - --type json", titled("Other")},
			{"orders-Denied - --type json", titled("Denied")},
			{"orders-Local -", proto + "message Local {}"},
			{"orders-eu-shop.Order - --type avro", shopOrder},
		} {
			c.runAs("admin", cli.SchemaCommand(), "register "+s[0], s[1], "registered")
		}
		c.runAs("admin", produce.Command(), "orders --schema orders-shop.Order", `{"id":1}`, "1 record written")
		c.runAs("admin", produce.Command(), "orders --schema orders-shop.B.Paid --schema-message shop.B.Paid", `{"sum":{"n":2}}`, "1 record written")
		c.runAs("ann", consume.Command(), "orders --decode", "", `\{"id":1\}.*"n":2`)
		c.as("ann", "secret").expect(`GET /subjects → 200 ["orders-Note","orders-shop.B.Paid","orders-shop.Order"]
			GET /subjects/orders-shop.Order/versions/latest → 200 …
			GET /schemas/ids/1/subjects → 200 ["orders-shop.Order"]
			GET /schemas/ids/5 → 403 …
			GET /subjects/orders-eu/versions/1 → 403 …
			GET /subjects/orders-eu-shop.Order/versions/1 → 403 …
			GET /subjects/orders-None/versions → 403 …
			POST /subjects/orders-shop.Order/versions {"schema":«"int"»} → 403 …
			PUT /config/orders-shop.Order {"compatibility":"NONE"} → 403 …
			DELETE /subjects/orders-shop.Order → 403 …`)
	})
}

// Serializers disagree on whether a map field takes a message index. Confluent's serializer for Python counts maps, the
// one for JavaScript does not, and the one for Java counts them only without normalize.schemas.
func TestMapBeforeNestedMessagesIsWarnedOf(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := securedRegistries(t, rig.Options{})
		const fix = ".*declare maps after nested messages"
		c.runAs("admin", cli.SchemaCommand(), "register flat -", `syntax="proto3"; message A { map<bool, bool> m=1; } message B {}`, "^flat: registered")
		c.runAs("admin", cli.SchemaCommand(), "register of-python - --type protobuf", compileProto(t, mapFirst).descriptor("shop.proto"), "^of-python: registered")
		c.runAs("admin", cli.SchemaCommand(), "verify", "", "^2 versions parsed")
		c.runAs("admin", cli.SchemaCommand(), "register first -", mapFirst, "warning: the message Order declares a map before"+fix+".*first: registered")
		c.runAs("admin", cli.SchemaCommand(), "verify", "", "warning: first, version 1: the message Order"+fix)
		c.runAs("admin", cli.SchemaCommand(), "register last -", `syntax="proto3"; message A { message B {} map<bool, bool> m=1; }`, "^last: registered")
		c.runAs("admin", cli.SchemaCommand(), "verify", "", "warning: last, version 1: .*does not keep their order")
	})
}
