package partlog

import (
	"errors"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Origin is the source of an append. It determines which checks are made.
type Origin uint8

const (
	Client      Origin = iota // everything is checked; control batches are refused
	Coordinator               // epochs are checked; control batches and batches without a sequence are allowed
	MarkerTV2                 // like Coordinator, for transaction version 2: a marker's epoch must be larger than the producer's (KIP-890)
	Raft                      // the metadata log: only the structure is checked
	Backup                    // gregor restore and mirror: batches without a producer, which keep their offsets
)

// AppendInfo is the result of an append.
type AppendInfo struct {
	FirstOffset, LastOffset ids.Offset // for a duplicate: the offsets of the batch that is in the log
	MaxTimestamp            int64      // ms, -1 if no record has a timestamp
	LogAppendTime           int64      // ms, -1 unless the topic uses LogAppendTime
	LogStartOffset          ids.Offset
	Duplicate               bool
	MayBeRetry              bool // the batch was refused, but FindRetried may find it
	Rolled                  bool // a new segment was created
	Bytes                   int
	FirstUnstableChanged    bool // a transaction began or ended
	RecordErrors            []RecordError
}

// RecordError describes a record that made its batch invalid (KIP-467).
type RecordError struct {
	BatchIndex int32
	Message    string
}

// Errors of a Log. They are wrapped with the partition, the path and the position.
var (
	ErrOffsetOutOfRange  = errors.New("offset out of range")
	ErrClosed            = errors.New("log is closed")
	ErrFailed            = errors.New("log failed") // after an I/O error: every write fails until the log is reopened
	ErrCorrupt           = errors.New("corrupt batch")
	ErrMessageTooLarge   = errors.New("batch larger than max.message.bytes")
	ErrSegmentTooSmall   = errors.New("batches larger than segment.bytes") // RECORD_LIST_TOO_LARGE
	ErrInvalidTimestamp  = errors.New("timestamp out of the accepted range")
	ErrInvalidRecord     = errors.New("invalid record")
	ErrUnsupportedFormat = errors.New("unsupported message format")
	ErrUnsupportedCodec  = errors.New("unsupported compression type")
	ErrDiskFull          = errors.New("disk is full")
	ErrOutOfOrder        = errors.New("offsets not in order") // fetched batches do not continue the log
)

// Options are the arguments of Open. FS, Dir, TP, Config and Env are required. Callers that open
// thousands of logs should pass the same functions to all of them, because separate closures need
// memory.
type Options struct {
	FS      vfs.FS
	Dir     string // the partition's directory
	TP      ids.TopicPartition
	TopicID ids.TopicID // zero if unknown; written to partition.metadata with the first file
	OnDisk  ids.TopicID // the id in partition.metadata if the caller has read it, else zero
	Config  *Config     // nil if the topic's settings are unknown, see ErrPolicyNeeded
	Env     *Env        // shared by all logs of a process

	LogStartOffset ids.Offset // from the checkpoint; 0 if the checkpoint has no entry for this log
	// SnapshotEnd is the end of the newest snapshot of the metadata log. Segments before this offset are
	// deleted.
	SnapshotEnd   ids.Offset
	RecoveryPoint ids.Offset // from the checkpoint, or 0: all records before this offset were flushed
	HighWatermark ids.Offset // from the checkpoint, or 0
	// SyncedEnd is an offset before which all records were durable, perhaps only in a journal. It is 0 if none is known.
	SyncedEnd     ids.Offset
	CleanShutdown bool // the directory was closed cleanly, so no recovery is needed
	Synced        bool // the whole file system was synced since the previous process has ended

	// SetAside returns the path for a new directory, which gets the data that the recovery takes out of the log. If it
	// is nil, that data is removed: the owner has made sure that none of it was committed.
	SetAside func() string

	// Space limits appends by the free space of the disk; may be nil.
	Space *DiskSpace
	// OnUse is called when the log comes into use: it then has open files, keeps state in memory, or has
	// work for Tick. It is not called during Open: the caller of Open must call InUse afterwards. OnUse
	// runs under the log's locks and must return at once. May be nil.
	OnUse func(*Log)
	// SaveRecoveryPoint is called when a truncation has lowered the recovery point. It must save the new
	// recovery point durably before it returns. If the checkpoint still had the old recovery point after a
	// crash, the recovery would not find a torn tail. May be nil.
	SaveRecoveryPoint func() error
	// BeforeTruncate is called before the log is truncated to an offset. The owner must durably lower the
	// log's cleaner checkpoint to this offset. May be nil.
	BeforeTruncate func(tp ids.TopicPartition, to ids.Offset) error
	// OnFailure is called once, when an I/O error stops the log. It runs under the log's locks and must
	// return at once. If the error is only a full disk, other logs may still work. May be nil.
	OnFailure func(error)
}

// Env holds what all logs of a process share.
type Env struct {
	Clock                func() int64 // ms since 1970
	ProducerExpirationMs int64        // producer.id.expiration.ms at the start
	MaxTxnTimeoutMs      int64        // transaction.max.timeout.ms
	// Random returns a number in [0, max). It is used to roll segments at different times
	// (segment.jitter.ms).
	Random func(max int64) int64
	// Warn reports what was found and repaired. May be nil.
	Warn func(tp ids.TopicPartition, msg string, err error)
	// Expired reports the segments that ApplyRetention has removed. May be nil.
	Expired func(ExpiredSegments)
	// ExpiryClock is the time by which records and producers expire. It is earlier than Clock while the clocks of the nodes are in
	// doubt. nil = Clock.
	ExpiryClock func() int64
	// SystemClock is the clock of this machine, if Clock corrects it. May be nil.
	SystemClock func() int64
	// Producers counts the producer states that the logs have loaded. May be nil.
	Producers *fair.Table
	// Slots limits the batches that are decompressed or compressed at the same time. May be nil.
	Slots *batch.Slots

	altered  atomic.Int64 // the current producer.id.expiration.ms, 0 if it was not altered
	searches searchBudget
}

// SetProducerExpiration alters producer.id.expiration.ms for all logs. The new value must be at least
// 1. Each log uses the new value from its next Tick on.
func (e *Env) SetProducerExpiration(ms int64) { e.altered.Store(ms) }

// ExpiryTime returns the time by which records and producers expire, when Clock has returned now.
func (e *Env) ExpiryTime(now int64) int64 {
	if e.ExpiryClock == nil {
		return now
	}
	return min(now, e.ExpiryClock())
}

func (e *Env) producerExpirationMs() int64 {
	if ms := e.altered.Load(); ms > 0 {
		return ms
	}
	return e.ProducerExpirationMs
}

// TimestampOffset is the result of a search by time.
type TimestampOffset struct {
	Timestamp   int64
	Offset      ids.Offset
	LeaderEpoch ids.LeaderEpoch
}

// AbortedTxn is an entry of a fetch response's aborted transactions.
type AbortedTxn struct {
	ProducerID  int64
	FirstOffset ids.Offset
}

// ProducerState is a producer in a DescribeProducers response.
type ProducerState struct {
	ProducerID            int64
	ProducerEpoch         int32
	LastSequence          int32
	LastTimestamp         int64
	CoordinatorEpoch      int32
	CurrentTxnStartOffset ids.Offset // NoOffset without an open transaction
}
