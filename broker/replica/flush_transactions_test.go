package replica

import (
	"testing"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func TestWhenCoordinatorsFlush(t *testing.T) {
	values, _ := configs.Resolve(map[string]string{"node.id": "1", "process.roles": "broker"})
	defaults, img := newTopicDefaults(values), image.Empty()
	never, all, transactions := flushKind{}, flushKind{true, true}, flushKind{ofTransactions: true}
	for _, step := range []struct {
		kind             int8
		name, key, value string
		want             [3]flushKind // for coordinatorTopics
	}{
		{image.TopicResource, ids.RemoteMetadataTopic, "flush.messages", "1", [3]flushKind{}},
		{image.TopicResource, "mirrored", "flush.ms", "9223372036854775807", [3]flushKind{}},
		{image.TopicResource, "t", "flush.messages", "1", [3]flushKind{all, transactions, never}},
		{image.GroupResource, "g", "gregor.share.transactions.enable", "true", [3]flushKind{all, transactions, all}},
		{image.TopicResource, ids.TransactionsTopic, "flush.messages", "9223372036854775807", [3]flushKind{never, transactions, all}},
		{image.TopicResource, "t", "flush.messages", "9223372036854775807", [3]flushKind{}},
	} {
		d := image.NewDelta(img)
		if err := d.Replay(&records.ConfigRecord{ResourceType: step.kind, ResourceName: step.name, Name: step.key, Value: &step.value}); err != nil {
			t.Fatal(err)
		}
		img = d.Apply(image.Provenance{})
		for i, name := range coordinatorTopics {
			if got := defaults.configOf(name, img.Configs).flushKind(); got != step.want[i] || !affectsCoordinatorFlushes(d.Configs().Changed[0]) {
				t.Errorf("after %v, %s has %+v", step, name, got)
			}
		}
	}
}
