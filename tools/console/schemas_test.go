package console_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/console"
)

func TestRecordsWithSchemas(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 1, SchemaRegistry: true, Topics: []gregortest.Topic{{Name: "t", Partitions: 1}},
		Users: []gregortest.User{{Name: "admin", Super: true}, {Name: "ann"}}, ACLs: []gregortest.ACL{{User: "ann", Operation: "All", Resource: "Topic", Name: "t"}}}, "admin")
	api, err := sr.NewClient(sr.URLs(c.SchemaRegistryURL(1)), sr.BasicAuth("admin", "admin-secret"), sr.HTTPClient(&http.Client{Timeout: patience}))
	rig.Must(t, err)
	for _, s := range [][2]string{{"t-value", "int"}, {"t-value", "long"}, {"secret-value", "float"}} {
		_, err := api.RegisterSchema(t.Context(), s[0], sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"n","type":"` + s[1] + `"},{"name":"who","type":"string"}]}`}, -1, -1)
		rig.Must(t, err)
	}
	first, err := api.SchemaByVersion(t.Context(), "t-value", 1)
	rig.Must(t, err)
	id, err := schema.ParseID(first.GUID)
	rig.Must(t, err)
	writeRecords(t, cl, "t", &kgo.Record{Value: []byte("\x02\x06<b>"), Headers: []kgo.RecordHeader{{Key: schemas.ValueHeader, Value: append([]byte{1}, id.GUID[:]...)}}},
		&kgo.Record{Value: []byte("\x00\x00\x00\x00\x01\x02\x10Carl")})

	o := console.Options{Connection: connection(t, c, ""), Logins: true}
	b := openWith(t, o)
	b.post("/login", "method", "password", "name", "ann", "secret", "ann-secret")
	const big = `{"n":9007199254740993,"who":"Müller"}`
	if _, form := b.download("/topics/t/produce"); !strings.Contains(form, `value="t-value"`) {
		t.Error("the form does not suggest the topic's subject")
	}
	b.post("/topics/t/produce", "schema", "t-value", "value", `{"n":1}`).is(http.StatusBadRequest).has("who: the field is missing")
	b.post("/topics/t/produce", "schema", "t-value", "value", strings.Replace(big, ",", ",\r\n", 1)).has("t-value, version 2").confirm()

	list := b.records("/topics/t/records").has(big, `{"n":1,"who":"<b>"}`, "schema 1, not decoded", "Carl", "--decode")
	b.searched("/topics/t/records?by=json&q=" + url.QueryEscape("$.n == 9007199254740993")).hasValues(big)
	b.searched("/topics/t/records?by=json&q=" + url.QueryEscape("$.n == 9007199254740992")).hasValues()
	for link, want := range map[string]string{"All as JSON lines": `"value":` + big, "All as CSV": `""n"":9007199254740993`, "All as stored": `"value":{"base64":"AAAAAAK`} {
		if _, text := b.download(list.link(link)); !strings.Contains(text, want) {
			t.Errorf("%s lacks %s:\n%s", link, want, text)
		}
	}
	writeRecords(t, cl, "t", &kgo.Record{Value: append(schemas.AppendID(nil, 999), `{"city":"Ulm"}`...)})
	b.searched("/topics/t/records?by=json&q="+url.QueryEscape("$.city == Ulm")).has("schema 999, not decoded", "Ulm")
	writeRecords(t, cl, "t", &kgo.Record{Value: schemas.AppendID(nil, 3)}) // of secret-value
	if _, text := b.download(list.link("All as JSON lines")); !strings.Contains(text, big) || !strings.Contains(text, `"valueError":"schema 3: `) {
		t.Errorf("the export of a record with a forbidden id:\n%s", text)
	}
	b.get("/topics/t/records/0/0").click("AVRO schema " + first.GUID).has("t-value, version 1")
	b.get("/topics/t/records/0/1").has("Not decoded: who: the data ends too early")
	b.get("/topics/t/records/0/2").click("Hex").has("00 00 00 00 02").click("AVRO schema 2").click("t-value, version 2").has("BACKWARD")

	subject := b.get("/schemas").lacks("secret-value").click("t-value").has("Changes from version 1 to 2")
	for tag, want := range map[string]string{"del": `"int"`, "ins": `"long"`} {
		if lines := subject.elements(tag); len(lines) != 1 || !strings.Contains(textOf(lines[0]), want) {
			t.Errorf("%d lines are marked %s:\n%s", len(lines), tag, subject.text())
		}
	}
	b.get("/schemas/subject?name=secret-value").is(http.StatusForbidden)
	b.get("/schemas/subject?name=t-value&version=3").is(http.StatusNotFound)
	b.get("/schemas/id?id=x").is(http.StatusBadRequest)

	open(t, c, "ann").records("/topics/t/records").has(big) // without a login page
	bare, other := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 1, Topics: []gregortest.Topic{{Name: "t", Partitions: 1}}}, "")
	writeRecords(t, other, "t", &kgo.Record{Value: []byte("\x00\x00\x00\x00\x02\x02\x0eMüller")})
	without := open(t, bare, "")
	without.get("/schemas").has("No schema registry", "gregor.registry.listener")
	without.records("/topics/t/records").has("schema 2, not decoded", "Müller")

	broken := httptest.NewServer(http.NotFoundHandler())
	defer broken.Close()
	o = console.Options{Connection: connection(t, c, "ann")}
	o.Connection.Registry.URLs = []string{broken.URL}
	b = openWith(t, o)
	b.searched("/topics/t/records?q=who").has("searched as stored", "HTTP 404")
	b.get("/topics/t/records/export?q=who").is(http.StatusBadGateway).has("raw=on and no search: registry ")
}
