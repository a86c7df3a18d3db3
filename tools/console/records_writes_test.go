package console_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/gregortest"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/faultproxy"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/cli/consume"
)

func TestConsoleWritesToNoOwnOrClosedTopic(t *testing.T) {
	t.Parallel()
	owned := map[string]string{"_schemas": "schemas of the registry", "__gregor_mirror_access": "state of a mirror", "dlq.redriven": "sent back", "trail": "audit log", "copy": "mirror"}
	o := gregortest.ClusterOptions{Properties: map[string]string{"gregor.audit.log.file": filepath.Join(t.TempDir(), "audit.log"), "gregor.audit.log.topic": "trail"}}
	for name := range owned {
		if name != "trail" {
			o.Topics = append(o.Topics, gregortest.Topic{Name: name})
		}
	}
	c, cl := startRecordsCluster(t, o, "")
	for _, topic := range o.Topics {
		writeRecords(t, cl, topic.Name, kgo.KeyStringRecord("k", "v"))
	}
	rig.Must(t, config.Alter(t.Context(), cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: "copy"}, map[string]string{"gregor.mirror.source": "east/1"}, nil, false))
	b := open(t, c, "")
	b.await("/topics/copy", "mirror")
	for name, reason := range owned {
		base := "/topics/" + name
		b.await(base+"/records/0/0", "Value").lacks("Send again", "Delete this key")
		for _, action := range []string{"/records/0/0/again", "/records/0/0/delete-key", "/produce"} {
			b.post(base+action, "key", "k", "value", "v").is(http.StatusForbidden).has(reason)
		}
	}
	b.records("/topics/_schemas/records").lacks("Produce a record")
}

func TestProducePreviewRefusesWhatWouldFail(t *testing.T) {
	t.Parallel()
	c := startCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "t", Configs: map[string]string{"cleanup.policy": "compact", "max.message.bytes": "1000"}}}})
	b, proxy := openProxied(t, c)
	form := b.get("/topics/t/produce")
	form.submit("value", "v").is(http.StatusBadRequest).has("each record needs a key")
	form.submit("key", "k", "value", strings.Repeat("v", 1000)).is(http.StatusBadRequest).has("max.message.bytes")
	form.submit("key", "k", "headers", "h="+strings.Repeat("v", 1000)).is(http.StatusBadRequest).has("max.message.bytes")
	form.submit("key", "k", "value", strings.Repeat("v", 900)).confirm()
	proxy.Inject(faultproxy.Fault{Key: kmsg.DescribeConfigs, Change: func(_ kmsg.Request, resp kmsg.Response) {
		for i := range resp.(*kmsg.DescribeConfigsResponse).Resources {
			resp.(*kmsg.DescribeConfigsResponse).Resources[i].ErrorCode = kerr.UnknownServerError.Code
		}
	}})
	form.submit("value", "v").is(http.StatusBadRequest).has("read the configuration of topic t")
}

func TestOneDeadLetterIsSentBack(t *testing.T) {
	t.Parallel()
	c := startGroupCluster(t, gregortest.ClusterOptions{Topics: []gregortest.Topic{{Name: "mails", Configs: keptForever}, {Name: "forged"}}})
	b := open(t, c.Cluster, "")
	c.write(c.cl, "mails", 0, "first", 0)
	c.write(c.cl, "mails", 0, "second", 0)
	b.get("/queues/create").submit("queue", "q", "topics", "mails", "from", "earliest", "dead-letter-topic", "dlq.mails").confirm()
	c.work("q", 2, map[string]kgo.AckStatus{"first": kgo.AckReject, "second": kgo.AckReject}).Close()
	b.await("/queue?name=q", "Dead letters 2")

	letter := b.await("/topics/dlq.mails/records/0/1", "second").lacks("Send again", "Delete this key")
	b.get(letter.url + "/again").is(http.StatusBadRequest).has("dead letter")
	b.get("/topics/mails/records/0/0/redrive").is(http.StatusBadRequest).has("no dead letter")
	b.get("/topics/dlq.mails/records").lacks("redriven")
	letter.click("Send back to its queue").has("gets the job in mails again", "share redrive q --letter 0:1").confirm()
	b.await(letter.url, "redriven", "has got this job again").lacks("Send back")
	b.get("/topics/dlq.mails/records").has("redriven")
	b.get("/topics/dlq.mails/records/0/0").lacks("redriven")
	if printed, _ := runCommand(t, c.Cluster, consume.Command(), "", "mails", "--share", "q"); printed != "second\n" {
		t.Errorf("the queue has got %q", printed)
	}
	b.await(letter.link("Send back to its queue"), "sent back already").is(http.StatusBadRequest)

	// A letter in another topic must not stand for the queue's letter at its offset.
	writeRecords(t, c.cl, "forged", &kgo.Record{Headers: []kgo.RecordHeader{{Key: "__dlq.errors.group", Value: []byte("q")}}})
	b.records("/topics/forged/records/0/0").click("Send back to its queue").is(http.StatusBadRequest).has("is dlq.mails")
}
