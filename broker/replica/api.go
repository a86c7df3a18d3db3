package replica

import (
	"errors"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/oldrecords"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/producers"
)

// Errors of this package. broker/api/errcode.go maps them to Kafka's error codes.
var (
	// ErrUnknownPartition: the metadata of this broker has no such topic or partition.
	ErrUnknownPartition = errors.New("unknown topic or partition")
	// ErrUnknownTopicID: the metadata of this broker has no topic with this id.
	ErrUnknownTopicID = errors.New("unknown topic id")
	// ErrNotLeader: the partition exists, and this broker does not lead it.
	ErrNotLeader = errors.New("not the leader of the partition")
	// ErrFencedEpoch: the request contains an older leader epoch.
	ErrFencedEpoch = errors.New("fenced leader epoch")
	// ErrUnknownEpoch: the request contains a newer leader epoch than the metadata of this
	// broker.
	ErrUnknownEpoch = errors.New("unknown leader epoch")
	// ErrNotEnoughReplicas: the ISR is smaller than min.insync.replicas. Nothing was
	// appended.
	ErrNotEnoughReplicas = errors.New("not enough in-sync replicas")
	// ErrOffline: the partition's log directory failed.
	ErrOffline = errors.New("log directory is offline")
	// ErrOffsetNotAvailable: a new leader has not determined its high watermark yet.
	ErrOffsetNotAvailable = errors.New("offset not available")
	// ErrUnconfirmed: the batch would begin a transaction in the partition, and the transaction
	// coordinator has not confirmed this transaction. Nothing was appended.
	ErrUnconfirmed = errors.New("the coordinator has not confirmed the transaction")
	// ErrStopped: the manager is closed.
	ErrStopped = errors.New("replica manager is stopped")
)

// AppendOptions are the options of an append.
type AppendOptions struct {
	// Acks is the value of the Produce request. -1 requires min.insync.replicas and waits for the high
	// watermark. 1 waits for the local append, and for a flush if flush.messages asks for one. 0 waits only for the append.
	Acks   int16
	Origin partlog.Origin
	// Epoch is the leader epoch in which the caller has decided to append. The append fails if this epoch
	// is no longer current. Coordinators set Epoch. With NoEpoch the leader epoch is not checked.
	Epoch ids.LeaderEpoch
	// Transaction is set if a transactional producer appends, and nil otherwise.
	Transaction *TransactionCheck
	// Connection is the number of the client's connection.
	Connection uint32
	// MayReuseSequences is set if the batch has sequence numbers, and its client may give used ones to new records
	// (reused_sequences.go).
	MayReuseSequences bool
	// NewProducers is asked before the first batch of a producer that the log does not know. nil accepts all.
	NewProducers interface{ AdmitProducer() error }
	// Fence is set for the markers of gregor's coordinators.
	Fence *MarkerFence
	// At is the offset that the batch must get, or nil. If the log ends elsewhere, the error is partlog.ErrOffsetOutOfRange.
	At *ids.Offset
	// Source is the value of extensions.MirrorTag for the origin Backup, or nil. The topic must be closed with it.
	Source *string
	// Sender names the client's application, and has the result of Partition.Inspect for the batch.
	Sender partlog.Sender
	// If the field Wakes is not nil, the append does not wake the waiting fetches. It adds the partition
	// to this list, and the caller calls Wakes.Run after it has answered the producer.
	Wakes *Wakes
}

// TransactionCheck refuses batches that arrive after the end of their transaction (KIP-890). A batch
// may always join a transaction that is open in the partition. An append that would begin a
// transaction fails with ErrUnconfirmed and sets the field `guard`. The caller then asks the
// transaction coordinator, sets Confirmed and appends again. This second append also fails if the
// transaction has ended in the meantime.
type TransactionCheck struct {
	ProducerID int64
	Epoch      int16
	// Sequence is the first sequence number of the batch.
	Sequence  int32
	Confirmed bool
	// implicit is true if the request itself adds the partition to the transaction (transaction version
	// 2).
	implicit bool

	guard          producers.Guard
	leaderEpoch    ids.LeaderEpoch // leader epoch in which the field `guard` was set
	skippedMarkers uint32          // transactionGuards.skippedMarkers at that time
}

// NewTransactionCheck returns the check for a producer's batches. The parameter `implicit` is true if
// the request itself adds the partition to the transaction. If `implicit` is false and
// transaction.partition.verification.enable is false, there is no check, and the result is nil.
func (m *Manager) NewTransactionCheck(producerID int64, epoch int16, sequence int32, implicit bool) *TransactionCheck {
	if !implicit && !m.broker.Load().Bool(prop.TransactionPartitionVerificationEnable) {
		return nil
	}
	return &TransactionCheck{ProducerID: producerID, Epoch: epoch, Sequence: sequence, implicit: implicit}
}

// AppendResult is the result of an append.
type AppendResult struct {
	partlog.AppendInfo
	Err error
	// Leader is the current leader if Err is ErrNotLeader (KIP-951).
	Leader ids.LeaderAndEpoch

	skipped bool // a closed topic needs no such marker
}

// Isolation determines up to which offset a reader may read.
type Isolation uint8

const (
	// Uncommitted reads up to the high watermark.
	Uncommitted Isolation = iota
	// Committed reads up to the last stable offset and returns the aborted transactions.
	Committed
	// LogEnd reads up to the end of the log. It is for followers, and for coordinators that
	// load their partition.
	LogEnd
)

// ReadOptions are the options of a read.
type ReadOptions struct {
	From      ids.Offset
	MaxBytes  int
	Isolation Isolation
	// MinOneBatch allows the first batch to exceed MaxBytes. The batch is then returned completely.
	MinOneBatch bool
	// Enough lets the read end soon after this offset, unless it is 0. See partlog.Query.
	Enough ids.Offset
	// CurrentEpoch is the leader epoch that the reader knows; NoEpoch = not checked
	// (KIP-320).
	CurrentEpoch ids.LeaderEpoch
	// LastFetchedEpoch is the epoch of the record before From; NoEpoch = not checked (KIP-595).
	LastFetchedEpoch ids.LeaderEpoch
	// Follower is set if another replica fetches. If Follower.FirstRead is set, the caller must also set
	// the field Wakes. The caller calls Wakes.Run after it has answered the follower, to wake the waiting
	// fetches.
	Follower *FollowerFetch
	Wakes    *Wakes
	// AnyReplica allows a follower to serve the read (KIP-392).
	AnyReplica bool
	// Remote allows a read from remote storage. Without it, the error for such offsets is partlog.ErrRemote.
	Remote bool
	// Verify checks the CRCs also of batches that were written or verified a moment ago.
	Verify bool
	// SkipCold returns no records instead of waiting for the disk. The reader must then call ReadResult.Load.
	SkipCold bool
}

// Start returns the offset at which the records are read.
func (o *ReadOptions) Start() ids.Offset {
	if o.Follower != nil && o.Follower.Sent > 0 {
		return max(o.From, o.Follower.Sent)
	}
	return o.From
}

// end returns the offset before which the records are read, if those before `limit` are readable.
func (o *ReadOptions) end(limit ids.Offset) ids.Offset {
	hasNoRoom := o.MaxBytes < batch.MinLegacySize && !o.MinOneBatch
	if hasNoRoom || (o.Follower != nil && o.Follower.Held) {
		return o.Start()
	}
	return limit
}

// ReadResult is the result of a read. The caller must call Slice.Release once.
type ReadResult struct {
	Slice partlog.Slice
	// More is true if the partition has more readable records after the slice. The slice ends before them
	// because of MaxBytes or the end of a segment.
	More  bool
	Limit ids.Offset // end of the records that the reader may read
	// Wait is the time until a replication quota allows the next read. It is 0 if no quota has limited
	// this read.
	Wait          time.Duration
	HighWatermark ids.Offset
	LastStable    ids.Offset
	LogStart      ids.Offset
	// Arrival is partlog.Log.ArrivalAt for the slice if a follower reads committed records, and otherwise 0.
	Arrival int64
	Aborted []partlog.AbortedTxn // only set for Committed; in the order of the markers, as in Kafka
	// Diverging is set (Epoch ≠ NoEpoch) if the reader's log is not a prefix of the
	// leader's (KIP-595). The reader must truncate its log to this offset. Nothing was
	// read.
	Diverging ids.OffsetAndEpoch
	// State is zero without SkipCold.
	oldrecords.State
	// Pending says that the records are being downloaded, or are being read from the disk if Cold is set too. The
	// partition wakes the waiters for wait.Loaded when they are there.
	Pending bool
	// WithoutLease says that the leader may have been replaced. Its successor may have a higher high watermark.
	WithoutLease bool
	loaded       uint32 // Partition.loaded before the read
}

// Special timestamps of ListOffsets.
const (
	Latest           int64 = -1
	Earliest         int64 = -2
	MaxTimestamp     int64 = -3 // offset of the record with the highest timestamp (KIP-734)
	EarliestLocal    int64 = -4 // first offset on the broker's own disks (KIP-405); equals Earliest without tiered storage
	LatestTiered     int64 = -5 // last offset in tiered storage (KIP-1005); unknown without tiered storage
	EarliestPending  int64 = -6 // first offset that is not in tiered storage yet (KIP-1023)
	unknownTimestamp int64 = -1
)
