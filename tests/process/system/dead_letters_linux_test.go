package system

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

func startSmallQueueNode(t *testing.T) *node.Server {
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), map[string]string{"share.coordinator.state.topic.replication.factor": "1",
		"share.coordinator.state.topic.min.isr": "1", "share.coordinator.state.topic.num.partitions": "1"})
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	return srv
}

// configureWorkers lets the share group "workers" copy its rejected records to dlq.jobs.
func configureWorkers(t *testing.T, cl *kgo.Client, more map[string]string) {
	settings := map[string]string{"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": "dlq.jobs",
		"errors.deadletterqueue.copy.record.enable": "true"}
	maps.Copy(settings, more)
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers"}
	for name, value := range settings {
		group.Configs = append(group.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = append(set.Resources, group)
	if resp, err := set.RequestWith(rig.Context(t), cl); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(err, resp)
	}
}

// The letters of many partitions wait for their topic. Together they are larger than the node's memory.
func TestWaitingLettersFitIntoLittleMemory(t *testing.T) {
	t.Parallel()
	t.Run("many", func(t *testing.T) { storeWaitingLetters(t, 300, 500_000) })
	t.Run("large", func(t *testing.T) { storeWaitingLetters(t, 20, 8_000_000) })
}

func storeWaitingLetters(t *testing.T, partitions int32, size int) {
	ctx := rig.Context(t)
	srv := startSmallQueueNode(t)
	cl := rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(9e6), kgo.BrokerMaxWriteBytes(10e6))
	adm := kadm.NewClient(cl)
	if err := rig.TopicCreated(adm.CreateTopic(ctx, partitions, 1, nil, "jobs")); err != nil {
		t.Fatal(err)
	}
	configureWorkers(t, cl, nil)
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value[:100])
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: "jobs", Partition: p, Value: value})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	worker := rig.Client(t, srv, kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
	for rejected := map[int32]bool{}; len(rejected) < int(partitions); {
		for _, r := range worker.PollFetches(ctx).Records() {
			r.Ack(kgo.AckReject)
			rejected[r.Partition] = true
		}
		if err := worker.FlushAcks(ctx); err != nil || ctx.Err() != nil {
			t.Fatal(err, ctx.Err())
		}
	}
	if err := rig.TopicCreated(adm.CreateTopic(ctx, 20, 1, map[string]*string{"errors.deadletterqueue.group.enable": kadm.StringPtr("true")}, "dlq.jobs")); err != nil {
		t.Fatal(err)
	}
	rig.Until(t, "the letters are stored", func() bool {
		if !srv.Alive() {
			t.Fatal("the node was killed")
		}
		ends, _ := adm.ListEndOffsets(ctx, "dlq.jobs")
		stored := int64(0)
		ends.Each(func(o kadm.ListedOffset) { stored += o.Offset })
		return stored >= int64(partitions)
	})
	for _, r := range pollRunningNode(t, srv, rig.Client(t, srv, kgo.ConsumeTopics("dlq.jobs"))) {
		if !bytes.Equal(r.Value, value) {
			t.Fatalf("a letter has another value than its record, of %d bytes", len(r.Value))
		}
	}
}
