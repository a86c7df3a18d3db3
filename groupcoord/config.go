package groupcoord

import (
	"github.com/gregorbroker/gregor/groupcoord/consumer"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/sharemembers"
	"github.com/gregorbroker/gregor/groupcoord/streams"
)

// Config is the broker's configuration of the group coordinator. Times are in
// milliseconds.
type Config struct {
	OffsetsPartitions      int32 // offsets.topic.num.partitions
	OffsetsCompression     int32 // offsets.topic.compression.codec: 0 none … 4 zstd
	OffsetMetadataMaxBytes int32 // offset.metadata.max.bytes
	OffsetsRetention       int64 // offsets.retention.minutes
	OffsetsRetentionCheck  int64 // offsets.retention.check.interval.ms
	OffsetsLoadBufferBytes int32 // offsets.load.buffer.size
	GroupMaxSize           int32 // group.max.size
	GroupMinSessionTimeout int32 // group.min.session.timeout.ms
	GroupMaxSessionTimeout int32 // group.max.session.timeout.ms
	InitialRebalanceDelay  int32 // group.initial.rebalance.delay.ms
	NewMemberJoinTimeout   int32 // how long a new member may wait for its first JoinGroup answer; in Kafka this time is constant
	OffsetsCommitTimeout   int32 // offsets.commit.timeout.ms
	BackgroundThreads      int32 // group.coordinator.background.threads: see backgroundTasks

	ConsumerMaxSize            int32    // group.consumer.max.size
	ConsumerAssignors          []string // group.consumer.assignors, by their short names
	ConsumerSessionTimeout     int32    // group.consumer.session.timeout.ms
	ConsumerHeartbeatInterval  int32    // group.consumer.heartbeat.interval.ms
	ConsumerAssignmentInterval int32    // group.consumer.assignment.interval.ms; −1: the interval depends on the size of the group
	ConsumerRegexRefresh       int64    // group.consumer.regex.refresh.interval.ms
	ConsumerUpgrade            bool     // group.consumer.migration.policy
	ConsumerDowngrade          bool

	ShareMaxSize            int32 // group.share.max.size
	ShareRackAware          bool  // group.share.assignors is "rack"
	ShareSessionTimeout     int32 // group.share.session.timeout.ms
	ShareHeartbeatInterval  int32 // group.share.heartbeat.interval.ms
	ShareAssignmentInterval int32 // group.share.assignment.interval.ms; −1: the interval depends on the size of the group

	StreamsMaxSize      int32 // group.streams.max.size
	StreamsDescriptions bool  // group.streams.topology.description.plugin.class names the plugin that keeps them in memory

	// RebalanceInterval is the heartbeat interval during a rebalance,
	// gregor.group.rebalance.heartbeat.interval.ms. If it is 0, the group's normal heartbeat interval
	// applies at all times.
	RebalanceInterval int32
	// HeartbeatsPerSecond is the rate up to which the members of stable groups get a shorter interval than their group's.
	HeartbeatsPerSecond int64
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	return Config{
		OffsetsPartitions:      50,
		OffsetMetadataMaxBytes: 4096,
		OffsetsRetention:       10080 * 60_000,
		OffsetsRetentionCheck:  600_000,
		OffsetsLoadBufferBytes: 5 << 20,
		GroupMaxSize:           1<<31 - 1,
		GroupMinSessionTimeout: 6_000,
		GroupMaxSessionTimeout: 1_800_000,
		InitialRebalanceDelay:  3_000,
		NewMemberJoinTimeout:   5 * 60_000,
		OffsetsCommitTimeout:   5_000,
		BackgroundThreads:      2,

		ConsumerMaxSize:            1<<31 - 1,
		ConsumerAssignors:          []string{"uniform", "range"},
		ConsumerSessionTimeout:     45_000,
		ConsumerHeartbeatInterval:  5_000,
		ConsumerAssignmentInterval: -1,
		ConsumerRegexRefresh:       600_000,
		ConsumerUpgrade:            true,
		ConsumerDowngrade:          true,
		ShareMaxSize:               200,
		ShareSessionTimeout:        45_000,
		ShareHeartbeatInterval:     5_000,
		ShareAssignmentInterval:    -1,
		StreamsMaxSize:             1<<31 - 1,
		RebalanceInterval:          500,
		HeartbeatsPerSecond:        maxHeartbeatsPerSecond,
	}
}

// consumers returns the configuration of consumer groups.
func (c *Config) consumers(settings func(string) modern.Settings) consumer.Config {
	if settings == nil {
		own := modern.Settings{
			SessionTimeout: c.ConsumerSessionTimeout, HeartbeatInterval: c.ConsumerHeartbeatInterval,
			AssignmentInterval: c.ConsumerAssignmentInterval,
		}
		settings = func(string) modern.Settings { return own }
	}
	return consumer.Config{
		MaxSize: int(c.ConsumerMaxSize), ClassicMaxSize: int(c.GroupMaxSize), Assignors: c.ConsumerAssignors,
		Upgrade: c.ConsumerUpgrade, Downgrade: c.ConsumerDowngrade, RegexRefresh: c.ConsumerRegexRefresh,
		RebalanceInterval: c.RebalanceInterval, Settings: settings,
	}
}

// shareGroups returns the configuration of share groups.
func (c *Config) shareGroups(settings func(string) modern.Settings) sharemembers.Config {
	if settings == nil {
		own := modern.Settings{
			SessionTimeout: c.ShareSessionTimeout, HeartbeatInterval: c.ShareHeartbeatInterval, AssignmentInterval: c.ShareAssignmentInterval,
		}
		settings = func(string) modern.Settings { return own }
	}
	return sharemembers.Config{MaxSize: int(c.ShareMaxSize), RackAware: c.ShareRackAware, RebalanceInterval: c.RebalanceInterval, Settings: settings}
}

// streamsGroups returns the configuration of streams groups.
func (c *Config) streamsGroups(settings func(string) streams.Settings) streams.Config {
	if settings == nil {
		settings = func(string) streams.Settings {
			return streams.Settings{
				Settings:     modern.Settings{SessionTimeout: 45_000, HeartbeatInterval: 5_000, AssignmentInterval: -1},
				InitialDelay: 3_000, TaskOffsetInterval: 60_000, Warmups: 2, AcceptableLag: 10_000,
			}
		}
	}
	return streams.Config{MaxSize: int(c.StreamsMaxSize), Descriptions: c.StreamsDescriptions, RebalanceInterval: c.RebalanceInterval, Settings: settings}
}
