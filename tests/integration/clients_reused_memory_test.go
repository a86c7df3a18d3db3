package integration

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// Requests are received into buffers that are reused. Records of one producer must not get into the
// topic of another producer, and no record may change. With the race detector, package conn also overwrites each freed buffer.
//
// This test covers the class of Kafka's CVE-2026-35554: a buffer is reused too early, and records get into another
// topic.
func TestFreedMemoryIsNotRead(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		const perTopic = 500
		topics := []string{"a", "b", "c"}
		var unacknowledged sync.WaitGroup
		value := func(topic string) string { return strings.Repeat(topic, 3000) }
		for _, topic := range topics {
			if err := b.Create(topic, 1, 1); err != nil {
				t.Fatal(err)
			}
			cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
			if err != nil {
				t.Fatal(err)
			}
			defer cl.Close()
			for range perTopic { // the batches of all topics are sent at the same time
				unacknowledged.Add(1)
				cl.Produce(ctx, kgo.StringRecord(value(topic)), func(_ *kgo.Record, err error) {
					defer unacknowledged.Done()
					if err != nil {
						t.Error(err)
					}
				})
			}
		}
		cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		for n := 0; n < perTopic*len(topics); {
			fetches := cl.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if n++; string(r.Value) != value(r.Topic) {
					t.Fatalf("topic %s has the record %.20q", r.Topic, r.Value)
				}
			}
		}
		unacknowledged.Wait() // a consumer may get a record before its producer gets the acknowledgement
	})
}
