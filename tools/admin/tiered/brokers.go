package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// IsTiered reports whether the configuration of a topic turns remote storage on.
func IsTiered(topic map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(topic[prop.RemoteStorageEnable.Name()]), "true")
}

// PartitionsOf returns the partitions of those topics that are tiered, and the errors of topics whose configuration
// it cannot read.
func PartitionsOf(ctx context.Context, cl *kgo.Client, topics admin.Topics) (out []ids.TopicPartition, _ error) {
	var names []string
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if name == ids.RemoteMetadataTopic { // it cannot be tiered, so its configuration needs no permission
			continue
		}
		if err := topics.Err(name); err == nil {
			names = append(names, name)
		} else if !errors.Is(err, kerr.UnknownTopicOrPartition) {
			errs = append(errs, fmt.Errorf("topic %s: %w", name, err))
		}
	}
	resources, err := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, names, prop.RemoteStorageEnable.Name())
	if err != nil {
		return nil, fmt.Errorf("read the configurations: %w", err)
	}
	for _, r := range resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			errs = append(errs, fmt.Errorf("configuration of topic %s: %w", r.ResourceName, err))
		} else if IsTiered(config.Values(&r)) {
			out = append(out, topics.Partitions(r.ResourceName)...)
		}
	}
	return out, errors.Join(errs...)
}

// Replica describes a replica of a tiered topic.
type Replica struct {
	LocalBytes int64
	Remote     *extensions.RemoteLog // nil if the broker is Apache Kafka
}

// partitionsPerRequest limits the memory of a response, which has a private tag for each partition.
const partitionsPerRequest = 900

// Replicas asks a broker for its replicas of some partitions.
func Replicas(ctx context.Context, broker kmsg.Requestor, partitions []ids.TopicPartition) (map[ids.TopicPartition]Replica, error) {
	out := map[ids.TopicPartition]Replica{}
	for some := range slices.Chunk(partitions, partitionsPerRequest) {
		resp, err := admin.DescribeLogDirs(ctx, broker, some, extensions.StoreStatsTag.Ask)
		if err == nil {
			err = addReplicas(out, resp)
		}
		if err != nil {
			return out, err
		}
	}
	return out, nil
}

// HiddenSegments asks the leaders of some partitions for extensions.RemoteLog.HiddenSegments. It
// finds none for a user who may not describe the cluster.
func HiddenSegments(ctx context.Context, cl *kgo.Client, topics admin.Topics, partitions []ids.TopicPartition) (map[ids.TopicPartition]int, error) {
	out, byLeader := map[ids.TopicPartition]int{}, map[int32][]ids.TopicPartition{}
	for _, tp := range partitions {
		if topics.CheckLeader(tp) == nil {
			leader := topics[tp.Topic].Partitions[tp.Partition].Leader
			byLeader[leader] = append(byLeader[leader], tp)
		}
	}
	for leader, led := range byLeader {
		replicas, err := Replicas(ctx, cl.Broker(int(leader)), led)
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

func addReplicas(out map[ids.TopicPartition]Replica, resp *kmsg.DescribeLogDirsResponse) (err error) {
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

// StoreOf returns the store of a broker, which is empty if the broker has none or is Apache Kafka.
func StoreOf(ctx context.Context, broker kmsg.Requestor) (stats extensions.StoreStats, _ error) {
	resp, err := admin.DescribeLogDirs(ctx, broker, admin.NoPartitions, extensions.StoreStatsTag.Ask)
	if err != nil {
		return stats, err
	}
	for _, d := range resp.Dirs {
		if store, found, malformed := extensions.StoreStatsTag.Read(&d.UnknownTags); found {
			stats, err = store, errors.Join(err, malformed)
		}
	}
	return stats, err
}

// Settings returns the properties that say whether a broker has a store.
func Settings(ctx context.Context, broker kmsg.Requestor, id int32) (*configs.Values, error) {
	resources, err := config.Ask(ctx, broker, kmsg.ConfigResourceTypeBroker, []string{fmt.Sprint(id)},
		prop.GregorRemoteStorageURL.Name(), prop.RemoteLogStorageSystemEnable.Name(),
		prop.RemoteLogStorageManagerClassName.Name(), prop.OffsetsTopicReplicationFactor.Name())
	if err != nil || len(resources) != 1 {
		return nil, cmp.Or(err, admin.ErrNoAnswer)
	}
	r := resources[0]
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return nil, err
	}
	r.Configs = slices.DeleteFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Source == kmsg.ConfigSourceDefaultConfig
	})
	return resolve(config.Values(&r))
}
