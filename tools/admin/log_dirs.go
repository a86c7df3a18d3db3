package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// NoPartitions asks DescribeLogDirs only for the directories.
var NoPartitions = []ids.TopicPartition{}

// DescribeLogDirs asks a broker for its directories with some partitions; nil means all. `tags` are the methods Ask of
// private tags. If the broker has answered, the response is also returned with an error.
func DescribeLogDirs(ctx context.Context, broker kmsg.Requestor, partitions []ids.TopicPartition, tags ...func(*kmsg.Tags)) (*kmsg.DescribeLogDirsResponse, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	if partitions != nil {
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
	}
	for topic, numbers := range ByTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
	}
	for _, ask := range tags {
		ask(&req.UnknownTags)
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// AssignLogDirs tells a broker to move replicas to other directories (KIP-113). It returns a result for each partition.
func AssignLogDirs(ctx context.Context, broker kmsg.Requestor, dirs map[ids.TopicPartition]string) (map[ids.TopicPartition]error, error) {
	results, byDir := map[ids.TopicPartition]error{}, map[string][]ids.TopicPartition{}
	for tp, dir := range dirs {
		results[tp], byDir[dir] = ErrNoAnswer, append(byDir[dir], tp)
	}
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	for dir, partitions := range byDir {
		d := kmsg.AlterReplicaLogDirsRequestDir{Dir: dir}
		for topic, numbers := range ByTopic(partitions) {
			d.Topics = append(d.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: topic, Partitions: numbers})
		}
		req.Dirs = append(req.Dirs, d)
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return results, nil
}
