package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// retryLimit limits the retries of a step that prepares a measurement.
const retryLimit = 5 * time.Minute

// retry repeats a step until it succeeds. Brokers name a leader before it serves the partition.
func retry(ctx context.Context, step func() error) error {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := step(); err == nil || ctx.Err() != nil || time.Since(began) > retryLimit {
			return err
		}
	}
}

// led is a partition with the id and the address of its leader.
type led struct {
	topic             string
	partition, leader int32
	addr              string
}

// leaders returns the sorted partitions of the given topics, or of all topics. It fails if one has no leader.
func (w *wire) leaders(topics ...string) (out []led, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	for _, t := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &t})
	}
	r, err := w.do(req)
	if err != nil {
		return nil, err
	}
	resp, addrs := r.(*kmsg.MetadataResponse), map[int32]string{}
	for _, b := range resp.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
	}
	for _, t := range resp.Topics {
		if len(t.Partitions) == 0 {
			return nil, fmt.Errorf("a topic has no partitions, and the error %d", t.ErrorCode)
		}
		for _, p := range t.Partitions {
			if addrs[p.Leader] == "" {
				return nil, fmt.Errorf("%s-%d has no leader", *t.Topic, p.Partition)
			}
			out = append(out, led{*t.Topic, p.Partition, p.Leader, addrs[p.Leader]})
		}
	}
	slices.SortFunc(out, func(a, b led) int {
		if c := strings.Compare(a.topic, b.topic); c != 0 {
			return c
		}
		return int(a.partition - b.partition)
	})
	return out, nil
}

// firstBroker returns the first address of -b.
func (o options) firstBroker() string {
	first, _, _ := strings.Cut(o.addr, ",")
	return first
}

// leaders returns the partitions of the topic -t, and of the topics that the mode topics has created with this -t.
func (o options) leaders() ([]led, error) {
	w, err := dialWire(o.firstBroker(), "")
	if err != nil {
		return nil, err
	}
	defer w.conn.Close()
	all, err := w.leaders()
	all = slices.DeleteFunc(all, func(p led) bool { return p.topic != o.topic && !strings.HasPrefix(p.topic, o.topic+"-") })
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("there is no topic %s", o.topic)
	}
	return all, err
}

// byLeader groups partitions by the address of their leader.
func byLeader(all []led) map[string][]led {
	out := map[string][]led{}
	for _, p := range all {
		out[p.addr] = append(out[p.addr], p)
	}
	return out
}

// together runs f(0) to f(n-1) at the same time.
func together(n int, f func(int) error) (first error) {
	done := make(chan error, n)
	for i := range n {
		go func() { done <- f(i) }()
	}
	for range n {
		if err := <-done; first == nil {
			first = err
		}
	}
	return first
}

// touch writes one record to each partition of the topics.
func touch(ctx context.Context, o options) error {
	_, err := o.writeToEach(ctx)
	return err
}

// writeToEach returns the partitions when each has acknowledged a record.
func (o options) writeToEach(ctx context.Context) (all []led, err error) {
	written, record := map[string]bool{}, batchOf(nil, []byte("first"))
	key := func(topic string, partition int32) string { return fmt.Sprint(topic, "-", partition) }
	err = retry(ctx, func() (err error) {
		if all, err = o.leaders(); err != nil {
			return err
		}
		left := slices.DeleteFunc(slices.Clone(all), func(p led) bool { return written[key(p.topic, p.partition)] })
		for addr, of := range byLeader(left) {
			w, failed := dialWire(addr, "")
			if failed != nil {
				return failed
			}
			for some := range slices.Chunk(of, 500) {
				r, failed := w.do(produceTo(some, func(int) []byte { return record }))
				if failed != nil {
					return errors.Join(failed, w.conn.Close())
				}
				for _, t := range r.(*kmsg.ProduceResponse).Topics {
					for _, p := range t.Partitions {
						if written[key(t.Topic, p.Partition)] = p.ErrorCode == 0; p.ErrorCode != 0 {
							err = fmt.Errorf("%s-%d: error %d", t.Topic, p.Partition, p.ErrorCode)
						}
					}
				}
			}
			err = errors.Join(err, w.conn.Close())
		}
		return err
	})
	return all, err
}

// produceTo returns a request with acks=all that has one batch for each partition.
func produceTo(partitions []led, batch func(i int) []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = produceVersion, -1, 30_000
	for i, p := range partitions {
		if i == 0 || p.topic != partitions[i-1].topic {
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: p.topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.partition, Records: batch(i)})
	}
	return req
}

// produceError returns the first error of a response to Produce.
func produceError(r kmsg.Response) error {
	for _, t := range r.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return fmt.Errorf("%s-%d: error %d", t.Topic, p.Partition, p.ErrorCode)
			}
		}
	}
	return nil
}
