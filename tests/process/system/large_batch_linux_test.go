package system

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// firstTime is the timestamp of offset 0 in largeBatch, in ms. Each further record is 1 ms later.
var firstTime = time.Now().UnixMilli()

// largeBatch is larger than the node's memory without compression.
var largeBatch = sync.OnceValues(func() (batch.View, error) {
	zeros := make([]byte, 45e6)
	b := batch.NewBuilder(batch.Options{Codec: batch.Gzip, Level: 1})
	b.Append(firstTime, []byte("key 0"), zeros[:5e6], nil)
	b.Append(firstTime+1, zeros, zeros, []batch.Header{{Key: []byte("trace"), Value: zeros}})
	b.Append(firstTime+2, []byte("key 2"), zeros[:10], nil)
	return b.Bytes()
})

// produceLargeBatch creates the topic "jobs", and returns the broker's answer to largeBatch.
func produceLargeBatch(t *testing.T, srv *node.Server, settings map[string]*string) error {
	ctx := rig.Context(t)
	cl := rig.Client(t, srv)
	topic, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, settings, "jobs")
	rig.Must(t, err)
	records, err := largeBatch()
	rig.Must(t, err)
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "jobs", TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}
	var answer error
	rig.Until(t, "the partition has its leader", func() bool {
		resp, err := req.RequestWith(ctx, cl)
		rig.Must(t, err)
		answer = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		return !kerr.IsRetriable(answer)
	})
	return answer
}

func TestLargeBatchIsSearchedByTime(t *testing.T) {
	t.Parallel()
	srv := startSmallQueueNode(t)
	rig.Must(t, produceLargeBatch(t, srv, nil))
	adm := rig.AdminOf(t, srv)
	const newest = -3
	for ms, want := range map[int64]int64{firstTime: 0, firstTime + 1: 1, firstTime + 2: 2, newest: 2} {
		found, err := adm.ListOffsetsAfterMilli(rig.Context(t), ms, "jobs")
		if got := found["jobs"][0]; err != nil || got.Offset != want || got.Timestamp != firstTime+want {
			t.Fatalf("time %d: got %+v, %v; want offset %d. The node runs: %t", ms, got, err, want, srv.Alive())
		}
	}
}

func TestLargeBatchIsRefusedBeforeSchemaValidation(t *testing.T) {
	t.Parallel()
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), map[string]string{"gregor.registry.listener": "127.0.0.1:0"})
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	if err := produceLargeBatch(t, srv, map[string]*string{"confluent.value.schema.validation": new("true")}); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("got %v, want MESSAGE_TOO_LARGE", err)
	}
}

// pollRunningNode waits for some records, and fails at once if the node ends.
func pollRunningNode(t *testing.T, srv *node.Server, cl *kgo.Client) (records []*kgo.Record) {
	rig.Until(t, "records arrive", func() bool {
		if !srv.Alive() {
			t.Fatal("the node was killed")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		records = cl.PollFetches(ctx).Records()
		return len(records) > 0
	})
	return records
}

func TestLargeBatchPassesThroughAQueue(t *testing.T) {
	t.Parallel() // but not the cases, because each worker needs much memory
	for name, settings := range map[string]map[string]string{
		"plain":     nil,
		"keys":      {"gregor.share.order": "key"},
		"scheduled": {"gregor.share.deliver.at.enable": "true"},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := rig.Context(t)
			srv := startSmallQueueNode(t)
			takesLetters := map[string]*string{"errors.deadletterqueue.group.enable": new("true")}
			rig.Must(t, rig.TopicCreated(rig.AdminOf(t, srv).CreateTopic(ctx, 1, 1, takesLetters, "dlq.jobs")))
			reader := rig.Client(t, srv, kgo.ConsumeTopics("dlq.jobs"))
			configureWorkers(t, reader, settings)
			rig.Must(t, produceLargeBatch(t, srv, nil))

			want := map[string]int{"key 0": 5_000_000, "": 0, "key 2": 10} // the letter of the largest record has no copy
			worker := rig.Client(t, srv, kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
			for rejected := map[int64]bool{}; len(rejected) < len(want); {
				for _, r := range pollRunningNode(t, srv, worker) {
					r.Ack(kgo.AckReject)
					rejected[r.Offset] = true
				}
				rig.Must(t, worker.FlushAcks(ctx))
			}
			got := map[string]int{}
			for len(got) < len(want) {
				for _, r := range pollRunningNode(t, srv, reader) {
					got[string(r.Key)] = len(r.Value)
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("the letters have values of %v bytes, want %v", got, want)
			}
			rig.Until(t, "the log names the missing copy", func() bool { return strings.Contains(srv.Output(), "a sixteenth of the broker's memory") })
		})
	}
}

// Like librdkafka, franz-go writes snappy as one block, which has no stream.
func TestLargeBatchInOneBlockMustFitIntoMemory(t *testing.T) {
	t.Parallel()
	ctx := rig.Context(t)
	srv := startSmallQueueNode(t)
	rig.Must(t, rig.TopicCreated(rig.AdminOf(t, srv).CreateTopic(ctx, 1, 1, nil, "t")))
	for size, want := range map[int]error{8e6: nil, 9e6: kerr.MessageTooLarge} {
		cl := rig.Client(t, srv, kgo.ProducerBatchCompression(kgo.SnappyCompression()), kgo.ProducerBatchMaxBytes(10e6))
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, size)}).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", size, err, want)
		}
	}
}
