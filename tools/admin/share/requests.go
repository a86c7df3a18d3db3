package share

import (
	"context"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"maps"
	"slices"
)

// Description is the answer of a group's coordinator. Unlike a Report, it has the assignments and all epochs.
type Description struct {
	*kmsg.ShareGroupDescribeResponseGroup // nil if the coordinator has not answered
	Coordinator                           kgo.BrokerMetadata
	Err                                   error
}

// AskGroups returns an entry for each name, with one request to each coordinator.
func AskGroups(ctx context.Context, cl *kgo.Client, names []string) map[string]Description {
	req, out := kmsg.NewPtrShareGroupDescribeRequest(), map[string]Description{}
	req.GroupIDs = names
	for _, name := range names {
		out[name] = Description{Err: admin.ErrNoAnswer}
	}
	admin.EachShard(ctx, cl, req, func(from kgo.BrokerMetadata, resp *kmsg.ShareGroupDescribeResponse) {
		for i := range resp.Groups {
			g := &resp.Groups[i]
			out[g.GroupID] = Description{g, from, admin.NewError(g.ErrorCode, g.ErrorMessage)}
		}
	}, func(req *kmsg.ShareGroupDescribeRequest, err error) {
		for _, name := range req.GroupIDs {
			out[name] = Description{Err: err}
		}
	})
	return out
}

// Offsets is the progress of a share group. Each partition may have an error code, and an extensions.OutlookTag.
type Offsets struct {
	Topics   []kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	Err      error
	IsPaused bool // only from AskOutlooks
}

// ByPartition returns the partitions of all topics.
func (o Offsets) ByPartition() map[ids.TopicPartition]*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition {
	out := map[ids.TopicPartition]*kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{}
	for _, t := range o.Topics {
		for i := range t.Partitions {
			out[ids.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i].Partition}] = &t.Partitions[i]
		}
	}
	return out
}

// AskOffsets returns an entry for each name, with one request to each coordinator.
func AskOffsets(ctx context.Context, cl *kgo.Client, names ...string) map[string]Offsets {
	return sendToCoordinators(ctx, cl, offsetsRequest(names...))
}

// AskOutlooks is AskOffsets, and also asks for extensions.OutlookTag.
func AskOutlooks(ctx context.Context, cl *kgo.Client, names ...string) map[string]Offsets {
	out := map[string]Offsets{}
	for part := range slices.Chunk(names, GroupsPerRequest) {
		maps.Copy(out, sendToCoordinators(ctx, cl, OutlookRequest(part...)))
	}
	return out
}

func sendToCoordinators(ctx context.Context, cl *kgo.Client, req *kmsg.DescribeShareGroupOffsetsRequest) map[string]Offsets {
	out := map[string]Offsets{}
	fail := func(req *kmsg.DescribeShareGroupOffsetsRequest, err error) {
		for _, g := range req.Groups {
			out[g.GroupID] = Offsets{Err: err}
		}
	}
	fail(req, admin.ErrNoAnswer)
	admin.EachShard(ctx, cl, req, func(_ kgo.BrokerMetadata, resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for _, g := range resp.Groups {
			out[g.GroupID] = Offsets{g.Topics, admin.NewError(g.ErrorCode, g.ErrorMessage), extensions.PausedTag.In(&g.UnknownTags)}
		}
	}, fail)
	return out
}

func offsetsRequest(names ...string) *kmsg.DescribeShareGroupOffsetsRequest {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, name := range names {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name})
	}
	return req
}

// GroupsPerRequest leaves room for the two tags of OutlookRequest on each group, and for one of its caller.
const GroupsPerRequest = admin.TagsPerRequest / 3

// OutlookRequest returns a request for the offsets of at most GroupsPerRequest groups, which also asks for extensions.OutlookTag
// and extensions.PausedTag.
func OutlookRequest(names ...string) *kmsg.DescribeShareGroupOffsetsRequest {
	req := offsetsRequest(names...)
	for i := range req.Groups {
		extensions.OutlookTag.Ask(&req.Groups[i].UnknownTags)
		extensions.PausedTag.Set(&req.Groups[i].UnknownTags)
	}
	return req
}

// AskStats returns the statistics of groups in the partitions that a broker leads. Apache Kafka returns none.
func AskStats(ctx context.Context, broker kmsg.Requestor, names []string) ([]extensions.ShareStats, error) {
	req := offsetsRequest(names...)
	for i := range req.Groups {
		req.Groups[i].Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{} // nil would ask for all offsets
	}
	extensions.AskStatsTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	stats, _, err := extensions.ShareStatsTag.Read(&resp.UnknownTags)
	return stats, err
}

// AlterStarts sets start offsets, and creates the group if necessary. It returns the result of each partition, and the
// error of the whole request. The results are nil if there was no response.
func AlterStarts(ctx context.Context, to kmsg.Requestor, name string, starts map[ids.TopicPartition]int64) (map[ids.TopicPartition]error, error) {
	return SendStarts(ctx, to, startsRequest(name, starts))
}

func startsRequest(name string, starts map[ids.TopicPartition]int64) *kmsg.AlterShareGroupOffsetsRequest {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = name
	for topic, numbers := range admin.ByTopic(slices.Collect(maps.Keys(starts))) {
		t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
		for _, p := range numbers {
			start := starts[ids.TopicPartition{Topic: topic, Partition: p}]
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: start})
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// SendStarts returns the results of AlterStarts. It stops at the first request that fails as a whole.
func SendStarts(ctx context.Context, to kmsg.Requestor, requests ...*kmsg.AlterShareGroupOffsetsRequest) (map[ids.TopicPartition]error, error) {
	results := map[ids.TopicPartition]error{}
	for _, req := range requests {
		resp, err := req.RequestWith(ctx, to)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				results[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = admin.NewError(p.ErrorCode, p.ErrorMessage)
			}
		}
		if err := admin.NewError(resp.ErrorCode, resp.ErrorMessage); err != nil {
			return results, err
		}
	}
	return results, nil
}

// DeleteOffsets deletes the progress of a group in topics. Its results are like those of AlterStarts.
func DeleteOffsets(ctx context.Context, to kmsg.Requestor, name string, topics []string) (map[string]error, error) {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = name
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	results := map[string]error{}
	for _, t := range resp.Topics {
		results[t.Topic] = admin.NewError(t.ErrorCode, t.ErrorMessage)
	}
	return results, admin.NewError(resp.ErrorCode, resp.ErrorMessage)
}
