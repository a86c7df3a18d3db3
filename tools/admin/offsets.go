package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// The timestamps with which ListOffsets asks for the start and the end of a log.
const (
	LogStart   = -2
	LogEnd     = -1
	LocalStart = -4 // of the records on the leader's disk
)

// Offset is the offset of a partition, or its error, so that a missing answer cannot be read as the offset 0. It is -1
// if Err is set, and if no record is as new as the timestamp.
type Offset struct {
	Offset int64
	Err    error
}

// ListOffsets returns an entry for each partition, with one request to each leader. The timestamp is LogStart, LogEnd, or a time
// in ms since 1970.
func (ts Topics) ListOffsets(ctx context.Context, cl *kgo.Client, partitions []ids.TopicPartition, timestamp int64) map[ids.TopicPartition]Offset {
	out, req := make(map[ids.TopicPartition]Offset, len(partitions)), kmsg.NewPtrListOffsetsRequest()
	for topic, numbers := range ByTopic(ts.Led(partitions, out)) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, number := range numbers {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = number, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	if len(req.Topics) > 0 {
		for _, shard := range cl.RequestSharded(ctx, req) {
			addShard(out, shard, timestamp)
		}
	}
	return out
}

// Led returns the partitions that have a leader. It gives each partition an error in `results`, which an answer replaces.
func (ts Topics) Led(partitions []ids.TopicPartition, results map[ids.TopicPartition]Offset) (led []ids.TopicPartition) {
	for _, tp := range partitions {
		err := ts.CheckLeader(tp)
		results[tp] = Offset{-1, cmp.Or(err, ErrNoAnswer)}
		if err == nil {
			led = append(led, tp)
		}
	}
	return led
}

func addShard(out map[ids.TopicPartition]Offset, shard kgo.ResponseShard, timestamp int64) {
	if shard.Err != nil {
		for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
			for _, p := range t.Partitions {
				out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = Offset{-1, shard.Err}
			}
		}
		return
	}
	for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			f := Offset{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
			if f.Err != nil || f.Offset < 0 && timestamp < 0 {
				f = Offset{-1, cmp.Or(f.Err, ErrNoAnswer)}
			}
			out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = f
		}
	}
}

// OffsetRange is the offsets in [Start, End).
type OffsetRange struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// String returns the first and the last offset.
func (r OffsetRange) String() string { return fmt.Sprintf("%d-%d", r.Start, r.End-1) }
