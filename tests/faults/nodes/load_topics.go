package nodes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// startTopics creates a topic, writes to it, deletes it, and creates it again with the same name. A broker that was away
// meanwhile has records of the deleted topic, and the new one must not get them.
func startTopics(r *run) (func() error, error) {
	t := &recreator{r: r, name: "recreated", partitions: r.size.part(partitions, 16, 100), deleted: map[[16]byte]bool{}}
	cycles := r.watch(&progress{name: "the creation and deletion of topics", controller: true})
	r.write(func(ctx context.Context) {
		r.every(ctx, r.timeout/4, func(ctx context.Context) {
			if begun := r.now(); t.cycle(ctx) == nil {
				cycles.mark(begun)
			}
		})
	})
	return t.judge, nil
}

type recreator struct {
	r          *run
	name       string
	partitions int
	deleted    map[[16]byte]bool // ids of topics whose deletion was confirmed
}

// cycle deletes the topic if it exists, creates it, and writes a record to each partition. The record contains the topic's id.
func (t *recreator) cycle(ctx context.Context) error {
	if id, err := t.id(ctx, 0); err == nil {
		req := kmsg.NewPtrDeleteTopicsRequest()
		// With the id, a delayed request cannot delete the next topic.
		req.Topics, req.TimeoutMillis = []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}, int32(t.r.timeout.Milliseconds())
		resp, err := req.RequestWith(ctx, t.r.client)
		if err != nil {
			return err
		} else if code := resp.Topics[0].ErrorCode; code != 0 && code != kerr.UnknownTopicID.Code {
			return kerr.ErrorForCode(code)
		}
		t.deleted[id] = true
	}
	if err := t.r.requestTopic(ctx, t.r.replicated(t.name, t.partitions)); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if id, err := t.id(ctx, 0); err == nil && !t.deleted[id] {
			t.fill(ctx, id)
			return nil
		}
		t.r.pause(ctx, tick)
	}
	return ctx.Err()
}

func (t *recreator) id(ctx context.Context, broker int) ([16]byte, error) {
	topics, err := t.r.metadata(ctx, broker, t.name)
	if err != nil {
		return [16]byte{}, err
	}
	return topics[0].TopicID, nil
}

// fill sends records whose value is the topic's id. It waits only briefly for the answers.
func (t *recreator) fill(ctx context.Context, id [16]byte) {
	ctx, cancel := context.WithTimeout(ctx, t.r.timeout/4)
	defer cancel()
	req, topic := kmsg.NewPtrProduceRequest(), kmsg.ProduceRequestTopic{TopicID: id}
	for p := range int32(t.partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batchOf(id[:])})
	}
	req.Topics = append(req.Topics, topic)
	for broker := 1; broker <= t.r.size[brokers]; broker++ {
		_, _ = req.RequestWith(ctx, t.r.client.Broker(broker)) // each broker accepts the partitions that it leads
	}
}

// judge checks that all brokers know the same topic, that it was not deleted, and that each replica has only its records.
func (t *recreator) judge() error {
	var id [16]byte
	err := t.r.retry("all brokers to know the same topic "+t.name, func(ctx context.Context) (err error) {
		if err = t.r.requestTopic(ctx, t.r.replicated(t.name, t.partitions)); err == nil {
			id, err = t.id(ctx, 1)
		}
		for broker := 1; broker <= t.r.size[brokers] && err == nil; broker++ {
			if other, failed := t.id(ctx, broker); failed != nil || other != id || t.deleted[id] {
				err = errors.Join(failed, fmt.Errorf("broker 1 has the id %x (deleted: %v), and broker %d has %x", id, t.deleted[id], broker, other))
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	s := &stream{r: t.r, topic: t.name, parts: make([]history.Partition, t.partitions)}
	logs, err := s.readReplicas(false)
	want := load.Seen(&kgo.Record{Value: id[:]}).Sum
	for p, replicas := range logs {
		for _, log := range replicas {
			for _, record := range log.Records {
				if record.Sum != want {
					t.r.violate("old-topic: %s-%d on broker %d has a record of a deleted topic at offset %d", t.name, p, log.Replica, record.Offset)
				}
			}
		}
	}
	return err
}

// batchOf returns a batch with one record.
func batchOf(value []byte) []byte {
	b := batch.NewBuilder(batch.Options{})
	b.Append(time.Now().UnixMilli(), nil, value, nil)
	view, err := b.Bytes()
	if err != nil {
		panic(err) // only a codec can fail
	}
	return view
}
