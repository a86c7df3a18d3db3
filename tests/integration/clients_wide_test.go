package integration

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
)

// wideParts is more than the number of buffers that Linux sends with one call.
const wideParts = 1100

// fillWide creates the topic "wide" and writes one small record to each partition.
func fillWide(t *testing.T, ctx context.Context, cl *kgo.Client) {
	t.Helper()
	if err := rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, wideParts, 1, nil, "wide")); err != nil {
		t.Fatal(err)
	}
	records := make([]*kgo.Record, wideParts)
	for i := range records {
		records[i] = &kgo.Record{Topic: "wide", Partition: int32(i), Value: []byte{byte(i)}}
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// readWide reads the record of each partition.
func readWide(t *testing.T, ctx context.Context, cl *kgo.Client) {
	t.Helper()
	for seen := map[int32]bool{}; len(seen) < wideParts; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d partitions: %v", len(seen), err)
		}
		for _, r := range fetches.Records() {
			if seen[r.Partition] || len(r.Value) != 1 || r.Value[0] != byte(r.Partition) {
				t.Fatalf("partition %d has the value %v at offset %d", r.Partition, r.Value, r.Offset)
			}
			seen[r.Partition] = true
		}
	}
}

func TestResponseWithSmallBatchesOfManyPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		ctx := rig.Context(t)
		srv := rig.StartNode(t, nil)
		fillWide(t, ctx, rig.Client(t, srv, kgo.RecordPartitioner(kgo.ManualPartitioner())))
		readWide(t, ctx, rig.Client(t, srv, kgo.ConsumeTopics("wide")))
	})
}
