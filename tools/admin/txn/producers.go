package txn

import (
	"context"
	"errors"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
)

// Leaders, in place of a broker's id, sends a request to the leader of each partition.
const Leaders = -1

// Producers are the producers that a partition knows, or the reason why they are not known.
type Producers struct {
	Active []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	Err    error
}

// DescribeProducers returns an entry for each partition. It sends one request to the broker, or one to each leader.
func DescribeProducers(ctx context.Context, cl *kgo.Client, topics admin.Topics, partitions []ids.TopicPartition, broker int32) map[ids.TopicPartition]Producers {
	out, byTopic := make(map[ids.TopicPartition]Producers, len(partitions)), map[string][]int32{}
	for _, tp := range partitions {
		if _, repeated := out[tp]; repeated {
			continue
		}
		if err := topics.CheckLeader(tp); err != nil && (broker == Leaders || !errors.Is(err, kerr.LeaderNotAvailable)) {
			out[tp] = Producers{Err: err}
		} else if !topics.MayRead(tp.Topic) { // the denial would be an entry in the audit log
			out[tp] = Producers{Err: kerr.TopicAuthorizationFailed}
		} else {
			out[tp], byTopic[tp.Topic] = Producers{Err: admin.ErrNoAnswer}, append(byTopic[tp.Topic], tp.Partition)
		}
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: byTopic[name]})
	}
	switch {
	case len(req.Topics) == 0:
	case broker == Leaders:
		for _, shard := range cl.RequestSharded(ctx, req) {
			addProducers(out, shard)
		}
	default:
		resp, err := req.RequestWith(ctx, cl.Broker(int(broker)))
		addProducers(out, kgo.ResponseShard{Req: req, Resp: resp, Err: err})
	}
	return out
}

func addProducers(out map[ids.TopicPartition]Producers, shard kgo.ResponseShard) {
	if shard.Err != nil {
		for _, t := range shard.Req.(*kmsg.DescribeProducersRequest).Topics {
			for _, p := range t.Partitions {
				out[ids.TopicPartition{Topic: t.Topic, Partition: p}] = Producers{Err: shard.Err}
			}
		}
		return
	}
	for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
		for _, p := range t.Partitions {
			found := Producers{Err: kerr.ErrorForCode(p.ErrorCode)}
			if found.Err == nil {
				found.Active = p.ActiveProducers
			}
			out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = found
		}
	}
}
