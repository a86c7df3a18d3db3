// Package groupcoord is the group coordinator: it keeps the members and the committed offsets of
// groups.
//
// # Flow
//
//	broker/api ──▶ Service ──▶ shard of the group's partition ──▶ the group's kind ──▶ classic, consumer, share, streams, offsets (pure)
//	    ▲                          │ decide → append → replay → wait for commit
//	    └────── reply callback ────┘
//
// A group belongs to one partition of __consumer_offsets (PartitionFor), whose leader is the group's
// coordinator. The broker calls Lead and Resign when it becomes or stops being the leader of a
// partition, and Committed when the high watermark of a partition grows.
//
// There is one file per request, such as join_group.go. How a request is handled depends on the kind
// of its group: classic, consumer, share or streams (group_kinds.go).
//
// # Invariants
//
//   - Every request gets exactly one reply, even if the leadership ends while the request waits.
//   - A reply is sent only after the records that it depends on are committed.
//   - While a partition loads, its requests are answered with
//     COORDINATOR_LOAD_IN_PROGRESS, never as if the group were empty.
//
// To test a change: go test -short ./groupcoord/..., then make simulate-coordinators and
// make test-subject SUBJECT=groups.
package groupcoord

import (
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/groupcoord/claims"
	"github.com/gregorbroker/gregor/groupcoord/consumer"
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/groupcoord/modern"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/groupcoord/streams"
	"github.com/gregorbroker/gregor/internal/fair"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// maxLoading is the largest number of partitions that are loaded at the same time.
const maxLoading = 4

// Options are the parameters of a Service.
type Options struct {
	Config Config
	// Log is the log of __consumer_offsets. Each error that it returns is, or wraps, a *kerr.Error.
	Log    Log
	Topics Topics
	// Image returns the current metadata image for consumer groups.
	Image func() modern.Image
	// Settings returns the current settings of a consumer group. If it is nil, the settings in Config
	// apply.
	Settings func(group string) modern.Settings
	// ConsumerProtocol reports whether the consumer protocol (KIP-848) is enabled.
	ConsumerProtocol func() bool
	Share            ShareOptions
	Streams          StreamsOptions
	// LogEnds looks up the partitions of backlogs, on this or other brokers. It returns at once. Later,
	// it calls the callback `done` on another goroutine, with one result for each backlog.
	LogEnds func(backlogs []deliverystate.Backlog, done func([]LogEnd))
	// LogStarts is like LogEnds, for the start offsets of partitions, but asks no other broker. The result lacks those that
	// are not known. It may be nil.
	LogStarts func(partitions []ids.TopicPartition, done func(map[ids.TopicPartition]ids.Offset))
	// Policy returns the current policy of a group. If it is nil, all groups have the zero value.
	Policy func(group string) Policy
	Clock  Clock
	Logger *zap.Logger
	// NewUUID returns the random part of new member ids.
	NewUUID func() string
	// Tables count the groups and members. They may be nil.
	Tables fair.Tables
}

// Policy has the settings that apply to groups of all kinds.
type Policy struct {
	StartsLikeKafka bool  // gregor.group.start.policy is "kafka"
	MaxRetentionMs  int64 // gregor.offsets.retention.max.minutes
}

// ShareOptions are the parameters for share groups.
type ShareOptions struct {
	// Enabled reports whether share groups (KIP-932) are enabled. If it is nil, they are enabled.
	Enabled func() bool
	// Settings returns the current settings of a share group. If it is nil, the settings in Config apply.
	Settings func(group string) modern.Settings
	// IsQueue reports whether a share group is a queue. If it is nil, none is.
	IsQueue func(group string) bool
	// States is used to send requests to the coordinators that store the states of share groups.
	States deliverystate.GroupPersister
	// Transactional reports whether a group accepts records in transactions. If it is nil, no group does.
	Transactional func(group string) bool
	// Leaders sends requests about claims to the leaders of partitions.
	Leaders claims.Send
	// Partitions returns the number of partitions of a topic that exists or can return, and otherwise 0. It may be nil.
	Partitions func(ids.TopicID) int32
}

// StreamsOptions are the parameters for streams groups.
type StreamsOptions struct {
	// Enabled reports whether streams groups (KIP-1071) are enabled. If it is nil, they are enabled.
	Enabled func() bool
	// Settings returns the current settings of a streams group. If it is nil, Kafka's defaults apply.
	Settings func(group string) streams.Settings
}

// Service is the group coordinator of one broker. Its methods are safe for concurrent use and return
// at once. Each request gets exactly one reply, which may come from any goroutine. The caller must not
// change a request afterwards.
type Service struct {
	cfg    Config
	log    Log
	clock  Clock
	topics Topics
	logger *zap.Logger
	uuid   func() string
	tables fair.Tables
	rt     *runtime.Runtime[*shard]

	background backgroundTasks

	consumerConfig   consumer.Config
	consumerProtocol func() bool
	share            ShareOptions
	streamsConfig    streams.Config
	streamsProtocol  func() bool
	logEnds          func([]deliverystate.Backlog, func([]LogEnd))
	logStarts        func([]ids.TopicPartition, func(map[ids.TopicPartition]ids.Offset))
	policy           func(group string) Policy
	count            counters
}

// New returns a Service that leads no partition yet.
func New(o Options) *Service {
	s := &Service{cfg: o.Config, log: o.Log, clock: o.Clock, topics: o.Topics, logger: o.Logger, uuid: o.NewUUID, logEnds: o.LogEnds, tables: o.Tables}
	if s.consumerProtocol = o.ConsumerProtocol; s.consumerProtocol == nil {
		s.consumerProtocol = func() bool { return true }
	}
	if s.share = o.Share; s.share.Enabled == nil {
		s.share.Enabled = func() bool { return true }
	}
	if s.streamsProtocol = o.Streams.Enabled; s.streamsProtocol == nil {
		s.streamsProtocol = func() bool { return true }
	}
	if s.policy = o.Policy; s.policy == nil {
		s.policy = func(string) Policy { return Policy{} }
	}
	s.logStarts = o.LogStarts
	s.streamsConfig = s.cfg.streamsGroups(o.Streams.Settings)
	s.count.rebalances = make([]atomic.Uint64, len(kindTable))
	s.consumerConfig = s.cfg.consumers(o.Settings)
	s.background.limit = max(1, int(s.cfg.BackgroundThreads))
	s.rt = runtime.New(runtime.Options[*shard]{
		NewMachine:         func(p int32) *shard { return newShard(p, s, o.Image) },
		Log:                o.Log,
		Clock:              o.Clock,
		Logger:             o.Logger,
		CommitTimeout:      int64(o.Config.OffsetsCommitTimeout),
		LoadBytes:          int(o.Config.OffsetsLoadBufferBytes),
		Codec:              batch.Codec(o.Config.OffsetsCompression),
		MaxConcurrentLoads: maxLoading,
	})
	return s
}

// Lead starts the coordinator of one partition of __consumer_offsets. Calls of Lead and Resign must
// not overlap.
func (s *Service) Lead(partition int32, epoch ids.LeaderEpoch) {
	s.logger.Debug("starting the group coordinator of a partition", zap.Int32("partition", partition), zap.Int32("epoch", int32(epoch)))
	s.rt.Lead(partition, epoch)
}

// Resign ends the coordinator of one partition. It has no effect if the coordinator was started for an
// epoch newer than `epoch`. If `epoch` is NoEpoch, Resign always ends the coordinator.
func (s *Service) Resign(partition int32, epoch ids.LeaderEpoch) { s.rt.Resign(partition, epoch) }

// Committed must be called when the high watermark of a partition has grown. All records before
// highWatermark are committed.
func (s *Service) Committed(partition int32, highWatermark ids.Offset) {
	s.rt.Committed(partition, highWatermark)
}

// Close ends all coordinators and waits for them. Waiting requests are answered with
// NOT_COORDINATOR.
func (s *Service) Close() {
	s.rt.Close()
	s.background.stop()
}

// PartitionOf returns the partition of __consumer_offsets that stores the group. If the topic does not
// exist yet, PartitionOf uses the configured number of partitions.
func (s *Service) PartitionOf(group string) int32 {
	n := s.topics.Partitions(ids.OffsetsTopic)
	if n == 0 {
		n = s.cfg.OffsetsPartitions
	}
	return staterecords.PartitionFor(group, n)
}

// do runs the request of a client on the group's shard.
func (s *Service) do(group string, op func(*shard, int64) runtime.Outcome, refuse func(error)) {
	s.rt.Serve(s.PartitionOf(group), group, op, refuse)
}

// resume continues work that the group's shard has begun.
func (s *Service) resume(group string, op func(*shard, int64) runtime.Outcome, refuse func(error)) {
	s.rt.Do(s.PartitionOf(group), group, op, refuse)
}
