package forward

import (
	"maps"
	"slices"
	"strconv"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// SpecOf returns the settings with which Kafka's brokers create a topic automatically.
func SpecOf(broker *configs.Values, topic string) configs.TopicSpec {
	switch topic {
	case ids.OffsetsTopic:
		return configs.TopicSpec{
			Partitions:        broker.Int(prop.OffsetsTopicNumPartitions),
			ReplicationFactor: int16(broker.Int(prop.OffsetsTopicReplicationFactor)),
			ReplicationKey:    "offsets.topic.replication.factor",
			Configs: map[string]string{"cleanup.policy": "compact", "compression.type": "producer",
				"segment.bytes": number(broker.Int(prop.OffsetsTopicSegmentBytes))},
		}
	case ids.TransactionsTopic:
		return configs.TopicSpec{
			Partitions:        broker.Int(prop.TransactionStateLogNumPartitions),
			ReplicationFactor: int16(broker.Int(prop.TransactionStateLogReplicationFactor)),
			ReplicationKey:    "transaction.state.log.replication.factor",
			Configs: map[string]string{"cleanup.policy": "compact", "compression.type": "uncompressed",
				"unclean.leader.election.enable": "false",
				"min.insync.replicas":            number(broker.Int(prop.TransactionStateLogMinISR)),
				"segment.bytes":                  number(broker.Int(prop.TransactionStateLogSegmentBytes))},
		}
	case ids.ShareStateTopic:
		return configs.TopicSpec{
			Partitions:        broker.Int(prop.ShareCoordinatorStateTopicNumPartitions),
			ReplicationFactor: int16(broker.Int(prop.ShareCoordinatorStateTopicReplicationFactor)),
			ReplicationKey:    "share.coordinator.state.topic.replication.factor",
			Configs: map[string]string{"cleanup.policy": "delete", "compression.type": "producer", "retention.ms": "-1",
				"min.insync.replicas": number(broker.Int(prop.ShareCoordinatorStateTopicMinISR)),
				"segment.bytes":       number(broker.Int(prop.ShareCoordinatorStateTopicSegmentBytes))},
		}
	case ids.RemoteMetadataTopic: // Kafka's default is 3, but a cluster with fewer replicas of its offsets has fewer brokers
		return broker.RemoteMetadataSpec(min(3, int64(broker.Int(prop.OffsetsTopicReplicationFactor))))
	}
	// -1 selects the default of the controller (KIP-464).
	s := configs.TopicSpec{Partitions: -1, ReplicationFactor: -1, ReplicationKey: "default.replication.factor"}
	if broker.IsSet(prop.NumPartitions) {
		s.Partitions = broker.Int(prop.NumPartitions)
	}
	if broker.IsSet(prop.DefaultReplicationFactor) {
		s.ReplicationFactor = int16(broker.Int(prop.DefaultReplicationFactor))
	}
	return s
}

func number(n int32) string { return strconv.FormatInt(int64(n), 10) }

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
