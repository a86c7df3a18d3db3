package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func TestClosedTopicsAreMarked(t *testing.T) {
	t.Parallel()
	closed := func(name, source string) gregortest.Topic {
		return gregortest.Topic{Name: name, Configs: map[string]string{"gregor.mirror.source": source}}
	}
	c, cl := startRecordsCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{
		{Name: "ordinary"}, closed("half", "backup"), closed("fenced", "east/1"), closed("standby", "east/2"), closed("split", "east/3")}}, "")
	reported := time.Now().Add(time.Hour) // so it stays fresh
	var reports kadm.Offsets
	for topic, more := range map[string]string{"standby": "", "split": `,"stopped":1,"problem":"it has diverged"`} {
		text := fmt.Sprintf(`{"time":%q,"completeAt":%q,"lag":12%s}`,
			reported.Format(time.RFC3339), reported.Add(-2*time.Minute).Format(time.RFC3339), more)
		reports.Add(kadm.Offset{Topic: topic, LeaderEpoch: -1, Metadata: text})
	}
	waitUntil(t, "the reports are stored", func() bool {
		return kadm.NewClient(cl).CommitAllOffsets(t.Context(), mirror.ReportGroup, reports) == nil
	})
	b := open(t, c, "")
	list := b.await("/topics", "standby mirror, 2 min behind", "split mirror stopped", "half restoring", "fenced closed")
	if !strings.Contains(list.text(), "ordinary In sync") {
		t.Error(list.text())
	}
	b.get("/topics/standby").has("copy of cluster east refuses producers", "12 records and 2 min behind")
	b.get("/topics/split").has("it has diverged")
	b.get("/topics/half").has("gregor restore")
	b.get("/topics/ordinary").lacks("producers")
}
