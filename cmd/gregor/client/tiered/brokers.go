package tiered

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// IsTiered reports whether the configuration of a topic turns remote storage on.
func IsTiered(topic map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(topic[prop.RemoteStorageEnable.Name()]), "true")
}

// PartitionsOf returns the partitions of those topics that are tiered, and the errors of topics whose configuration
// it cannot read.
func PartitionsOf(ctx context.Context, cl *kgo.Client, topics offsets.Topics) (out []ids.TopicPartition, _ error) {
	req, errs := kmsg.NewPtrDescribeConfigsRequest(), []error{}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if name == ids.RemoteMetadataTopic { // it cannot be tiered, so its configuration needs no permission
			continue
		}
		if err := topics.Err(name); err == nil {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
				ConfigNames: []string{prop.RemoteStorageEnable.Name()}})
		} else if !errors.Is(err, kerr.UnknownTopicOrPartition) {
			errs = append(errs, fmt.Errorf("topic %s: %w", name, err))
		}
	}
	if len(req.Resources) == 0 {
		return nil, errors.Join(errs...)
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("read the configurations: %w", err)
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			errs = append(errs, fmt.Errorf("configuration of topic %s: %w", r.ResourceName, err))
		} else if IsTiered(Values(&r)) {
			out = append(out, topics.Partitions(r.ResourceName)...)
		}
	}
	return out, errors.Join(errs...)
}

// Values returns the values in an answer to DescribeConfigs, by key.
func Values(r *kmsg.DescribeConfigsResponseResource) map[string]string {
	out := map[string]string{}
	for _, c := range r.Configs {
		if c.Value != nil {
			out[c.Name] = *c.Value
		}
	}
	return out
}

// Replica describes a replica of a tiered topic.
type Replica struct {
	LocalBytes int64
	Remote     *extensions.RemoteLog // nil if the broker is Apache Kafka
}

// ReplicasRequest returns the request for a broker's replicas of some partitions, which are ordered by topic.
func ReplicasRequest(partitions []ids.TopicPartition) *kmsg.DescribeLogDirsRequest {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would ask for all
	extensions.StoreStatsTag.Ask(&req.UnknownTags)
	for _, tp := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: tp.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, tp.Partition)
	}
	return req
}

// partitionsPerRequest keeps a response below the 1024 unknown tagged fields that package frame accepts.
const partitionsPerRequest = 900

// Replicas asks a broker for its replicas of some partitions, which are ordered by topic.
func Replicas(partitions []ids.TopicPartition, ask func(*kmsg.DescribeLogDirsRequest) (*kmsg.DescribeLogDirsResponse, error)) (map[ids.TopicPartition]Replica, error) {
	out := map[ids.TopicPartition]Replica{}
	for some := range slices.Chunk(partitions, partitionsPerRequest) {
		resp, err := ask(ReplicasRequest(some))
		if err == nil {
			err = addReplicas(out, resp)
		}
		if err != nil {
			return out, err
		}
	}
	return out, nil
}

// HiddenSegments asks the leaders of some partitions, which are ordered by topic, for extensions.RemoteLog.HiddenSegments. It
// finds none for a user who may not describe the cluster.
func HiddenSegments(ctx context.Context, cl *kgo.Client, topics offsets.Topics, partitions []ids.TopicPartition) (map[ids.TopicPartition]int, error) {
	out, byLeader := map[ids.TopicPartition]int{}, map[int32][]ids.TopicPartition{}
	for _, tp := range partitions {
		if topics.CheckLeader(tp) == nil {
			leader := topics[tp.Topic].Partitions[tp.Partition].Leader
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	for leader, led := range byLeader {
		replicas, err := Replicas(led, func(req *kmsg.DescribeLogDirsRequest) (*kmsg.DescribeLogDirsResponse, error) {
			return req.RequestWith(ctx, cl.Broker(int(leader)))
		})
		if err != nil && !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return out, fmt.Errorf("broker %d: %w", leader, err)
		}
		for tp, r := range replicas {
			if r.Remote != nil {
				out[tp] = r.Remote.HiddenSegments
			}
		}
	}
	return out, nil
}

func addReplicas(out map[ids.TopicPartition]Replica, resp *kmsg.DescribeLogDirsResponse) error {
	err := kerr.ErrorForCode(resp.ErrorCode)
	for _, d := range resp.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				r := Replica{LocalBytes: p.Size}
				if remote, found, malformed := extensions.RemoteLogTag.Read(&p.UnknownTags); found {
					r.Remote, err = &remote, errors.Join(err, malformed)
				}
				if !p.IsFuture {
					out[ids.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = r
				}
			}
		}
	}
	return err
}

// StoreOf returns the store in an answer to ReplicasRequest, which is empty if the broker has none or is Apache Kafka.
func StoreOf(resp *kmsg.DescribeLogDirsResponse) (stats extensions.StoreStats, err error) {
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, d := range resp.Dirs {
		if store, found, malformed := extensions.StoreStatsTag.Read(&d.UnknownTags); found {
			stats, err = store, errors.Join(err, malformed)
		}
	}
	return stats, err
}

// SettingsRequest returns the request for the properties that say whether a broker has a store.
func SettingsRequest(broker int32) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(broker),
		ConfigNames: []string{prop.GregorRemoteStorageURL.Name(), prop.RemoteLogStorageSystemEnable.Name(), prop.RemoteLogStorageManagerClassName.Name(),
			prop.OffsetsTopicReplicationFactor.Name()}}}
	return req
}

// Settings reads the answer to SettingsRequest.
func Settings(resp *kmsg.DescribeConfigsResponse) (*configs.Values, error) {
	if len(resp.Resources) != 1 {
		return nil, offsets.ErrNoAnswer
	}
	r := resp.Resources[0]
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return nil, err
	}
	r.Configs = slices.DeleteFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Source == kmsg.ConfigSourceDefaultConfig
	})
	return resolve(Values(&r))
}
