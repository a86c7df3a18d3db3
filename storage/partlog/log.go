// Package partlog is one partition's log: append, read, flush, truncate, retention and recovery. A log
// is a directory with segments (package segment), a leader-epoch history (package epochs), a producer
// state (package producers) and partition.metadata. All files are Kafka's, except for those of
// package privatefile.
//
// An append on the leader first validates the batch in the request's buffer, without a lock. Under the
// writer lock it then checks the producer state, writes offset and leader epoch into the batch, rolls
// the segment if necessary and writes the batch to the file. Finally it updates indexes, epochs and
// producer state and moves the end offset. Records before EndOffset can be read.
//
// A read searches the index under the state lock and returns a region of the file, so no byte is
// copied. A consumer that continues where its last read ended needs no search. Batch headers are read
// only if the region must end before the end of the log.
//
// Everything before RecoveryPoint is durable: batches, epochs and aborted transactions. Flush raises
// the recovery point. After a crash only the batches after the recovery point are read again. Before a batch
// is acknowledged, it is enough that its bytes are durable, by a sync (sync.go) or in the directory's journal (tail.go).
//
// What a log lacks is in one list, see Defects. Damage is found by readers (verifyread.go), writers (shortened.go) and Scrub,
// and holes by Open (holes.go). ReplaceDamaged patches a batch (repairbatch.go), and Refill a sealed segment (copysegment.go). The caller decides
// when, and from where.
//
// The parts of a log with a state of their own are its folder, its segments, logProducers, logDefects, segmentList and trash.
//
// Nothing is created before it is needed. A log without records has no directory. An idle log has no
// open file, no index in memory and no producer state.
//
// Locks, in this order:
//
//	flushMu  one flush at a time; a flush that had to wait may have nothing left to do
//	wmu      the writer: append, roll, truncate, close
//	mu       the state that readers see; held for work in memory and for opening and
//	         creating files, but not while batches are written, flushed or rolled
//
// Retention holds no lock while it renames or removes files (trash.go).
//
// Invariants:
//   - Flushed and synced records survive a power cut. The recovered log is a prefix of the appended one, and ends with a
//     complete batch. Truncated records can return only if nothing was appended after the truncation.
//   - A follower that has caught up has its leader's batches, leader epochs, producer state and aborted
//     transactions.
//   - After a failed sync of any of its files, this process does not write, sync or read the log again.
//   - A segment's directory entry is on disk before the next segment's is created, also if the roll happens during
//     a flush.
//
// # Damage and holes
//
// A recovery truncates the log at the first invalid batch after the recovery point. An invalid batch before that point
// is damage, and stays in the log for its repair. If the damage hides where the next batch begins, the log is not
// opened. If no batch follows, the log has a lost end.
//
// A read verifies its batches, unless they were written or verified within the last second and are still in the page
// cache (segment/verified_ranges.go). A search by time verifies only the batch with its result. Followers, the cleaner,
// loading coordinators, moves, uploads, dead letters and ordered queues verify every batch.
//
// If no replica has a copy of a damaged batch, the replay of the producer state uses its header, unless the batch is a
// marker. If damage may hide a segment's newest timestamp, retention counts from the file's last write.
//
// No CRC covers a batch's offset and leader epoch, so they are compared with the neighbouring batches and the history
// of epochs. In the last batch of a log, a raised epoch is found only if the leader has not reached it, and a raised
// offset only if the topic is not compacted. The copy of a damaged batch must fit between its neighbours too.
//
// A segment in SegmentListFile that is missing becomes a hole. An empty file replaces it, so that the log keeps its
// start. A short segment is a hole only if it is known to have been flushed. Otherwise a power cut may be the cause,
// and the later segments are set aside. Without the list, leader epochs that begin before the first segment show a
// hole, but only after a clean stop.
//
// # Derived files
//
// After a power cut or a mistake, these files may be empty, old, or cut between two entries. A file that fails its
// check is rebuilt from the batches.
//   - Offset index: each entry that a read uses must point to its batch. Missing entries only make the read longer.
//   - Time index: each entry that a search or a recovery uses must match its batch. The last entry is the largest
//     timestamp only if no later batch is newer. A remote segment keeps the largest timestamp that its upload has
//     recorded.
//   - Transaction index: it must have as many entries as SegmentListFile says, and they must match their markers. It is
//     durable before the recovery point passes a marker. It is compared with all batches after a recovery, and before
//     the cleaner uses it.
//   - Producer snapshot: its CRC must match, or the replay begins at an older snapshot. A recovery or a truncation
//     removes the snapshots after the recovery point or the new end.
//   - producers.RecentFile: its CRC and that of its snapshot must match. Otherwise retries are searched in the log. It
//     is durable before segments are deleted, and from then on at the flush after each roll.
//   - Leader epochs: the file is replaced atomically before the recovery point rises. Reads compare it with the
//     batches.
//
// The cleaner syncs its indexes before it installs a segment. A move to another disk and Refill copy only the batches.
//
// To test a change: go test -short ./storage/partlog, then make simulate-log.
package partlog

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
)

// Log is one partition's log. It is safe for concurrent use. Fields are guarded by mu unless their
// comment says otherwise. Some fields describe the written data, for example segs and the end offset.
// To change such a field, a caller must hold both wmu and mu.
//
// A Log has 512 bytes, the most that TestIdleLogsAreSmall allows. So flags are grouped, and rare state is behind pointers.
type Log struct {
	tp      ids.TopicPartition
	topicID ids.TopicID
	env     *Env
	space   *DiskSpace // may be nil
	config  atomic.Pointer[Config]
	hooks

	flushMu bubble.Mutex
	wmu     bubble.Mutex
	one     *[1]segment.Header // buffer for the header of a batch that is appended; guarded by wmu, nil when idle

	mu   bubble.Mutex
	dir  folder
	segs segments
	offsets
	epochs    *epochs.History
	producers logProducers
	trash     *trash       // nil while no segment is being deleted
	hints     *hints       // nil when idle
	list      *segmentList // nil until a segment is sealed
	jitter    int64        // ms by which the active segment is rolled earlier

	lifecycle
	unsaved
	syncState
	defects logDefects
}

// hooks holds the functions of Options.
type hooks struct {
	saveRecoveryPoint func() error
	beforeTruncate    func(ids.TopicPartition, ids.Offset) error
	onFailure         func(error)
	onUse             func(*Log)
}

// offsets holds the log's offsets. The start offset and the recovery point (recovered) are never
// larger than the end offset. Every record before the end offset is in the file.
type offsets struct {
	start, end, recovered ids.Offset
	// logStart is below `start`, the local start, if older records are in remote storage. Remote storage has
	// the records before `deletableEnd`.
	logStart, deletableEnd ids.Offset
	// `committed` is the last high watermark that was set, but at most the end offset. Transactions whose
	// marker is before this offset are decided.
	committed   ids.Offset
	synced      ids.Offset // the batches before it are durable, but perhaps not the other files; see sync.go
	truncations int64      // number of truncations; a flush or a cleaner compares it to notice a truncation
}

// lifecycle says whether the log is in use, closed or failed.
type lifecycle struct {
	failed    error       // set once; every write then fails
	lastUse   int64       // ms
	inUse     atomic.Bool // the log holds files or memory, or has work for Tick
	used      bool        // used since the last Tick
	untouched bool        // not written since a clean shutdown or a Saving, so closing writes nothing
	closed    bool
	// decided: the producer state had no undecided transaction when it was released. A new leader needs to know
	// only this, so an election reads no file.
	decided bool
}

// unsaved describes what the next flush must write.
type unsaved struct {
	lastFlush   int64 // ms
	unflushed   int64 // bytes appended since the last flush was planned; truncations are not subtracted
	epochsDirty bool  // leader-epoch-checkpoint is out of date
	txnsDirty   bool  // a transaction index is not durable
	indexesCut  bool  // a power cut may bring back the index entries of truncated batches
	// truncationUnsynced: a power cut may bring back truncated batches of the active segment. Nothing is appended, and
	// no segment is created, while it is set.
	truncationUnsynced bool
	// epochsRebuilt: the epoch history was rebuilt from the batches. From now on, a batch that contradicts
	// the history is considered damaged.
	epochsRebuilt bool
	skipSaves     uint8 // see indexTicks
	// recoveredMarkers: the recovery has found markers after the recovery point. The transaction indexes may lack their aborts
	// until the producer state is loaded.
	recoveredMarkers bool
	// journaled: the journal may have entries with the log's token for the active segment.
	journaled bool
}

// TP returns the topic and partition.
func (l *Log) TP() ids.TopicPartition { return l.tp }

// TopicID returns the topic's id, zero if unknown.
func (l *Log) TopicID() ids.TopicID { return l.topicID }

// Dir returns the path of the partition's directory.
func (l *Log) Dir() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dir.Path
}

// Config returns the current configuration.
func (l *Log) Config() *Config { return l.config.Load() }

// SetConfig replaces the configuration. Operations that have begun continue with the old
// configuration.
func (l *Log) SetConfig(c *Config) {
	l.config.Store(c)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drawJitter()
	if !c.Tiered { // the log gives up its remote records
		l.deletableEnd = 0
		l.moveStart(l.start)
	}
}

// Busy reports whether a reader would have to wait now, perhaps for a file that is being created.
func (l *Log) Busy() bool {
	if !l.mu.TryLock() {
		return true
	}
	l.mu.Unlock()
	return false
}

// StartOffset returns the first offset of the log. In a tiered log it may be in remote storage.
func (l *Log) StartOffset() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logStart
}

// EndOffset returns the offset of the next record.
func (l *Log) EndOffset() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end
}

// EndOffsetAndEpoch returns the end offset and the latest leader epoch, or NoEpoch.
func (l *Log) EndOffsetAndEpoch() ids.OffsetAndEpoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, _ := l.epochs.Latest()
	return ids.OffsetAndEpoch{Offset: l.end, Epoch: last.Epoch}
}

// RecoveryPoint returns the offset before which everything is durable.
func (l *Log) RecoveryPoint() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recovered
}

// Size returns the total size of the log files in bytes.
func (l *Log) Size() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var total int64
	for _, s := range l.segs {
		n, err := s.Size()
		if err != nil {
			l.warn("cannot read the size of a segment", err)
		}
		total += n
	}
	return total
}

// Segments returns the number of segments.
func (l *Log) Segments() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.segs)
}

// FirstSegmentBase returns the base offset of the oldest segment that a restart would find, or the end offset if there
// is no segment.
func (l *Log) FirstSegmentBase() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := l.trash.renaming(); d != nil {
		return d.bases[0]
	}
	if len(l.segs) == 0 {
		return l.end
	}
	return l.segs[0].Base
}

// StartToSave returns the log start offset, and whether a restart needs it from the checkpoint. Only a log
// that is not tiered can tell its start from its oldest segment. A recovery that ends before the start leaves no segment.
func (l *Log) StartToSave() (ids.Offset, bool) {
	start := l.StartOffset()
	return start, start > l.FirstSegmentBase() || start > 0 && (l.Config().Tiered || l.Segments() == 0)
}

// Err returns the error that stopped the log, or nil.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// errf adds the partition and the operation to err.
func (l *Log) errf(op string, err error) error {
	return fmt.Errorf("partition %s: %s: %w", l.tp, op, err)
}

func (l *Log) warn(msg string, err error) {
	if l.env.Warn != nil {
		l.env.Warn(l.tp, msg, err)
	}
}

// fail stops the log. After a failed write or sync the contents of the files are unknown
// to this process. Callers hold mu.
func (l *Log) fail(op string, err error) error {
	err = fmt.Errorf("%w: %w", ErrFailed, l.errf(op, err))
	if l.failed == nil {
		l.failed = err
		if l.onFailure != nil && !errors.Is(err, segment.ErrCorrupt) {
			l.onFailure(err)
		}
	}
	return err
}

// markUsed records a use of the log. Callers hold mu.
func (l *Log) markUsed() {
	l.used = true
	l.markInUse()
}

// markInUse records that the log holds files or memory, or has work for Tick. Callers
// hold mu.
func (l *Log) markInUse() {
	if l.inUse.Load() {
		return
	}
	l.inUse.Store(true)
	if l.onUse != nil {
		l.onUse(l)
	}
}

// InUse reports whether the log holds files or memory, or has work for Tick.
func (l *Log) InUse() bool { return l.inUse.Load() }

// usable returns an error if the log is closed or failed and cannot be written. Callers hold mu.
func (l *Log) usable() error {
	if l.closed {
		return l.errf("write", ErrClosed)
	}
	return l.failed
}
