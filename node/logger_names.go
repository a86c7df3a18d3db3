package node

import (
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/gregorbroker/gregor/broker"
	"github.com/gregorbroker/gregor/protocol/configs/loglevels"
	"github.com/gregorbroker/gregor/protocol/conn"
)

// Log is the root logger of a node, with the levels of all its loggers.
type Log struct {
	*zap.Logger
	levels *loglevels.Levels
}

// NewLog returns the log for one node. level applies until a client changes it, so core should accept every level.
func NewLog(core zapcore.Core, level zapcore.Level) Log {
	levels := loglevels.New(level, loggerNames())
	levels.Set("kafka.request.logger", "WARN") // as in the log4j2.yaml of Kafka; a debug level for everything should not log each request
	return Log{zap.New(levels.Wrap(limitedCore{core, new(lineCounts)})), levels}
}

// The names of the loggers, besides root. The loggers below brokerLogger have names such as
// broker.groups. Their levels can be changed at run time (kafka-configs --entity-type broker-loggers).
const (
	controllerLogger = "controller"
	brokerLogger     = "broker"
)

// kafkaLoggers maps each logger to the names of Apache Kafka's loggers that log the same events. If a
// name of Kafka stands for several loggers, it is in several lists.
var kafkaLoggers = map[string]string{
	brokerLogger: `kafka org.apache.kafka kafka.server.BrokerServer kafka.server.ConfigAdminManager kafka.server.KafkaApis
		kafka.server.metadata.BrokerMetadataPublisher kafka.server.metadata.DynamicConfigPublisher kafka.network.Processor kafka.network.SocketServer
		kafka.network.ConnectionQuotas org.apache.kafka.common.network.Selector org.apache.kafka.clients.NetworkClient
		org.apache.kafka.server.BrokerLifecycleManager org.apache.kafka.server.NodeToControllerChannelManagerImpl
		org.apache.kafka.server.NodeToControllerRequestThread org.apache.kafka.server.ClientMetricsManager`,
	brokerLogger + "." + conn.RequestLogger: `kafka.request.logger kafka.network.RequestChannel$`,
	brokerLogger + "." + broker.ReplicasLogger: `state.change.logger kafka.cluster.Partition kafka.log.LogCleaner kafka.log.LogManager kafka.server.ReplicaManager
		kafka.server.ReplicaFetcherManager kafka.server.ReplicaFetcherThread kafka.server.ReplicaAlterLogDirsThread org.apache.kafka.server.AssignmentsManager
		org.apache.kafka.storage.internals.log.Cleaner org.apache.kafka.storage.internals.log.LogCleaner
		org.apache.kafka.storage.internals.log.LogLoader org.apache.kafka.storage.internals.log.LogSegment
		org.apache.kafka.storage.internals.log.ProducerStateManager org.apache.kafka.storage.internals.log.UnifiedLog`,
	brokerLogger + "." + broker.GroupsLogger: `org.apache.kafka.coordinator.group.GroupCoordinatorService org.apache.kafka.coordinator.group.GroupMetadataManager
		org.apache.kafka.coordinator.group.OffsetMetadataManager org.apache.kafka.coordinator.common.runtime.CoordinatorRuntime`,
	brokerLogger + "." + broker.TransactionsLogger: `kafka.coordinator.transaction.TransactionCoordinator kafka.coordinator.transaction.TransactionMarkerChannelManager
		kafka.coordinator.transaction.TransactionStateManager org.apache.kafka.server.transaction.AddPartitionsToTxnManager`,
	brokerLogger + "." + broker.SharesLogger: `kafka.server.share.SharePartitionManager org.apache.kafka.coordinator.share.ShareCoordinatorService
		org.apache.kafka.server.share.persister.DefaultStatePersister`,
	brokerLogger + "." + broker.TierLogger: `org.apache.kafka.server.log.remote.storage.RemoteLogManager
		org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager`,
	controllerLogger: `kafka org.apache.kafka org.apache.kafka.controller kafka.server.ControllerApis kafka.server.ControllerServer
		kafka.server.ControllerRegistrationManager org.apache.kafka.controller.QuorumController org.apache.kafka.controller.ClusterControlManager
		org.apache.kafka.controller.ReplicationControlManager org.apache.kafka.image.loader.MetadataLoader org.apache.kafka.raft
		org.apache.kafka.raft.KafkaRaftClient org.apache.kafka.raft.KafkaNetworkChannel org.apache.kafka.raft.LeaderState`,
	controllerLogger + "." + conn.RequestLogger: `kafka.request.logger kafka.network.RequestChannel$`,
}

// loggerNames returns the argument of loglevels.New: the names of gregor's and of Kafka's loggers, and
// the loggers that each name stands for.
func loggerNames() map[string][]string {
	out := map[string][]string{}
	for _, logger := range slices.Sorted(maps.Keys(kafkaLoggers)) {
		out[logger] = append(out[logger], logger)
		for _, name := range strings.Fields(kafkaLoggers[logger]) {
			out[name] = append(out[name], logger)
		}
	}
	return out
}
