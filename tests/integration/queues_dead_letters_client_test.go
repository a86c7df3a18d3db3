package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// TestDeadLettersGoToAnotherBroker: one broker leads the partition whose record is rejected, and another
// broker leads the dead-letter topic.
func TestDeadLettersGoToAnotherBroker(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		settings := map[string]string{"share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1"}
		ctx, ctrl := rig.Context(t), rig.StartAt(t, node.Place{ID: 100, Roles: "controller"}, settings)
		brokers, _ := rig.TwoBrokers(t, ctx, ctrl, settings)
		cl := rig.ClusterClient(t, brokers)
		create := kmsg.NewPtrCreateTopicsRequest()
		for leader, name := range map[int32]string{1: "jobs", 2: "dlq.jobs"} {
			topic := kmsg.NewCreateTopicsRequestTopic()
			topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
			topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{leader}}}
			topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "errors.deadletterqueue.group.enable", Value: kmsg.StringPtr("true")}}
			create.Topics = append(create.Topics, topic)
		}
		created, err := create.RequestWith(ctx, cl)
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range created.Topics {
			if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
				t.Fatal(topic.Topic, err)
			}
		}
		set := kmsg.NewPtrIncrementalAlterConfigsRequest()
		set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
				{Name: "errors.deadletterqueue.topic.name", Value: kmsg.StringPtr("dlq.jobs")}}}}
		if resp, err := set.RequestWith(ctx, cl); err != nil || resp.Resources[0].ErrorCode != 0 {
			t.Fatal(err, resp)
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "jobs", Value: []byte("job")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		next := func(cl *kgo.Client) *kgo.Record {
			t.Helper()
			for ctx.Err() == nil {
				if records := cl.PollFetches(ctx).Records(); len(records) > 0 {
					return records[0]
				}
			}
			t.Fatal("no record arrives")
			return nil
		}
		worker := rig.ClusterClient(t, brokers, kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
		next(worker).Ack(kgo.AckReject)
		if err := worker.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
		letter := next(rig.ClusterClient(t, brokers, kgo.ConsumeTopics("dlq.jobs"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())))
		from := ""
		for _, h := range letter.Headers {
			if h.Key == "__dlq.errors.topic" {
				from = string(h.Value)
			}
		}
		if from != "jobs" {
			t.Errorf("the dead letter has the headers %v", letter.Headers)
		}
	})
}
