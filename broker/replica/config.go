package replica

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/broker/replica/holds"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// TopicConfig is the part of a topic's configuration that this package uses. It is
// immutable.
type TopicConfig struct {
	Log     *partlog.Config
	MinISR  int          // min.insync.replicas
	Unclean bool         // unclean.leader.election.enable
	Schemas *SchemaRules // nil without validation
	Holds   holds.Settings
	// LeaderThrottled and FollowerThrottled are {leader,follower}.replication.throttled.replicas.
	LeaderThrottled, FollowerThrottled throttledReplicas
}

// topicDefaults are the broker's defaults for topics. All topics without a configuration of
// their own share one TopicConfig.
type topicDefaults struct {
	broker *configs.Values
	values *configs.Values
	shared *TopicConfig
}

func newTopicDefaults(broker *configs.Values) *topicDefaults {
	d := &topicDefaults{broker: broker, values: configs.ResolveDefaults(configs.Topic, broker)}
	d.shared = typedConfig(d.values)
	return d
}

func (d *topicDefaults) config(overrides map[string]string) *TopicConfig {
	if len(overrides) == 0 {
		return d.shared
	}
	return typedConfig(d.values.Overlay(overrides))
}

// topicConfig resolves the configuration of a topic.
func (m *Manager) topicConfig(name string) *TopicConfig {
	d := m.defaults.Load()
	c := d.config(m.Image().Configs.Topic(name))
	if d.broker.Bool(prop.GregorRetentionSuspended) && !image.IsInternalTopic(name) {
		return c.suspended()
	}
	return c
}

// suspended returns a copy that deletes no record. The local retention remains, because it removes only what is in the store.
func (c TopicConfig) suspended() *TopicConfig {
	c.Log = new(*c.Log)
	c.Log.RetentionMs, c.Log.RetentionBytes = -1, -1
	c.Log.IsCompactionSuspended = true
	return &c
}

// flushKind says for what a follower waits. Each kind has its own fetchers, so that it does not delay the others.
type flushKind struct{ byCount, syncs bool }

func (c *TopicConfig) flushKind() flushKind {
	return flushKind{c.Log.FlushMessages < math.MaxInt64, c.Log.Sync}
}

func typedConfig(v *configs.Values) *TopicConfig {
	c := &partlog.Config{
		SegmentBytes:         v.Int(prop.SegmentBytes),
		SegmentMs:            v.Long(prop.SegmentMs),
		SegmentJitterMs:      v.Long(prop.SegmentJitterMs),
		SegmentIndexBytes:    v.Int(prop.SegmentIndexBytes),
		IndexIntervalBytes:   v.Int(prop.IndexIntervalBytes),
		MaxMessageBytes:      v.Int(prop.MaxMessageBytes),
		MaxRecordBytes:       v.Int(prop.MaxDecompressedMessageBytes),
		FlushMessages:        v.Long(prop.FlushMessages),
		FlushMs:              v.Long(prop.FlushMs),
		Sync:                 v.Bool(prop.GregorFsyncEnable),
		RetentionBytes:       v.Long(prop.RetentionBytes),
		RetentionMs:          v.Long(prop.RetentionMs),
		FileDeleteDelayMs:    v.Long(prop.FileDeleteDelayMs),
		DeleteRetentionMs:    v.Long(prop.DeleteRetentionMs),
		MinCompactionLagMs:   v.Long(prop.MinCompactionLagMs),
		MaxCompactionLagMs:   v.Long(prop.MaxCompactionLagMs),
		MinCleanableRatio:    v.Double(prop.MinCleanableDirtyRatio),
		Delete:               slices.Contains(v.List(prop.CleanupPolicy), "delete"),
		Compact:              slices.Contains(v.List(prop.CleanupPolicy), "compact"),
		Preallocate:          v.Bool(prop.Preallocate),
		LogAppendTime:        v.String(prop.MessageTimestampType) == "LogAppendTime",
		TimestampBeforeMaxMs: v.Long(prop.MessageTimestampBeforeMaxMs),
		TimestampAfterMaxMs:  v.Long(prop.MessageTimestampAfterMaxMs),
	}
	// A closed copy gets its old records before the holds of their queues.
	c.CountsFromArrival = v.Bool(prop.GregorRetentionFromArrival) || v.String(prop.GregorMirrorSource) != ""
	c.Tiered = v.Bool(prop.RemoteStorageEnable)
	c.LocalRetentionBytes, c.LocalRetentionMs = localLimit(v.Long(prop.LocalRetentionBytes), c.RetentionBytes), localLimit(v.Long(prop.LocalRetentionMs), c.RetentionMs)
	if v.IsSet(prop.InternalSegmentBytes) {
		c.SegmentBytes = v.Int(prop.InternalSegmentBytes)
	}
	c.Recompress, c.Codec, c.CompressionLevel = compression(v)
	return &TopicConfig{Log: c, MinISR: int(v.Int(prop.MinInsyncReplicas)), Unclean: v.Bool(prop.UncleanLeaderElectionEnable), Schemas: schemaRules(v),
		Holds:           holds.SettingsOf(v),
		LeaderThrottled: v.List(prop.LeaderReplicationThrottledReplicas), FollowerThrottled: v.List(prop.FollowerReplicationThrottledReplicas)}
}

// localLimit returns a limit of the local retention, in which -2 stands for the limit of the total retention.
func localLimit(limit, total int64) int64 {
	if limit == -2 {
		return total
	}
	return limit
}

// compression parses compression.type. If the value is "producer", batches are stored as received, and
// recompress is false.
func compression(v *configs.Values) (recompress bool, c batch.Codec, level int) {
	level = batch.DefaultLevel
	name := v.String(prop.CompressionType)
	if name == "producer" {
		return false, batch.None, level
	}
	c, _ = batch.ParseCodec(name) // for "uncompressed", ParseCodec returns None
	switch c {
	case batch.Gzip:
		level = int(v.Int(prop.CompressionGzipLevel))
	case batch.Lz4:
		level = int(v.Int(prop.CompressionLZ4Level))
	case batch.Zstd:
		level = int(v.Int(prop.CompressionZstdLevel))
	}
	return true, c, level
}
