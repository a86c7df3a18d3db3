// Package deliverycoord is the share-state coordinator (KIP-932). It stores the delivery states of share
// groups in the partitions of __share_group_state that this broker leads. Package deliverystate contains
// these states.
//
//	broker/api, broker/coord ──▶ Service ──▶ runtime shard of the key's partition ──▶ deliverystate.Store
//	                  ◀── reply ───────────── decide → append → replay → wait for commit
//
// # Invariants
//
//   - A reply is sent only after everything that it depends on is committed.
//   - A record is deleted from the log only after a committed record has made it redundant.
package deliverycoord

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// loadsAtOnce is the largest number of partitions that are loaded at the same time.
const loadsAtOnce = 4

// Config is the part of the broker's configuration that the coordinator uses. Times are in ms.
type Config struct {
	UpdatesPerSnapshot int32 // share.coordinator.snapshot.update.records.per.snapshot
	ColdInterval       int64 // share.coordinator.cold.partition.snapshot.interval.ms
	PruneInterval      int64 // share.coordinator.state.topic.prune.interval.ms
	WriteTimeout       int64 // share.coordinator.write.timeout.ms
	LoadBufferBytes    int32 // share.coordinator.load.buffer.size
	Codec              int32 // share.coordinator.state.topic.compression.codec
}

// Log is the log of __share_group_state.
type Log interface {
	runtime.Log
	// DeleteRecords deletes all records before the given offset. These records must be committed.
	DeleteRecords(partition int32, before ids.Offset) error
}

// Options are the dependencies of a Service.
type Options struct {
	Config Config
	Log    Log // each error that it returns is, or wraps, a *kerr.Error
	Clock  runtime.Clock
	Logger *zap.Logger
	// StatePartitions returns the number of partitions of __share_group_state, or 0 if this topic does not
	// exist yet.
	StatePartitions func() int32
	// TopicPartitions returns the number of partitions of a topic, or 0 if the topic does not exist and cannot return.
	TopicPartitions func(ids.TopicID) int32
	// LeaderEpoch returns the present epoch of a key's partition, or ids.NoEpoch. It may be nil.
	LeaderEpoch func(deliverystate.Key) ids.LeaderEpoch
	// Transactional reports whether a group accepts records in transactions. It may be nil.
	Transactional func(group string) bool
	// LettersWait is called every few seconds with the keys whose records wait for dead letters. It must not
	// block, and may be nil.
	LettersWait func([]deliverystate.Key)
}

// Service is the share-state coordinator of one broker. It has the methods of deliverystate.Persister for
// the keys that this broker coordinates. Unlike a Persister, a Service does not retry, and it may call
// the callback `done` before the method returns.
type Service struct {
	o  Options
	rt *runtime.Runtime[*shard]
}

// New returns a Service that leads no partition yet.
func New(o Options) *Service {
	if o.LeaderEpoch == nil {
		o.LeaderEpoch = func(deliverystate.Key) ids.LeaderEpoch { return ids.NoEpoch }
	}
	s := &Service{o: o}
	s.rt = runtime.New(runtime.Options[*shard]{
		NewMachine: func(p int32) *shard { return newShard(s, p) },
		Log:        o.Log, Clock: o.Clock, Logger: o.Logger, CommitTimeout: o.Config.WriteTimeout,
		LoadBytes: int(o.Config.LoadBufferBytes), Codec: batch.Codec(o.Config.Codec), MaxConcurrentLoads: loadsAtOnce,
	})
	return s
}

// Lead starts the coordinator of one partition of __share_group_state. Calls of Lead and Resign must
// not overlap.
func (s *Service) Lead(partition int32, epoch ids.LeaderEpoch) { s.rt.Lead(partition, epoch) }

// Resign ends the coordinator of one partition. It has no effect if the coordinator was started for an
// epoch newer than `epoch`. If `epoch` is NoEpoch, Resign always ends the coordinator.
func (s *Service) Resign(partition int32, epoch ids.LeaderEpoch) { s.rt.Resign(partition, epoch) }

// Committed must be called when the high watermark of a partition has grown. All records before
// highWatermark are committed.
func (s *Service) Committed(partition int32, highWatermark ids.Offset) {
	s.rt.Committed(partition, highWatermark)
}

// Close ends all coordinators and waits for them.
func (s *Service) Close() { s.rt.Close() }

// TopicsDeleted deletes the states of all topics that no longer exist.
func (s *Service) TopicsDeleted() {
	for _, p := range s.rt.Partitions() {
		s.rt.Do(p, "", func(sh *shard, _ int64) runtime.Outcome { return sh.deleteTopics() }, func(error) {})
	}
}

// Initialize does the same as deliverystate.Persister.Initialize.
func (s *Service) Initialize(k deliverystate.Key, first deliverystate.State, done func(*kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, now int64) deliverystate.Decision {
		return store.Initialize(k, first, s.o.LeaderEpoch(k), now)
	}, func(_ deliverystate.State, err *kerr.Error) { done(err) })
}

// Read does the same as deliverystate.Persister.Read.
func (s *Service) Read(k deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, now int64) deliverystate.Decision { return store.Read(k, leader, now) }, done)
}

// Load does the same as deliverystate.Persister.Load.
func (s *Service) Load(k deliverystate.Key, leader ids.LeaderEpoch, log deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, now int64) deliverystate.Decision {
		d := store.Load(k, leader, log, now)
		if lost := d.Truncated; lost.From < lost.To {
			s.o.Logger.Warn("the log has lost records that a share group had read; the group will get the new records at these offsets",
				zap.String("group", k.Group), zap.Stringer("topic_id", k.TopicID), zap.Int32("partition", k.Partition),
				zap.Int64("first_offset", int64(lost.From)), zap.Int64("last_offset", int64(lost.To-1)))
		}
		return d
	}, done)
}

// Write does the same as deliverystate.Persister.Write.
func (s *Service) Write(k deliverystate.Key, u deliverystate.State, done func(*kerr.Error)) {
	s.write(k, u, false, done)
}

// WriteLate is like Write, for a write that later ones may have overtaken. It never moves the start offset back.
func (s *Service) WriteLate(k deliverystate.Key, u deliverystate.State, done func(*kerr.Error)) {
	s.write(k, u, true, done)
}

func (s *Service) write(k deliverystate.Key, u deliverystate.State, late bool, done func(*kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, now int64) deliverystate.Decision {
		// A write that has timed out may arrive after later ones. It must not make finished records available again.
		if stored := store.ReadSummary(k).State; u.StartOffset < stored.StartOffset && !u.Replaces && (late && u.StartOffset != ids.NoOffset || s.o.Transactional != nil && s.o.Transactional(k.Group)) {
			u.StartOffset, u.DeliveryCompleteCount = stored.StartOffset, stored.DeliveryCompleteCount
		}
		return store.Write(k, u, now)
	}, func(_ deliverystate.State, err *kerr.Error) { done(err) })
}

// Delete does the same as deliverystate.Persister.Delete.
func (s *Service) Delete(k deliverystate.Key, done func(*kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, _ int64) deliverystate.Decision { return store.Delete(k) },
		func(_ deliverystate.State, err *kerr.Error) { done(err) })
}

// ReadSummary does the same as deliverystate.Persister.ReadSummary.
func (s *Service) ReadSummary(k deliverystate.Key, _ ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	s.do(k, func(store *deliverystate.Store, _ int64) deliverystate.Decision { return store.ReadSummary(k) }, done)
}

// Each calls the function f once for every state that this broker coordinates, on the caller's goroutine.
func (s *Service) Each(f func(deliverystate.Summary)) {
	for _, p := range s.rt.Partitions() {
		var got []deliverystate.Summary
		s.rt.Look(p, func(sh *shard) { got = sh.store.Summaries() })
		for _, x := range got {
			f(x)
		}
	}
}

// do runs a request on the shard of the key k. It calls the callback `done` when the records of the
// request are committed.
func (s *Service) do(k deliverystate.Key, decide func(*deliverystate.Store, int64) deliverystate.Decision, done func(deliverystate.State, *kerr.Error)) {
	refuse := func(err error) { done(deliverystate.State{}, kafkaError(err)) }
	n := s.o.StatePartitions()
	if n == 0 {
		refuse(runtime.ErrNotCoordinator)
		return
	}
	id := k.CoordinatorKey()
	s.rt.Serve(staterecords.PartitionFor(id, n), id, func(sh *shard, now int64) runtime.Outcome {
		d := decide(sh.store, now)
		if d.Err == nil && k.Partition >= s.o.TopicPartitions(k.TopicID) {
			d = deliverystate.Decision{Err: kerr.UnknownTopicOrPartition}
		}
		return runtime.Outcome{Records: d.Records, Done: func(_ int64, err error) {
			if err != nil {
				refuse(err)
				return
			}
			done(d.State, d.Err)
		}}
	}, refuse)
}

// kafkaError returns the error to send to another broker. After most of these errors, the other broker
// sends its request again or looks for another coordinator.
func kafkaError(err error) *kerr.Error {
	var e *kerr.Error
	if errors.As(kerr.ErrorForCode(groupcoord.Code(err)), &e) {
		return e
	}
	return kerr.UnknownServerError
}
