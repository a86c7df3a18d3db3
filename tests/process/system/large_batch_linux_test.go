package system

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/node"
)

// produceLargeBatch writes one batch to the new topic "jobs". Without compression, it is larger than the node's memory.
// The records have the timestamps first, first + 1 and first + 2.
func produceLargeBatch(t *testing.T, srv *node.Server, settings map[string]*string) (first int64, err error) {
	ctx := rig.Context(t)
	cl := rig.Client(t, srv, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(200e6),
		kgo.BrokerMaxWriteBytes(210e6), kgo.ManualFlushing())
	rig.Must(t, rig.TopicCreated(kadm.NewClient(cl).CreateTopic(ctx, 1, 1, settings, "jobs")))
	first = time.Now().UnixMilli()
	result := kgo.AbortingFirstErrPromise(cl)
	for i, size := range []int{5_000_000, 150_000_000, 10} {
		r := &kgo.Record{Topic: "jobs", Key: fmt.Append(nil, "key ", i), Value: make([]byte, size), Timestamp: time.UnixMilli(first + int64(i))}
		cl.Produce(ctx, r, result.Promise())
	}
	rig.Must(t, cl.Flush(ctx))
	return first, result.Err()
}

func TestLargeBatchIsSearchedByTime(t *testing.T) {
	t.Parallel()
	srv := startSmallQueueNode(t)
	first, err := produceLargeBatch(t, srv, nil)
	rig.Must(t, err)
	adm := rig.AdminOf(t, srv)
	const newest = -3
	for ms, want := range map[int64]int64{first: 0, first + 1: 1, first + 2: 2, newest: 2} {
		found, err := adm.ListOffsetsAfterMilli(rig.Context(t), ms, "jobs")
		if got := found["jobs"][0]; err != nil || got.Offset != want || got.Timestamp != first+want {
			t.Fatalf("time %d: got %+v, %v; want offset %d. The node runs: %t", ms, got, err, want, srv.Alive())
		}
	}
}

func TestLargeBatchIsRefusedBeforeSchemaValidation(t *testing.T) {
	t.Parallel()
	srv, err := node.Run(inCgroup(t, rig.Gregor(t), 128<<20), map[string]string{"gregor.registry.listener": "127.0.0.1:0"})
	rig.Must(t, err)
	t.Cleanup(func() { rig.End(t, srv) })
	if _, err := produceLargeBatch(t, srv, map[string]*string{"confluent.value.schema.validation": new("true")}); !errors.Is(err, kerr.MessageTooLarge) {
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
	for name, settings := range map[string]map[string]string{
		"plain":     nil,
		"keys":      {"gregor.share.order": "key"},
		"scheduled": {"gregor.share.deliver.at.enable": "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := rig.Context(t)
			srv := startSmallQueueNode(t)
			takesLetters := map[string]*string{"errors.deadletterqueue.group.enable": new("true")}
			rig.Must(t, rig.TopicCreated(rig.AdminOf(t, srv).CreateTopic(ctx, 1, 1, takesLetters, "dlq.jobs")))
			reader := rig.Client(t, srv, kgo.ConsumeTopics("dlq.jobs"))
			configureWorkers(t, reader, settings)
			_, err := produceLargeBatch(t, srv, nil)
			rig.Must(t, err)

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
