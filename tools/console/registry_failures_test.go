package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/schemas"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/console"
)

// startAvroCluster returns a cluster whose topic t has a subject, an Avro record and a record of text.
func startAvroCluster(t *testing.T) *gregortest.Cluster {
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 1, SchemaRegistry: true, Topics: []gregortest.Topic{{Name: "t"}, {Name: "copy"}}}, "")
	api, err := sr.NewClient(sr.URLs(c.SchemaRegistryURL(1)), sr.HTTPClient(&http.Client{Timeout: patience}))
	rig.Must(t, err)
	id, err := api.RegisterSchema(t.Context(), "t-value", sr.Schema{Schema: `{"type":"record","name":"R","fields":[{"name":"who","type":"string"}]}`}, -1, -1)
	rig.Must(t, err)
	writeRecords(t, cl, "t", kgo.SliceRecord(append(schemas.AppendID(nil, int32(id)), "\x08Carl"...)), kgo.StringRecord("text"))
	return c
}

func TestTextNeedsConsentInATopicWithASubject(t *testing.T) {
	t.Parallel()
	c := startAvroCluster(t)
	b := open(t, c, "")
	b.post("/topics/t/produce", "schema", "", "value", "x").is(http.StatusBadRequest).has("have the subject t-value")
	b.post("/topics/t/produce", "schema", "", "value", "x", "plain", "on").has("Preview", "Equivalent command")
	b.post("/topics/t/produce", "key", "k", "schema", "", "null", "on").has("Equivalent command")
	b.post("/topics/copy/produce", "schema", "", "value", "x").has("Equivalent command")

	_, lines := b.download(b.records("/topics/t/records").has("imports the last of these files").link("All as stored"))
	if out, err := runCommand(t, c, produce.Command(), lines, "copy", "--input", "json"); err != nil || !strings.Contains(out, "2 records") {
		t.Errorf("the import: %v, %s", err, out)
	}

	// A broker that does not say whether it has a registry may have one.
	b, proxy := openProxied(t, c)
	proxy.Inject(faultproxy.Fault{Key: extensions.FindRegistry.Carrier, Drop: true})
	b.post("/topics/t/produce", "value", "x").has("not known whether", "looking for the schema registry").lacks("Equivalent command")
}

func TestRegistryThatFailsOrHangs(t *testing.T) {
	t.Parallel()
	c := startAvroCluster(t)
	refuse := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error_code":%d01,"message":"broken"}`, status)
		}
	}
	registries := map[string]http.HandlerFunc{"500": refuse(500), "401": refuse(401), "hangs": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }}
	checks := map[string]func(*browser){
		"form": func(b *browser) { b.get("/topics/t/produce").has("not known whether the records of t need a schema") },
		"text": func(b *browser) {
			b.post("/topics/t/produce", "schema", "", "value", "x").has("registry").lacks("Equivalent command")
		},
		"encoded": func(b *browser) {
			b.post("/topics/t/produce", "schema", "t-value", "value", "{}").has("registry").lacks("Equivalent command")
		},
		"consent": func(b *browser) {
			b.post("/topics/t/produce", "schema", "", "value", "x", "plain", "on").has("Equivalent command")
		},
		"list": func(b *browser) { b.records("/topics/t/records").has("searched as stored", "not decoded") },
		"search": func(b *browser) {
			b.searched("/topics/t/records?q=$.who").has("searched as stored").lacks("Nothing matches")
		},
		"export":   func(b *browser) { b.get("/topics/t/records/export").has("the export needs the registry") },
		"stored":   func(b *browser) { b.download("/topics/t/records/export?raw=on") },
		"subjects": func(b *browser) { b.get("/schemas").has("registry http://").lacks("No subjects", "No schema registry") },
		"subject":  func(b *browser) { b.get("/schemas/subject?name=t-value").has("registry http://") },
		"id":       func(b *browser) { b.get("/schemas/id?id=1").has("registry http://") },
		"tail": func(b *browser) {
			b.listen("/topics/t/records/tail?q=$.who&from=start").until(func(_ serverEvent, p *page) bool { return strings.Contains(p.text(), "searched as stored") })
		},
	}
	var all sync.WaitGroup // t.Parallel would let only a few checks wait at once
	for kind, handler := range registries {
		registry := httptest.NewServer(handler)
		t.Cleanup(registry.Close)
		for name, check := range checks {
			all.Go(func() {
				t.Run(kind+"/"+name, func(t *testing.T) {
					o := console.Options{Connection: connection(t, c, "")}
					o.Connection.Registry.URLs = []string{registry.URL}
					check(openWith(t, o))
				})
			})
		}
	}
	all.Wait()
}
