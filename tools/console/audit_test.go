package console_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/console"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func TestAuditLogAndRightsToRecords(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{
		Properties: map[string]string{"gregor.audit.log.file": filepath.Join(t.TempDir(), "audit.log"), "gregor.audit.log.topic": "trail"},
		Users:      []gregortest.User{{Name: "root", Super: true}, {Name: "auditor"}},
		ACLs: []gregortest.ACL{{User: "auditor", Operation: "Read", Resource: "Topic", Name: "trail"},
			{User: "auditor", Operation: "Describe", Resource: "Topic", Name: "orders"}},
		Topics: []gregortest.Topic{{Name: "orders", Partitions: 2, Configs: map[string]string{"retention.bytes": "9007199254740993"}}, {Name: "private"}, {Name: "old"}},
	}, "root")
	root, auditor := open(t, c, "root"), open(t, c, "auditor")
	hiding := openWith(t, console.Options{Connection: connection(t, c, "root"), HideRecords: true})
	writeRecords(t, cl, "orders", kgo.StringRecord(`{"event":"login","principal":"classified"}`))
	admin := kadm.NewClient(kafkaClient(t, c, "root", kgo.ClientID(markup)))
	if _, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.bytes", Value: new("1000000")}}, "orders"); err != nil {
		t.Fatal(err)
	}

	auditor.await("/topics/orders/records", "could not read partition 0", "TOPIC_AUTHORIZATION_FAILED").lacks("classified")
	auditor.searched("/topics/orders/records?q=login").has("TOPIC_AUTHORIZATION_FAILED").lacks("classified")
	for _, path := range []string{"private/records", "private/records/tail", "private/records/search?q=a", "orders/records/export", "orders/records/0/0", "orders/records/0/0/raw"} {
		auditor.records("/topics/" + path).is(http.StatusForbidden).lacks("classified")
	}
	auditor.get("/topics/orders/produce").submit("value", "x").finish().has("Failed", "needs WRITE")

	root.await(web.URL("/audit", "event", "change", "q", "<X-markup ORDERS"), "User:root 127.0.0.1 "+markup,
		"IncrementalAlterConfigs TOPIC:orders Old and new values retention.bytes 9007199254740993 → 1000000", "Changed").lacks("Logged in")
	root.await("/audit?event=denied&q=auditor", "Fetch (READ) TOPIC:orders Denied").lacks("Changed")
	root.await("/audit?event=login", "Login SCRAM-SHA-256", "Logged in")
	root.await("/audit?q=nothing+like+this", "No entries")
	root.get("/audit?event=other").is(http.StatusBadRequest)
	auditor.await("/audit", "DESCRIBE_CONFIGS on the cluster", "name it")
	auditor.await("/audit?topic=trail&event=change", "retention.bytes")

	// Entries that are too long for a row, and records that are no entries.
	records := numberedRecords(60, 1)
	records[58].Value = []byte(`{"seq":1,"event":"change","principal":"User:wide","allowed":[` + strings.Repeat(`{"resource":"TOPIC:x"},`, 5000) + `{}]}`)
	records[59].Value = []byte(`{"seq":2,"event":"change","principal":"User:long","changes":[` + strings.Repeat(`{"record":"TopicRecord","new":{"topic":"x"}},`, 3000) + `{}]}`)
	writeRecords(t, cl, "old", records...)
	root.records("/audit?topic=old").has("User:wide", "User:long", "TOPIC:x", "more changes", "offset 10 is not an entry").follow("Older").has("offset 9 is").lacks("offset 10 is")

	for _, path := range []string{"", "?live=on", "?q=a", "/0/0", "/0/0/raw", "/search?q=a", "/tail", "/export"} {
		hiding.get("/topics/orders/records" + path).is(http.StatusForbidden).has("does not show records")
	}
	hiding.get("/audit?topic=orders").is(http.StatusForbidden).lacks("classified")
	hiding.await("/audit?event=change", "retention.bytes").lacks("Show the whole entry")
}

func testAuditLogIsOff(t *testing.T, c *gregortest.Cluster, _ *kgo.Client) {
	open(t, c, "").await("/audit", "No broker sends its audit log", "gregor.audit.log.topic=audit")
}
