// Package runtime runs replicated state machines, one per partition of an internal topic. The machines
// hold the state of groups, share partitions or transactions.
//
// # Flow
//
// A shard is a Machine together with the leadership of one partition. Operations wait in its inbox. A
// goroutine, which exists only while there is work, takes all queued operations and handles them one
// after the other:
//
//	decide   op(now) reads the machine and returns records and a Done function
//	append   the records of many operations share one batch and one append
//	replay   the machine applies the records as soon as they are appended
//	park     Done is called when the records are committed
//
// An operation must not depend on records that are decided but not yet replayed. Each operation names
// its scope (a group). If the open batch has records of the same scope, the batch is appended and
// replayed before the operation runs. This is not necessary for operations that commute, such as
// offset commits of an existing group: they only read the group's members.
//
// Operations of one scope keep their order. If the queue is long, the scopes take turns (backlog.go).
//
// Records that are not appended are never applied, so nothing has to be undone. An operation without
// records waits until all records appended before it are committed, because its answer may depend on
// them.
//
// # Leadership
//
//	(none) ──Lead──▶ loading ──▶ active ──Resign──▶ (none)
//	                    └─ error ─▶ failed ──Resign──▶ (none)
//
// Loading replays the whole log into a new machine. Meanwhile every operation is refused with
// ErrLoading, and never answered from an incomplete state. Without leadership, or after a failed load,
// the error is ErrNotCoordinator. When the broker loses the leadership, the shard is discarded,
// together with all changes that were not committed. When the broker becomes the leader again, it
// loads the committed state from the log.
//
// # Transactions
//
// A producer's transactional records are appended as a batch with its producer id (Outcome.Producer).
// The marker that ends the transaction passes through the shard too (EndTransaction), so that the
// machine applies it.
//
// # Time
//
// Deadlines are wall-clock times, because records contain wall-clock times. If the wall clock is set
// the deadlines are moved by the same amount.
//
// # Invariants
//
//   - The machine's replicated state equals the replay of the log up to the shard's end. A
//     machine may hold other data too, such as waiting requests.
//   - The Done function of an operation runs once, on the shard's goroutine, in append order.
//   - An idle shard has no goroutine and at most one timer. A few idle goroutines wait to
//     run the next shard.
//   - A shard loads its log again if it has skipped a leader epoch.
package runtime

import (
	"errors"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Errors of operations, in addition to those of Log.Append.
var (
	// ErrNotCoordinator: this broker does not lead the partition.
	ErrNotCoordinator = errors.New("not the coordinator of this partition")
	// ErrLoading: the partition's state is being read from its log.
	ErrLoading = errors.New("the coordinator is loading its state")
	// ErrCommitTimeout: the records were appended but not committed in time. They may still be committed.
	ErrCommitTimeout = errors.New("the records were not committed in time")
	// ErrTooLarge: the records of one operation exceed the largest batch the log accepts.
	ErrTooLarge = errors.New("the records exceed the largest batch of the log")
)

// Record is one record to append. A nil Value is a tombstone.
type Record struct{ Key, Value []byte }

// Entry is one record of the log. Key and Value belong to the runtime, so Replay must copy the bytes
// that it keeps.
type Entry struct {
	Offset     ids.Offset
	Timestamp  int64
	ProducerID int64 // batch.NoProducerID unless part of a transaction
	Key, Value []byte
}

// Machine is the state of one shard. All methods run on the shard's goroutine.
type Machine interface {
	// Replay applies an entry. During a load, compaction may have removed older records. Entries can
	// therefore come in an unusual order, and there may be tombstones of unknown keys. If Replay returns
	// an error, the load fails.
	Replay(e Entry, loading bool) error
	// EndTransaction applies the marker that commits or aborts the producer's transaction.
	EndTransaction(producerID int64, committed bool)
	// Loaded is called once, after the last entry of the load.
	Loaded(now int64) Outcome
	// Deadline returns the time at which Expire must be called; false for never.
	Deadline() (int64, bool)
	// Expire handles one event that is due. It is called again while Deadline ≤ now.
	Expire(now int64) Outcome
	// ShiftDeadlines is called after the wall clock was set. It moves all deadlines by the same number of
	// milliseconds as the clock.
	ShiftDeadlines(ms int64)
	// Unloaded answers every waiting request with ErrNotCoordinator.
	Unloaded()
}

// Measured is a Machine that reports its size.
type Measured interface {
	// Measure is called after the load, and after each round of operations.
	Measure()
}

// Outcome is the result of an operation's decision.
type Outcome struct {
	Records []Record
	// Done is nil or a function. It is called with a nil error when the records of this outcome are
	// committed, together with all earlier records that the decision may depend on. If the commit fails,
	// it is called with the error.
	Done func(now int64, err error)
	// Split allows the records to be appended in several batches, in order. If a batch fails, the batches
	// before it remain in the log, and the batches after it are not appended.
	Split bool
	// Together is the number of leading records that Split keeps in one batch.
	Together int
	// Out, if not nil, is the outbox to which Done adds its reply. Out.Send is called after Done. If
	// several operations end at the same time, Send is called once, after all their Done functions.
	Out Outbox
	// Producer is nil unless the records belong to a transaction. In this case it identifies the producer
	// of the transaction. These records share no batch with those of other operations.
	Producer *batch.Producer
	// marker is nil or a transaction marker. The marker is appended instead of records.
	marker *Marker
	// Commutes says that operations passed to DoCommuting do not depend on the records of this outcome.
	Commutes bool
}

// Outbox collects replies and sends them together. Send must not block.
type Outbox interface{ Send() }

// Options are the parameters of a Runtime.
type Options[M Machine] struct {
	// NewMachine returns the empty machine of a partition.
	NewMachine func(partition int32) M
	Log        Log
	Clock      Clock
	Logger     *zap.Logger
	// CommitTimeout is how long an operation waits for its commit, in milliseconds.
	CommitTimeout int64
	// LoadBytes is the size of one read while loading.
	LoadBytes int
	// Codec compresses the batches that are appended.
	Codec batch.Codec
	// MaxConcurrentLoads is the largest number of shards that load at the same time.
	MaxConcurrentLoads int
}

// Runtime holds the shards of one broker. Its methods are safe for concurrent use.
type Runtime[M Machine] struct {
	opts    Options[M]
	loading chan struct{} // one token per loading shard
	workers workers[M]

	mu     bubble.RWMutex // guards the map of shards; if a goroutine locks both mu and the mutex of a shard, it must lock mu first
	shards map[int32]*shard[M]
	closed bool
}

// New returns a runtime without shards.
func New[M Machine](o Options[M]) *Runtime[M] {
	return &Runtime[M]{opts: o, shards: map[int32]*shard[M]{}, loading: make(chan struct{}, max(1, o.MaxConcurrentLoads)), workers: newWorkers[M]()}
}

// Lead must be called when this broker has become the leader of a partition in the given epoch. It
// starts the shard of the partition. If the shard is already running, it continues in the new epoch,
// or loads again if another broker may have appended records meanwhile. For each partition, only one
// goroutine at a time may call Lead and Resign. This goroutine must not hold a lock that Log.Append
// needs.
func (r *Runtime[M]) Lead(partition int32, epoch ids.LeaderEpoch) {
	old := r.shard(partition)
	if old != nil && old.renewEpoch(epoch) {
		return
	}
	s := newShard(r, partition, epoch)
	r.mu.Lock()
	if r.closed { // metadata still arrives while the broker stops
		r.mu.Unlock()
		return
	}
	r.shards[partition] = s
	r.mu.Unlock()
	if old != nil {
		old.stop()
	}
	go s.load()
}

// Resign ends the shard of a partition. It does nothing if the shard was started for a newer epoch
// than the given one. If the given epoch is NoEpoch, Resign ends the shard in any case.
func (r *Runtime[M]) Resign(partition int32, epoch ids.LeaderEpoch) {
	r.mu.Lock()
	s := r.shards[partition]
	if s == nil || epoch != ids.NoEpoch && epoch < s.currentEpoch() {
		r.mu.Unlock()
		return
	}
	delete(r.shards, partition)
	r.mu.Unlock()
	s.stop()
}

// Committed must be called when the high watermark of a partition has grown. All records before the
// high watermark are committed.
func (r *Runtime[M]) Committed(partition int32, highWatermark ids.Offset) {
	if s := r.shard(partition); s != nil {
		s.committedUpTo(highWatermark)
	}
}

// Do queues an operation on the shard of a partition. If the operation is refused, Do calls refuse()
// with ErrNotCoordinator or ErrLoading, perhaps before Do returns. If the operation is accepted, the
// shard's goroutine calls op(), and later the Done function in the returned Outcome.
func (r *Runtime[M]) Do(partition int32, scope string, op func(m M, now int64) Outcome, refuse func(error)) {
	r.post(partition, task[M]{scope: scope, op: op, refuse: refuse})
}

// DoCommuting is like Serve, but for an operation that does not depend on outcomes in which Commutes is
// true. The operation does not wait until the records of such outcomes are appended.
func (r *Runtime[M]) DoCommuting(partition int32, scope string, op func(m M, now int64) Outcome, refuse func(error)) {
	if r.mayBeReplaced(partition) {
		refuse(ErrNotCoordinator)
		return
	}
	r.post(partition, task[M]{scope: scope, commutes: true, op: op, refuse: refuse})
}

func (r *Runtime[M]) post(partition int32, t task[M]) {
	if s := r.shard(partition); s != nil {
		s.post(t)
		return
	}
	t.refuse(ErrNotCoordinator)
}

// Partitions returns the partitions that have a shard, in any order.
func (r *Runtime[M]) Partitions() []int32 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	out := make([]int32, 0, len(r.shards))
	for p := range r.shards {
		out = append(out, p)
	}
	return out
}

// Close ends all shards and waits for them.
func (r *Runtime[M]) Close() {
	r.mu.Lock()
	shards := r.shards
	r.shards, r.closed = map[int32]*shard[M]{}, true
	r.mu.Unlock()
	for _, s := range shards {
		s.stop()
	}
	for _, s := range shards {
		<-s.ended
	}
	r.workers.close()
}

func (r *Runtime[M]) shard(partition int32) *shard[M] {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.shards[partition]
}
