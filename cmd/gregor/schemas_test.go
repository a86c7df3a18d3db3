package main

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/dial"
	"github.com/gregorbroker/gregor/tools/cli"
)

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`

// commandRunner runs commands, with a connection unless that is nil.
type commandRunner struct {
	*testing.T
	connection *dial.Connection
}

// run returns the output, followed by "error: " and the error.
func (s commandRunner) run(input, line string, wanted ...string) string {
	s.Helper()
	var out rig.Output
	root, ctx := newRootCommand(), s.Context()
	root.SetArgs(strings.Fields(line))
	root.SetIn(strings.NewReader(input))
	root.SetOut(&out)
	root.SetErr(&out)
	if s.connection != nil {
		ctx = cli.WithConnection(ctx, *s.connection)
	}
	err := root.ExecuteContext(ctx)
	if err != nil {
		fmt.Fprint(&out, "error: ", err)
	}
	for _, want := range wanted {
		if !strings.Contains(out.String(), want) || err != nil && !strings.Contains(fmt.Sprint(wanted), "error: ") {
			s.Fatalf("gregor %s: want %q in:\n%s", line, want, out.String())
		}
	}
	return out.String()
}

func TestSchemaCommands(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, SchemaRegistry: true})
		for _, topic := range []string{"orders", "copy", "pay"} {
			c.CreateTopic(topic, nil, []int32{1})
		}
		s := commandRunner{t, &dial.Connection{Brokers: []string{c.Addr(1)}, Dialer: &conn.Dialer{Timeout: dial.Timeout, Connect: c.Dial}}}
		s.run(orderSchema, "schema check orders-value -", "orders-value: compatible")
		s.run("\ufeff"+orderSchema+"\r\n", "schema register orders-value -", "registered as version 1, id 1")
		s.run(orderSchema, "schema register orders-value - -o json", `"existed":true,"version":1,"id":1`)
		s.run(strings.Replace(orderSchema, "long", "int", 1), "schema register orders-value -", "id: int in the new schema cannot read long in the old schema; keep", "is version 1", "error: ")
		s.run(strings.Replace(orderSchema, "long", "double", 1), "schema register orders-value -", "version 2, id 2")
		s.run(`{"type":"record"}`, "schema check new -", "error: the AVRO schema is invalid")
		s.run(`{"type":"string"}`, "schema register a/b -", "error: name the format")
		s.run(`{"type":"string"}`, "schema register a/b - --type json", "id 3")
		s.run("", "schema list -o json", `{"subject":"a/b","version":1,"id":3,"type":"JSON"}`, `"version":2`)
		s.run("", "schema verify", "3 versions parsed")
		s.run("", "schema compatibility --set full --dry-run", "default level: would be set to FULL, was BACKWARD")
		s.run("", "schema compatibility a/b --set none", "level of a/b: set to NONE, was BACKWARD")
		s.run("", "schema compatibility -o json", `{"subject":"","level":"BACKWARD"}`)
		s.run("", "schema compatibility --set BACKWARD_TRANSITIVE", "set to BACKWARD_TRANSITIVE")
		s.run("", "schema compatibility orders-value", "BACKWARD_TRANSITIVE\n")
		s.run("", "schema compatibility a/b", "NONE\n")
		s.run("", "schema compatibility --set sideways", "error: level")
		s.run("", "schema get --id 1", `      "type": "long"`)

		s.run("\"k\"|{\"id\":9007199254740993}\n\n\"k\"|{\"di\":1}\n\"k\"|-\n", "produce orders -k | --null - --key-schema a/b --schema orders-value --schema-version 1",
			"2 records written", "di: the schema has no such field", "error: ")
		s.run("", "consume orders --decode -k |", "\"k\"|{\"id\":9007199254740993}\n\"k\"|\n")
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Value: []byte{14}, Headers: []kgo.RecordHeader{{Key: schemas.ValueHeader, Value: schemas.AppendID(nil, 1)}}}).FirstErr())
		lines := s.run("", "consume orders --decode -o json", `"key":"k","value":{"id":9007199254740993},"keySchema":{"id":3,"type":"JSON"},"valueSchema":{"id":1,"type":"AVRO"}`)
		s.run(lines, "produce copy --input json", "0 records written", "name its subject with --schema", "error: ")
		s.run(lines, "produce copy --input json --key-schema a/b --schema orders-value", "3 records written")
		s.run("", "consume copy --decode -o json", `"value":null`, `"value":{"id":7},"valueSchema":{"id":2,`)

		numberKey := []byte{0, 0, 1, 2, 3, 4, 5, 6}
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "orders", Value: schemas.AppendID(nil, 99)}, &kgo.Record{Topic: "orders", Value: schemas.AppendID(nil, 1)},
			&kgo.Record{Topic: "orders", Key: numberKey, Value: []byte("text")}).FirstErr())
		s.run("", "consume orders --decode -o json", `"valueError":"schema 99: `, "schema 1: id: the data ends too early", `"value":"text"}`, "error: 2 keys or values were not decoded")

		s.run(`syntax="proto3"; message Money { int64 cents=1; }`, "schema register :.eu:money -", "id 1")
		s.run(`syntax="proto3"; import "m.proto"; message A {} message Pay { Money sum=1; }`, "schema register :.eu:pay-value - --reference m.proto=money", "id 2")
		s.run(`{"sum":{"cents":5}}`, "produce pay --schema :.eu:pay-value --schema-message Pay", "1 record written")
		s.run("", "consume pay --decode -o json", `{"sum":{"cents":"5"}}`, `"message":"Pay"`)

		s.connection.Registry.URLs = []string{"http://127.0.0.1:1"} // nothing listens there in the cluster's network
		s.run("", "consume copy --decode --group g", "error: ", "stopped before offset 0 of copy/0")
		s.connection.Registry.URLs = nil
		s.run("", "schema delete orders-value --version 3", "error: orders-value has no version 3")
		s.run("", "schema delete orders-value --version latest", "version 2 deleted")
		s.run("", "consume copy --decode --group g", "{\"id\":9007199254740992}\n\n{\"id\":7}\n")
		s.run("", "schema delete orders-value --permanent --execute", "versions 1, 2 deleted permanently")
		s.run("", "schema get --id 1 --version 1", "error: give either")
		s.run("", "schema get orders-value", "error: registry ")
	})
}

func TestASchemaGivesCellsTheirTypes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, SchemaRegistry: true})
		s := commandRunner{t, &dial.Connection{Brokers: []string{c.Addr(1)}, Dialer: &conn.Dialer{Timeout: dial.Timeout, Connect: c.Dial}}}
		s.run(`{"type":"long"}`, "schema register id - --type avro", "registered")
		for format, text := range map[string]string{
			"avro": `{"type":"record","name":"R","fields":[{"name":"id","type":"int"},{"name":"zip","type":"string"},` +
				`{"name":"paid","type":"boolean"},{"name":"n","type":["null","double"]}]}`,
			"json":     `{"type":"object","properties":{"id":{"type":"integer"},"zip":{"type":"string"},"paid":{"type":"boolean"},"n":{"type":"number"}}}`,
			"protobuf": "syntax = \"proto3\"; // with bare CRs\rmessage R {\r int32 id = 1; string zip = 2; bool paid = 3; optional double n = 4; }\r",
		} {
			c.CreateTopic(format, nil, []int32{1})
			s.run(text, "schema register "+format+" - --type "+format, "registered")
			s.run("id,zip,paid,n\n7,123,TRUE,\n8,1,no,\n", "produce "+format+" --input csv --key-field id --key-schema id --schema "+format, "1 record written", "line 3", "error: ")
			s.run(`{"id":9,"zip":"1","paid":true,"n":1}`, "produce "+format+" --key-field id --key-schema id --schema "+format, "1 record written")
			if out := s.run("", "consume "+format+" --decode --key 7 -k =", `7={"id":7,"zip":"123","paid":true`); strings.Count(out, "\n") != 1 {
				t.Errorf("--key 7 prints %s", out)
			}
		}
	})
}

func TestOnlyTheClustersRegistryGetsItsLogin(t *testing.T) {
	c := rig.StartOnSockets(t, rig.Options{Nodes: 1, TLS: true, SchemaRegistry: true, Users: []cluster.User{{Name: "ann", Password: "secret", Super: true}}})
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/moved") {
			http.Redirect(w, r, "/subjects", http.StatusFound)
			return
		}
		user, _, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"schema":"for %s"}`, cmp.Or(user, r.Header.Get("Authorization"), "nobody"))
	}))
	defer other.Close()
	with := func(more string) string {
		path := filepath.Join(t.TempDir(), "client.properties")
		rig.Must(t, os.WriteFile(path, fmt.Appendf(nil, `bootstrap.servers=%s
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=%s
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="secret";
%s`, c.Addr(1), filepath.ToSlash(c.CAFile()), more), 0o600))
		return " --command-config " + path
	}
	s, own := commandRunner{T: t}, c.Addresses(1).Registry
	s.run(orderSchema, "schema register s -"+with(""), "id 1")
	s.run("", "schema get s --registry "+own+with(""), "Order")
	s.run("", "schema get s"+with("basic.auth.user.info=ann:wrong"), "error: ", "the login is missing or wrong")
	s.run("", "schema get s --registry "+own, "error: ", "schema.registry.ssl.truststore.location")

	const inherits, bob = "\nbasic.auth.credentials.source=SASL_INHERIT", "\nbasic.auth.user.info=bob:x"
	tokenFile := filepath.Join(t.TempDir(), "token")
	rig.Must(t, os.WriteFile(tokenFile, []byte("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhbm4ifQ.c2ln"), 0o600))
	token := "\nsasl.oauthbearer.token.endpoint.url=file:" + filepath.ToSlash(tokenFile) +
		"\nsasl.mechanism=OAUTHBEARER\nsasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"
	named := "schema.registry.url=" + other.URL
	for more, want := range map[string]string{"": "nobody", named: "nobody", inherits: "nobody", "schema.registry.url=" + own + bob: "nobody",
		bob: "bob", named + inherits: "ann", named + inherits + token: "Bearer ey", "bearer.auth.token=t": "Bearer t"} {
		s.run("", "schema get s --registry "+other.URL+with(more), "for "+want)
	}
	s.run("", "schema get s --registry "+strings.Replace(other.URL, "//", "//eve:hidden@", 1)+"/moved", "error: registry "+other.URL+"/moved: the answer is HTTP 302")
}
