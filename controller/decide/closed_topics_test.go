package decide

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestTopicsCloseOnlyIfAllNodesObey(t *testing.T) {
	e, _ := threeBrokers(t, false)
	topic := image.Resource{Type: image.TopicResource, Name: "t"}
	want := func(source, refusal string) {
		t.Helper()
		err := e.checkSetting(topic, setting{mirrorSourceKey, &source}, nil)
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Message, refusal) {
			t.Errorf("%q: %v, want %q", source, err, refusal)
		}
	}
	want("there", "because broker")
	want("", "")
	created := &kmsg.CreateTopicsRequestTopic{Topic: "u", Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: mirrorSourceKey, Value: new("there")}}}
	if _, err := e.creationConfigs(created); err == nil {
		t.Error("a closed topic can be created")
	}
	e.Voters = append(e.Voters, 77)
	e.apply(t, Decision{Records: []records.Versioned{{Record: (&image.Controller{ID: 77}).Record()}}})
	want("there", "because controller 77")

	old, current := &kmsg.BrokerRegistrationRequest{BrokerID: 9}, &kmsg.BrokerRegistrationRequest{BrokerID: 9}
	copy(current.IncarnationID[:], extensions.GregorPrefix)
	if warning := ignoredSettingsWarning(e.Image.Configs, old); warning != "" {
		t.Errorf("without closed topics: %s", warning)
	}
	e.apply(t, Decision{Records: []records.Versioned{{Record: &records.ConfigRecord{
		ResourceType: topic.Type, ResourceName: topic.Name, Name: mirrorSourceKey, Value: new("there")}}}})
	want("there promoting", "")
	if warning := ignoredSettingsWarning(e.Image.Configs, old); !strings.Contains(warning, "Broker 9") {
		t.Errorf("a broker of Apache Kafka: %q", warning)
	}
	if warning := ignoredSettingsWarning(e.Image.Configs, current); warning != "" {
		t.Errorf("a current broker: %s", warning)
	}
	if d, err := RegisterController(e, &kmsg.ControllerRegistrationRequest{ControllerID: 78}); !strings.Contains(d.Warning, "Controller 78") {
		t.Errorf("a controller of Apache Kafka: %q, %v", d.Warning, err)
	}
}

// Groups start a new topic at its first record, but a copy has old records.
func TestCopyHasNoCreationOffset(t *testing.T) {
	e, id := threeBrokers(t, false)
	restartAs(t, e, extensions.GregorPrefix, e.Image.Topics.ByID(id).Partitions[0].Replicas...)
	next := e.NextOffset
	tagged := topic("tagged", 1, 1)
	extensions.CopyTag.Set(&tagged.UnknownTags)
	d, err := CreateTopics(e, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{
		topic("new", 1, 1), with(topic("copy", 1, 1), mirrorSourceKey, "there"), tagged}})
	if err != nil {
		t.Fatal(err)
	}
	e.apply(t, d)
	if at := e.Image.Topics.ByName("tagged").CreatedAt; at != ids.NoOffset {
		t.Errorf("the target of a topic copy is created at %d", at)
	}
	if created, copied := e.Image.Topics.ByName("new").CreatedAt, e.Image.Topics.ByName("copy").CreatedAt; created != next || copied != ids.NoOffset {
		t.Errorf("created at %d and %d, want %d and none", created, copied, next)
	}

	e.NextOffset = next + 100
	grow := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 3}, {Topic: "copy", Count: 3}}}
	extensions.MirrorTag.Set(&grow.Topics[1].UnknownTags, "there")
	if d, err = CreatePartitions(e, grow); err != nil {
		t.Fatal(err)
	}
	e.apply(t, d)
	grown, copied := e.Image.Topics.ByName("new"), e.Image.Topics.ByName("copy")
	if before, after, old := grown.PartitionsAt(next+99), grown.PartitionsAt(next+100), copied.PartitionsAt(0); before != 1 || after != 3 || old != 3 {
		t.Errorf("%d partitions before the addition, %d after it, and %d old ones in the copy", before, after, old)
	}
}
