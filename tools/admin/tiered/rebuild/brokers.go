package rebuild

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/tiered"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

// checkBrokers returns the brokers' settings of remote storage, if each could lead a restored partition.
func checkBrokers(ctx context.Context, cl *kgo.Client) ([]*configs.Values, error) {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return nil, err
	}
	settings, errs := make([]*configs.Values, len(cluster.Brokers)), make([]error, len(cluster.Brokers))
	tiered.InParallel(len(errs), func(i int) {
		id := cluster.Brokers[i].NodeID
		if settings[i], errs[i] = checkBroker(ctx, cl.Broker(int(id)), id); errs[i] != nil {
			errs[i] = fmt.Errorf("broker %d: %w", id, errs[i])
		}
	})
	return settings, errors.Join(errs...)
}

func checkBroker(ctx context.Context, broker kmsg.Requestor, id int32) (*configs.Values, error) {
	disks, err := admin.DescribeLogDirs(ctx, broker, admin.NoPartitions, extensions.StraysTag.Ask) // only gregor answers it
	if err != nil {
		return nil, err
	}
	for _, d := range disks.Dirs {
		if d.ErrorCode == 0 && !extensions.StraysTag.In(&d.UnknownTags) {
			return nil, errors.New("it runs Apache Kafka, which would begin a restored partition at offset 0; all brokers must run gregor")
		}
	}
	settings, err := tiered.Settings(ctx, broker, id)
	if err == nil && !settings.HasRemoteStore() {
		err = fmt.Errorf("it has no remote storage; set %s, and restart it", prop.GregorRemoteStorageURL)
	}
	return settings, err
}

// awaitsTieredTopic reports whether the cluster is a single broker that creates __remote_log_metadata only for its
// first tiered topic. That is too late for a restore.
func awaitsTieredTopic(ctx context.Context, cl *kgo.Client, brokers []*configs.Values) bool {
	if len(brokers) != 1 || brokers[0].IsSet(prop.OffsetsTopicReplicationFactor) {
		return false
	}
	found, err := admin.DescribeTopics(ctx, cl, []string{ids.RemoteMetadataTopic}) // reading the topic reports other errors
	return err == nil && errors.Is(found.Err(ids.RemoteMetadataTopic), kerr.UnknownTopicOrPartition)
}

func createMetadataTopic(ctx context.Context, cl *kgo.Client, broker *configs.Values) error {
	spec, settings := broker.RemoteMetadataSpec(1), map[string]*string{}
	for key, value := range spec.Configs {
		settings[key] = &value
	}
	_, err := topic.Create(ctx, cl, topic.Spec(ids.RemoteMetadataTopic, spec.Partitions, spec.ReplicationFactor, settings), topic.How{})
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create %s: %w", ids.RemoteMetadataTopic, err)
	}
	return nil
}
