package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig/node"
)

// timeSearch is a topic in which a client looks up random timestamps. Record i of a partition is 2 i ms newer than the first.
type timeSearch struct {
	name, what string
	partitions int
	records    int // in each partition
	batchBytes int32
	config     string // of the topic
}

const searchedValueBytes = 1000

// firstSearchedTime leaves room for the timestamps of all records, of which none may be in the future.
var firstSearchedTime = time.Now().Add(-time.Hour).UnixMilli()

func ofTimeSearches() (s stage) {
	for _, x := range []timeSearch{
		{"times-segment", "ListOffsets by timestamp in a sealed segment of 1 GiB", 1, 1_070_000, 16 << 10, "retention.ms=-1"},
		{"times-partitions", "ListOffsets by timestamp in 500 small partitions at once", 500, 100, 16 << 10, "retention.ms=-1"},
		{"times-segments", "ListOffsets by timestamp in 3,000 segments", 1, 3000, 2 * searchedValueBytes, "segment.ms=1"},
	} {
		s.measurements = append(s.measurements, measurement{
			name: x.name, subject: backlogs, run: onNode(x.search), kafka: afterWarmUps, rows: []row{
				shows("cpu_us", x.what+": CPU", "µs", atMost(.7).times(kafka)),
				shows("rate", "… requests", "1/s", atLeast(1).times(kafka)),
			}})
	}
	return s
}

// search sends one request at a time. All rounds use one topic.
func (x timeSearch) search(b *bench, s *node.Server) (figures, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepLimit)
	defer cancel()
	cl, err := plainProducer([]string{s.Addr()}, x.name, kgo.ProducerBatchMaxBytes(x.batchBytes))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if len(foldersOf(s, x.name)) == 0 {
		_, err := b.kb(s, "create", "-t", x.name, "-partitions", fmt.Sprint(x.partitions), "-config", x.config)
		if err := errors.Join(err, x.write(ctx, cl)); err != nil {
			return nil, err
		}
	}
	broker, random := cl.SeedBrokers()[0], rand.New(rand.NewPCG(1, 1))
	began, before, requests := time.Now(), cpuSeconds(s.PID()), 0.0
	for ; time.Since(began) < 2*time.Second; requests++ {
		if err := x.find(ctx, broker, random.Int64N(int64(x.records))); err != nil {
			return nil, err
		}
	}
	return figures{"cpu_us": (cpuSeconds(s.PID()) - before) * 1e6 / requests, "rate": requests / time.Since(began).Seconds()}, nil
}

func (x timeSearch) write(ctx context.Context, cl *kgo.Client) error {
	value, first := make([]byte, searchedValueBytes), kgo.AbortingFirstErrPromise(cl)
	for p := range int32(x.partitions) {
		for i := range int64(x.records) {
			at := time.UnixMilli(firstSearchedTime + 2*i)
			cl.Produce(ctx, &kgo.Record{Partition: p, Value: value, Timestamp: at}, first.Promise())
		}
	}
	return errors.Join(first.Err(), exec.Command("sync").Run())
}

// find looks up the timestamp of a record in all partitions, and checks the result.
func (x timeSearch) find(ctx context.Context, broker *kgo.Broker, offset int64) error {
	topic := kmsg.ListOffsetsRequestTopic{Topic: x.name}
	for i := range int32(x.partitions) {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = i, firstSearchedTime+2*offset
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.Topics = -1, []kmsg.ListOffsetsRequestTopic{topic}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.Offset != offset {
			return fmt.Errorf("partition %d has returned offset %d and error %d, not offset %d", p.Partition, p.Offset, p.ErrorCode, offset)
		}
	}
	return nil
}
