package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// MetadataRequest returns the request for some topics; nil means all. It creates no topic. Use Metadata unless the
// request needs further fields.
func MetadataRequest(topics []string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	return req
}

// Metadata returns the brokers that are not fenced, and some topics; nil means all.
func Metadata(ctx context.Context, to kmsg.Requestor, topics []string) (*kmsg.MetadataResponse, error) {
	resp, err := MetadataRequest(topics).RequestWith(ctx, to)
	if err != nil {
		return resp, err
	}
	for i, t := range resp.Topics {
		if t.IsInternal && t.Topic != nil && extensions.IsQueueLetterTopic(*t.Topic) { // the mark only hides it from patterns
			resp.Topics[i].IsInternal = false
		}
	}
	return resp, nil
}

// Cluster is the metadata without topics.
type Cluster struct {
	ID      string                        // "" if the broker names none
	Brokers []kmsg.MetadataResponseBroker // those that are not fenced, by id
}

// Brokers returns the brokers that are not fenced.
func Brokers(ctx context.Context, to kmsg.Requestor) (Cluster, error) {
	resp, err := Metadata(ctx, to, []string{})
	if err != nil {
		return Cluster{}, err
	}
	return ClusterOf(resp), nil
}

// ClusterOf returns the brokers in a response.
func ClusterOf(resp *kmsg.MetadataResponse) Cluster {
	byID := func(a, b kmsg.MetadataResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }
	return Cluster{*cmp.Or(resp.ClusterID, new("")), slices.SortedFunc(slices.Values(resp.Brokers), byID)}
}

// IDs returns the ids of the brokers, sorted.
func (c Cluster) IDs() (list []int32) {
	for _, b := range c.Brokers {
		list = append(list, b.NodeID)
	}
	return list
}

// Topics is the metadata of topics, by name. The partitions of a topic are sorted by number.
type Topics map[string]*kmsg.MetadataResponseTopic

// DescribeTopics returns the metadata of the named topics, or of all if names is nil.
func DescribeTopics(ctx context.Context, to kmsg.Requestor, names []string) (Topics, error) {
	if names != nil && len(names) == 0 {
		return Topics{}, nil
	}
	resp, err := Metadata(ctx, to, slices.Compact(slices.Sorted(slices.Values(names))))
	if err != nil {
		return nil, err
	}
	return TopicsOf(resp), nil
}

// TopicsOf returns the topics in a response.
func TopicsOf(resp *kmsg.MetadataResponse) Topics {
	byNumber := func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) }
	out := Topics{}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			t.Partitions = slices.SortedFunc(slices.Values(t.Partitions), byNumber)
			out[*t.Topic] = &t
		}
	}
	return out
}

// Names returns the names of the topics, sorted.
func (ts Topics) Names() []string { return slices.Sorted(maps.Keys(ts)) }

// DescribeTopicsOf returns the metadata of the topics that the partitions belong to.
func DescribeTopicsOf(ctx context.Context, cl *kgo.Client, partitions []ids.TopicPartition) (Topics, error) {
	names := map[string]bool{}
	for _, tp := range partitions {
		names[tp.Topic] = true
	}
	return DescribeTopics(ctx, cl, slices.AppendSeq([]string{}, maps.Keys(names)))
}

// Err returns the error of a topic, such as kerr.UnknownTopicOrPartition.
func (ts Topics) Err(topic string) error {
	if ts[topic] == nil {
		return ErrNoAnswer
	}
	return kerr.ErrorForCode(ts[topic].ErrorCode)
}

// Partitions returns the partitions of a topic; none if the topic has an error.
func (ts Topics) Partitions(topic string) (out []ids.TopicPartition) {
	if ts.Err(topic) == nil {
		for _, p := range ts[topic].Partitions {
			out = append(out, ids.TopicPartition{Topic: topic, Partition: p.Partition})
		}
	}
	return out
}

// CheckLeader returns an error unless the partition exists and has a leader. The client would repeat a request
// for such a partition until its time limit.
func (ts Topics) CheckLeader(tp ids.TopicPartition) error {
	if err := ts.Err(tp.Topic); err != nil {
		return err
	}
	switch all := ts[tp.Topic].Partitions; {
	case tp.Partition < 0 || int(tp.Partition) >= len(all):
		return kerr.UnknownTopicOrPartition
	case all[tp.Partition].Leader < 0:
		return noLeaderError{all[tp.Partition].Replicas}
	}
	return nil
}

// LeaderEpoch returns the present epoch of a partition, or -1. A commit that has it lets consumers notice a later truncation.
func (ts Topics) LeaderEpoch(tp ids.TopicPartition) int32 {
	if ts.CheckLeader(tp) != nil {
		return -1
	}
	return ts[tp.Topic].Partitions[tp.Partition].LeaderEpoch
}

// noLeaderError is kerr.LeaderNotAvailable with the fix.
type noLeaderError struct{ replicas []int32 }

func (e noLeaderError) Unwrap() error { return kerr.LeaderNotAvailable }

func (e noLeaderError) Error() string {
	return fmt.Sprintf("%s: the partition has no leader; start or repair the brokers that have its replicas: %s", kerr.LeaderNotAvailable.Message, human.Join(e.replicas, ", "))
}
