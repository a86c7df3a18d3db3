package admin

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// produceVersion names topics by id. A kgo client replaces it by the highest version that the broker has.
const produceVersion = 13

// Write is the part of a Produce request for one partition, and its result.
type Write struct {
	Topic     string
	TopicID   [16]byte
	Partition int32
	Batches   []byte
	// KeepsOffsets appends the batches at their own offsets, which only a closed topic of gregor allows.
	KeepsOffsets bool
	// ClosedFor is the topic's gregor.mirror.source, and "" for a restore. It needs KeepsOffsets.
	ClosedFor string

	// Produce sets the result. Err is ErrNoAnswer if the response lacks the partition, as it always does with acks=0.
	BaseOffset int64
	Err        error
}

// Produce sends writes for different partitions to their leader in one request, and returns the leader's throttle time.
// It repeats nothing, because only the caller knows whether the leader would recognize a repetition. The acks are those
// of a kgo client, and otherwise all.
func Produce(ctx context.Context, leader extensions.Transport, writes []*Write) (throttle time.Duration) {
	req := produceRequest(writes)
	answer, err := leader(ctx, req)
	if err != nil {
		for _, w := range writes {
			w.Err = err
		}
		return 0
	}
	resp := answer.(*kmsg.ProduceResponse)
	takeResults(resp, writes)
	return time.Duration(resp.ThrottleMillis) * time.Millisecond
}

// ProduceToLeaders calls Produce for several brokers at once, and waits for all of them.
func ProduceToLeaders(ctx context.Context, cl *kgo.Client, byLeader map[int32][]*Write) {
	var requests sync.WaitGroup
	for leader, writes := range byLeader {
		requests.Go(func() { Produce(ctx, cl.Broker(int(leader)).Request, writes) })
	}
	requests.Wait()
}

// producedTopic identifies a topic in Produce.
type producedTopic struct {
	name string
	id   [16]byte
}

func produceRequest(writes []*Write) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks = produceVersion, -1
	indexes := map[producedTopic]int{}
	for _, w := range writes {
		topic := producedTopic{w.Topic, w.TopicID}
		if _, exists := indexes[topic]; !exists {
			indexes[topic] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: w.Topic, TopicID: w.TopicID})
		}
		p := kmsg.ProduceRequestTopicPartition{Partition: w.Partition, Records: w.Batches}
		if w.KeepsOffsets {
			p.Records = []byte{} // a broker that ignores the tag must refuse the partition
			extensions.RestoredBatchesTag.Set(&p.UnknownTags, w.Batches)
		}
		if w.ClosedFor != "" {
			extensions.MirrorTag.Set(&p.UnknownTags, w.ClosedFor)
		}
		t := &req.Topics[indexes[topic]]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// takeResults finds each write in a response, which names topics either by name or by id.
func takeResults(resp *kmsg.ProduceResponse, writes []*Write) {
	type key struct {
		producedTopic
		partition int32
	}
	keyOf := func(name string, id [16]byte, partition int32) key {
		if resp.Version >= produceVersion {
			return key{producedTopic{id: id}, partition}
		}
		return key{producedTopic{name: name}, partition}
	}
	sent := make(map[key]*Write, len(writes))
	for _, w := range writes {
		w.Err = ErrNoAnswer
		sent[keyOf(w.Topic, w.TopicID, w.Partition)] = w
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if w := sent[keyOf(t.Topic, t.TopicID, p.Partition)]; w != nil {
				w.BaseOffset, w.Err = p.BaseOffset, NewError(p.ErrorCode, p.ErrorMessage)
			}
		}
	}
}
