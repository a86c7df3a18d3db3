package console_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/controller/audit"
	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/logdir"
)

// denialLog reads the denials in the audit log of a node.
type denialLog struct {
	t     *testing.T
	path  string
	cl    *kgo.Client // of a user who may not describe the marks
	marks int
	read  int // bytes
}

// next returns the denials since the last call. It causes a denial of its own, and waits until the file has that one.
func (l *denialLog) next() (denials []string) {
	l.marks++
	mark := fmt.Sprintf("mark-%d-", l.marks)
	_, err := admin.FindTopics(l.t.Context(), l.cl, mark)
	rig.Must(l.t, err)
	var text string
	waitUntil(l.t, "the audit log has "+mark, func() bool {
		data, _ := os.ReadFile(l.path) // the node may not have created it yet
		text = string(data[l.read:])
		return strings.Contains(text, mark) && strings.HasSuffix(text, "\n")
	})
	l.read += len(text)
	for line := range strings.Lines(text) {
		var e audit.Entry
		if json.Unmarshal([]byte(line), &e) == nil && e.Event == audit.Denied && !strings.Contains(e.Resource, "mark-") {
			denials = append(denials, e.Request+" "+e.Operation+" "+e.Resource)
		}
	}
	return denials
}

// An application's user may only read and write one topic, in one group and one queue.
func TestNoRefreshCausesDenials(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	allow := func(operation, resource, name string) gregortest.ACL {
		return gregortest.ACL{User: "*", Operation: operation, Resource: resource, Name: name}
	}
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Nodes: 1, SchemaRegistry: true,
		Properties: map[string]string{"gregor.audit.log.file": path, "offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"},
		Users:      []gregortest.User{{Name: "root", Super: true}, {Name: "app"}, {Name: "walker"}},
		Topics:     []gregortest.Topic{{Name: "orders", Partitions: 2}, {Name: "other"}},
		ACLs:       []gregortest.ACL{allow("Read", "Topic", "orders"), allow("Write", "Topic", "orders"), allow("Read", "Group", "billing"), allow("Read", "Group", "senders")},
	}, "root")
	writeRecords(t, cl, "orders", kgo.KeyStringRecord("k", "v"))
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	for _, group := range []string{"billing", "foreign"} {
		waitUntil(t, "the offsets are stored", func() bool { return kadm.NewClient(cl).CommitAllOffsets(t.Context(), group, offsets) == nil })
	}
	open(t, c, "root").get("/queues/create").submit("queue", "senders", "topics", "orders", "from", "earliest").confirm()

	b, log := open(t, c, "app"), denialLog{t: t, path: path, cl: kafkaClient(t, c, "app")}
	// The log keeps only the first denials of a kind, so another user visits the pages that do not refresh.
	bodies := open(t, c, "walker").walk(false, "/", "/topics/orders/records?live=on")
	log.next()
	var refreshed []string
	for _, address := range slices.Sorted(maps.Keys(bodies)) {
		body := bodies[address]
		isFragment := !strings.Contains(body, "<main")
		if !isFragment && !strings.Contains(body, "data-every") {
			continue
		}
		refreshed = append(refreshed, address)
		body = b.bodyOf(address, false)
		if denials := log.next(); denials != nil {
			t.Errorf("%s causes %q", address, denials)
		}
		if strings.HasPrefix(address, "/topics") && strings.Contains(body, "AUTHORIZATION_FAILED") {
			t.Errorf("%s shows an error of authorization", address)
		}
	}
	for _, want := range []string{"/topics", "/topics/orders", "/overview/findings", "/group?name=billing", "/queue?name=senders"} {
		if !slices.Contains(refreshed, want) {
			t.Errorf("the walk has not found %s, but %q", want, refreshed)
		}
	}
}

// A monitor may describe everything, but no settings.
func TestMovesAndQueuesCauseNoDenialsForAMonitor(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	c := startCluster(t, gregortest.ClusterOptions{
		Properties: map[string]string{"gregor.audit.log.file": path, "offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"},
		Users:      []gregortest.User{{Name: "root", Super: true}, {Name: "monitor"}, {Name: "nobody"}}, Topics: []gregortest.Topic{{Name: "orders"}},
		ACLs: []gregortest.ACL{{User: "monitor", Operation: "Describe", Resource: "Cluster"}, {User: "monitor", Operation: "Describe", Resource: "Topic", Name: "*"}},
	})
	open(t, c, "root").get("/queues/create").submit("queue", "senders", "topics", "orders").confirm()
	_, err := (&logdir.Cordoning{Cordons: true, Broker: 1}).Run(t.Context(), kafkaClient(t, c, "root"))
	rig.Must(t, err)
	b, log := open(t, c, "monitor"), denialLog{t: t, path: path, cl: kafkaClient(t, c, "nobody")}
	b.get("/moves").has("Broker 1 is cordoned")
	b.get("/queues").has("senders")
	for _, denial := range log.next() {
		if strings.HasPrefix(denial, "DescribeConfigs") && (strings.Contains(denial, "orders") || strings.Contains(denial, "senders")) {
			t.Errorf("the pages cause %s", denial)
		}
	}
}
