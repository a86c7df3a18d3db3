package partlog

import (
	"math"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// Config is the configuration of a topic's logs; the comments name Kafka's properties. All partitions
// of a topic share a Config. A Config must not be changed after it was given to a log. For some
// properties, -1 means "no limit", as in Kafka.
type Config struct {
	SegmentBytes       int32 // segment.bytes
	SegmentMs          int64 // segment.ms
	SegmentJitterMs    int64 // segment.jitter.ms
	SegmentIndexBytes  int32 // segment.index.bytes
	IndexIntervalBytes int32 // index.interval.bytes
	MaxMessageBytes    int32 // max.message.bytes, for a batch as it is stored
	MaxRecordBytes     int32 // max.decompressed.message.bytes, for one record of a compressed batch
	FlushMessages      int64 // flush.messages
	FlushMs            int64 // flush.ms
	Sync               bool  // gregor.fsync.enable; see SyncDue
	RetentionBytes     int64 // retention.bytes, -1 = unlimited
	RetentionMs        int64 // retention.ms, -1 = unlimited
	CountsFromArrival  bool  // gregor.retention.from.arrival
	FileDeleteDelayMs  int64 // file.delete.delay.ms
	DeleteRetentionMs  int64 // delete.retention.ms
	MinCompactionLagMs int64 // min.compaction.lag.ms
	MaxCompactionLagMs int64 // max.compaction.lag.ms
	MinCleanableRatio  float64
	Delete, Compact    bool // cleanup.policy; both may be false
	// IsCompactionSuspended keeps the cleaner away. Compact remains set, because the log may have gaps.
	IsCompactionSuspended bool
	// Tiered is remote.storage.enable. The local retention then applies to the segments, and the caller applies
	// the other one by raising the log start.
	Tiered               bool
	LocalRetentionBytes  int64 // local.retention.bytes, -1 = unlimited
	LocalRetentionMs     int64 // local.retention.ms, -1 = unlimited
	Preallocate          bool
	LogAppendTime        bool        // message.timestamp.type
	TimestampBeforeMaxMs int64       // message.timestamp.before.max.ms
	TimestampAfterMaxMs  int64       // message.timestamp.after.max.ms
	Recompress           bool        // compression.type is not "producer"
	Codec                batch.Codec // the codec of compression.type if Recompress
	CompressionLevel     int         // level of Codec; 0 = the codec's default
}

// rollMs returns the age at which a segment is rolled. The cleaner skips the active segment, so the
// active segment must be rolled within max.compaction.lag.ms.
func (c *Config) rollMs() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.SegmentMs, c.MaxCompactionLagMs)
	}
	return c.SegmentMs
}

// HasCompactionDeadline reports whether the log is compacted, and max.compaction.lag.ms is set.
func (c *Config) HasCompactionDeadline() bool {
	return c.Compact && c.MaxCompactionLagMs != math.MaxInt64
}

// DefaultConfig returns Kafka 4.4's defaults.
func DefaultConfig() Config {
	return Config{
		SegmentBytes: 1 << 30, SegmentMs: 7 * 24 * 3600 * 1000, SegmentIndexBytes: 10 << 20, IndexIntervalBytes: 4096,
		MaxMessageBytes: 1048588, MaxRecordBytes: 1<<31 - 9, FlushMessages: 1<<63 - 1, FlushMs: 1<<63 - 1,
		RetentionBytes: -1, RetentionMs: 7 * 24 * 3600 * 1000, LocalRetentionBytes: -1, LocalRetentionMs: 7 * 24 * 3600 * 1000,
		FileDeleteDelayMs: 60000, DeleteRetentionMs: 86400000,
		MaxCompactionLagMs: 1<<63 - 1, MinCleanableRatio: 0.5, Delete: true,
		TimestampBeforeMaxMs: 1<<63 - 1, TimestampAfterMaxMs: 3600000,
	}
}
