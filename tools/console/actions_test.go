package console_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/console"
	"github.com/gregorbroker/gregor/tools/console/web"
)

func TestActionsOnARecordKeepItsPartitionAndBytes(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"}}, {Name: "plain"}}}, "")
	b := open(t, c, "")
	for partition := range int32(2) { // the key's hash names only one of them
		writeRecords(t, cl, "t", &kgo.Record{Partition: partition, Key: []byte{0xff}, Value: []byte{}, Headers: []kgo.RecordHeader{{Key: "h"}}})
		record := b.records(fmt.Sprintf("/topics/t/records/%d/0", partition))
		record.click("Send again").confirm()
		p := record.click("Delete this key").has("Compaction then deletes").confirm().hasValues("null", "1 header empty", "1 header empty")
		_, body := b.download(p.link("JSON lines"))
		if strings.Count(body, `"key":{"base64":"/w=="}`) != 3 || strings.Count(body, `"value":"","headers":[{"key":"h","value":null}]`) != 2 {
			t.Errorf("partition %d has\n%s", partition, body)
		}
	}
	writeRecords(t, cl, "plain", kgo.StringRecord("v"), kgo.KeyStringRecord(markup, markup))
	b.records("/topics/plain/records/0/0").lacks("Delete this key")
	b.get("/topics/plain/records/0/0/delete-key").is(http.StatusBadRequest)
	b.get("/topics/plain/records/0/1/delete-key").has("not compacted")
	hiding := openWith(t, console.Options{Connection: connection(t, c, ""), HideRecords: true})
	hiding.get("/topics/plain/records/0/1/again").is(http.StatusForbidden)
}

func TestButtonsFollowThePermissions(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}}, Properties: map[string]string{"offsets.topic.num.partitions": "1"},
		Users: []gregortest.User{{Name: "admin", Super: true}, {Name: "viewer"}, {Name: "owner"}},
		ACLs: []gregortest.ACL{{User: "viewer", Operation: "Read", Resource: "Topic", Name: "t"}, {User: "viewer", Operation: "DescribeConfigs", Resource: "Topic", Name: "t"},
			{User: "viewer", Operation: "Describe", Resource: "Group", Name: "*"}, {User: "viewer", Operation: "Describe", Resource: "Cluster", Name: "kafka-cluster"},
			{User: "viewer", Operation: "DescribeConfigs", Resource: "Cluster", Name: "kafka-cluster"}, {User: "owner", Operation: "All", Resource: "Topic", Name: "t"}}}, "admin")
	writeRecords(t, cl, "t", kgo.KeyStringRecord("k", "v"))
	admin, viewer, owner := open(t, c, "admin"), open(t, c, "viewer"), open(t, c, "owner")
	admin.post("/queues/create", "queue", "q", "topics", "t", "from", "latest").confirm()
	succeed(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {At: 1}}}))
	for path, buttons := range map[string][]string{
		"/topics": {"Create topic"}, "/topics/t": {"Add partitions", "Empty topic", "Delete topic"}, "/topics/t/config": {"Change"}, "/topics/t/records": {"Produce a record"},
		"/topics/t/records/0/0": {"Send again", "Delete this key"}, "/group?name=g": {"Reset offsets", "Delete"}, "/queue?name=q": {"Reset", "Delete"},
		"/brokers/1": {"Drain broker"}, "/moves": {"Balance"}, "/users": {"Create user", "Delete"}, "/acls": {"Allow", "Remove"}, "/quotas": {"Set quotas"},
	} {
		may, mayNot := admin.get(path), viewer.get(path).is(http.StatusOK)
		if strings.HasPrefix(path, "/topics") {
			may = owner.get(path).lacks("Change replicas")
		}
		for _, button := range buttons {
			if !may.hasLink(button) || mayNot.hasLink(button) {
				t.Errorf("%s has %q: %v with the permission, %v without it", path, button, may.hasLink(button), mayNot.hasLink(button))
			}
		}
	}
}

func TestEmptyingKeepsLaterRecords(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Partitions: 2},
		{Name: "compacted", Configs: map[string]string{"cleanup.policy": "compact"}}, {Name: "protected", Configs: map[string]string{"gregor.deletion.protection": "true"}}}}, "")
	b := open(t, c, "")
	writeRecords(t, cl, "t", numberedRecords(3, 2)...)
	preview := b.get("/topics/t").click("Empty topic").has("loses 3 records", "gregor topic empty t --before 2,1 --execute")
	writeRecords(t, cl, "t", kgo.StringRecord("later"))
	preview.submit().has("Nothing was changed")
	b.get("/topics/t").has("Records 4")
	preview.confirm("confirm", "t").follow("Records").hasValues("later")
	b.get("/topics/compacted/empty").is(http.StatusBadRequest).has("compact,delete")
	b.get("/topics/protected/empty").is(http.StatusBadRequest).has("protected from deletion")
	for _, wrong := range [][]int64{{0}, {-1, 0}, {0, 2}} {
		if plan, err := topic.PlanEmpty(t.Context(), cl, "t", wrong, time.Time{}); err == nil {
			t.Errorf("--before %v gives %v", wrong, plan)
		}
	}
}

func TestFormsAcceptWhatPagesShow(t *testing.T) {
	t.Parallel()
	b := open(t, startCluster(t, gregortest.ClusterOptions{Properties: map[string]string{"offsets.topic.num.partitions": "1"}}), "")
	b.post("/new-topic", "name", "t", "partitions", "1,000").has("--partitions 1000")
	b.post("/new-topic", "name", "t", "configs", "retention.ms = 7 d\r\nretention.bytes = no limit").has("604800000 7 d", "-1 no limit").confirm()
	for key, shown := range map[string]string{"retention.ms": "3 h 20 min", "segment.ms": "1,000 d", "segment.bytes": "1.07 GB", "flush.ms": "no limit"} {
		b.post("/topics/t/config/change?key="+key, "value", shown).confirm()
		b.await("/topics/t/config?q="+key, shown+" Set for this topic")
	}
	b.post("/topics/t/config/change?key=retention.ms", "value", "1 h").has("from 3 h 20 min to 1 h")
	b.post("/queues/create", "queue", "q", "topics", "t", "lock-duration", "30 s", "retry-delay", "1 min 30 s").confirm()
	b.post("/moves/balance", "throttle", "no limit", "moves", "1").is(http.StatusOK)
	b.post("/quotas/add", "user", "u", "producer_byte_rate", "1.5 MB/s").is(http.StatusOK)
	b.get(web.URL("/topics/t/records", "from", "2020-01-01 00:00:00.000Z", "until", "1 h 5 min", "max-time", "1 min", "max-bytes", "2 GB")).is(http.StatusOK)
}

// endless is a body that counts what is read of it.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	if e.read += len(p); e.read > 50e6 {
		return 0, io.ErrUnexpectedEOF
	}
	return copy(p, bytes.Repeat([]byte("a"), len(p))), nil
}

func TestInputsFitTheMemory(t *testing.T) {
	t.Parallel()
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t"}, {Name: "packed"}}}, "")
	o := console.Options{Connection: connection(t, c, ""), Memory: 100e6}
	handler, b := console.New(o), openWith(t, o)
	defer handler.Close()
	const form, multipart = "application/x-www-form-urlencoded", "multipart/form-data; boundary=b"
	for _, test := range []struct {
		method, path, kind, text string
		limit                    int
	}{
		{"POST", "/new-topic", form, "more than 64 KB", 64e3}, {"POST", "/jobs/x", form, "more than 64 KB", 64e3}, {"POST", "/topics/t/produce", form, "more than 400 KB", 400e3},
		{"POST", "/topics/t/produce", multipart, "The form is malformed", 0}, {"GET", "/topics/t/records", multipart,
			"No records", 0},
	} {
		body, w := new(endless), httptest.NewRecorder()
		r := httptest.NewRequest(test.method, "http://localhost"+test.path, io.MultiReader(strings.NewReader("--b\r\nContent-Disposition: form-data; name=value\r\n\r\n"), body))
		r.Header.Set("Content-Type", test.kind)
		if handler.ServeHTTP(w, r); body.read > test.limit || !strings.Contains(w.Body.String(), test.text) {
			t.Errorf("%+v: %d bytes were read:\n%s", test, body.read, w.Body)
		}
	}
	b.get("/topics?q=" + strings.Repeat("a", 1001)).is(http.StatusBadRequest).has("1,000 bytes")
	b.post("/topics/t/produce", "headers", strings.Repeat("a=\n", 300)).is(http.StatusBadRequest).has("200 lines")

	var previews []*page
	for range 5 {
		previews = append(previews, b.post("/topics/t/produce", "value", strings.Repeat("x", 390_000)).has("< FILE"))
	}
	previews[0].submit().has("result has expired")
	previews[1].confirm()
	writeRecords(t, cl, "t", kgo.SliceRecord(noise(500_000)))
	b.get("/topics/t/records/0/1/again").has("more than 400 KB")
	writePacked(t, c, "packed", 1, 1, 7e6)
	b.await("/topics/packed/records", "more than 6.4 MB without compression")
}
