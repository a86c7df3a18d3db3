package produce

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

const (
	// maxRequestBytes is the largest request that kgo allows.
	maxRequestBytes = 1 << 30
	// builderBytes is enough for a round, and the most that a batch.Builder takes back.
	builderBytes = 1 << 20
	// stickyBytes is the size of the records without a key that go to one partition, before the next one gets its turn.
	stickyBytes = 64 << 10
	// metadataAge is the time after which the sender looks for new partitions, as Java's producer does.
	metadataAge = 5 * time.Minute
	// With acks=0 the sender uses unacknowledgedAge instead, because no response reports a leader change.
	unacknowledgedAge = time.Second
)

// errUnanswered is the result of a record that a broker may have written or not.
var errUnanswered = errors.New("not acknowledged")

var errRecreated = errors.New("the topic was deleted and created again, so the earlier lines are gone")

// sender sends one round of records at a time, as one batch for each partition, and waits for their results. No later record
// is sent before the round has ended, so refused records can be sent again in their order. It builds the batches itself,
// because kgo's producer needs five times the CPU for each record.
type sender struct {
	cl           *kgo.Client
	topic        string
	timeout      time.Duration
	acks         string
	codec        batch.Codec
	partitioner  keyhash.Partitioner
	createsTopic bool

	metadata    kmsg.MetadataResponseTopic // with sorted partitions
	describedAt time.Time
	producer    *batch.Producer // nil until it is needed, and without idempotence
	sequences   map[int32]int32 // of the next record of each partition
	sticky      int32           // the partition for records without a key
	stickyLeft  int             // bytes

	outgoing       []outgoing // by partition; their memory is reused
	builder        batch.Builder
	built          batch.View   // the builder's memory, which keeps the last batch of a round
	memory         []byte       // of the other batches
	throttledUntil atomic.Int64 // ms since 1970
}

// outgoing is the batch of one partition in a round.
type outgoing struct {
	partition int32
	lines     []int // indexes into the round
	batch     batch.View
	err       error
	// isUncertain says that an attempt may have been appended. Only the same producer id then keeps a repetition from being stored.
	isUncertain bool
}

func (s *sender) options() []kgo.Opt {
	options := []kgo.Opt{kgo.WithHooks(s), kgo.BrokerMaxWriteBytes(maxRequestBytes)}
	acks, _ := acksOptions(s.acks) // kgo sets the field in each Produce request
	return append(options, acks...)
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. The wait for a quota does not count for the timeout.
func (s *sender) OnBrokerThrottle(_ kgo.BrokerMetadata, wait time.Duration, _ bool) {
	s.throttledUntil.Store(max(s.throttledUntil.Load(), time.Now().Add(wait).UnixMilli()))
}

// send returns the result of each line, or nil if all were written. If a result is errUnanswered, it also returns why it has
// stopped waiting. It sets the partition of each line.
func (s *sender) send(ctx context.Context, lines []line) (errs []error, stopped error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var waiting atomic.Pointer[[]int32]
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		stop(s.watch(ctx, &waiting))
	}()
	defer func() {
		stop(nil)
		<-watched
	}()
	if err := s.prepare(ctx); err != nil {
		if ctx.Err() != nil {
			err, stopped = errUnanswered, context.Cause(ctx)
		}
		return slices.Repeat([]error{err}, len(lines)), stopped
	}
	round := s.distribute(lines)
	s.deliver(ctx, lines, slices.Clone(round), &waiting)
	for _, o := range round {
		if o.err == errUnanswered {
			stopped = cmp.Or(context.Cause(ctx), errors.New("a broker has forgotten this producer while a batch was in flight"))
		}
		if o.err != nil && errs == nil {
			errs = make([]error, len(lines))
		}
		for i := 0; o.err != nil && i < len(o.lines); i++ {
			errs[o.lines[i]] = o.err
		}
		o.lines, o.batch = o.lines[:0], nil
	}
	return errs, stopped
}

// prepare gets the topic's metadata and a producer id, if they are missing.
func (s *sender) prepare(ctx context.Context) error {
	began, maxAge := time.Now(), metadataAge
	if s.acks == "0" {
		maxAge = unacknowledgedAge
	}
	return logread.Retry(ctx, math.MaxInt64/2, func() (err error) {
		if time.Since(s.describedAt) > maxAge {
			err = s.describe(ctx)
		}
		if errors.Is(err, kerr.UnknownTopicOrPartition) && time.Since(began) > admin.UnknownFor {
			return logread.Permanent(err)
		}
		if err != nil || s.producer != nil || s.acks == "0" || s.acks == "1" {
			return err
		}
		req := kmsg.NewPtrInitProducerIDRequest()
		resp, err := req.RequestWith(ctx, s.cl)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			s.producer, s.sequences = &batch.Producer{ID: resp.ProducerID, Epoch: resp.ProducerEpoch}, map[int32]int32{}
		}
		return err
	})
}

// describe accepts no other topic with the same name, because the records that were written are gone with the first one.
func (s *sender) describe(ctx context.Context) error {
	req := admin.MetadataRequest([]string{s.topic})
	req.AllowAutoTopicCreation = s.createsTopic
	resp, err := req.RequestWith(ctx, s.cl)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, admin.ErrNoAnswer)
	}
	t := resp.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil || len(t.Partitions) == 0 {
		return cmp.Or[error](err, kerr.LeaderNotAvailable)
	}
	if known := s.metadata.TopicID; known != [16]byte{} && t.TopicID != [16]byte{} && t.TopicID != known {
		return logread.Permanent(errRecreated)
	}
	slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	s.metadata, s.describedAt = t, time.Now()
	return nil
}

// distribute returns the batches of a round, without their bytes. A line keeps its partition, so that a record that is sent again
// cannot follow later lines in another one.
func (s *sender) distribute(lines []line) (round []*outgoing) {
	partitions := int32(len(s.metadata.Partitions))
	highest := partitions - 1
	for i := range lines {
		l := &lines[i]
		switch {
		case l.partition != anyPartition:
			highest = max(highest, l.partition)
		case l.key != nil:
			l.partition = s.partitioner.Partition(l.key, partitions)
		default:
			l.partition = s.stickyPartition(l.size)
		}
	}
	for int(highest) >= len(s.outgoing) {
		s.outgoing = append(s.outgoing, outgoing{})
	}
	for i := range lines {
		o := &s.outgoing[lines[i].partition]
		if len(o.lines) == 0 {
			*o = outgoing{partition: lines[i].partition, lines: o.lines}
			round = append(round, o)
		}
		o.lines = append(o.lines, i)
	}
	return round
}

// stickyPartition prefers partitions with a leader.
func (s *sender) stickyPartition(size int) int32 {
	all := s.metadata.Partitions
	if s.stickyLeft <= 0 || int(s.sticky) >= len(all) || all[s.sticky].Leader < 0 {
		s.sticky, s.stickyLeft = rand.Int32N(int32(len(all))), stickyBytes
		for tried := 0; tried < len(all) && all[s.sticky].Leader < 0; tried++ {
			s.sticky = (s.sticky + 1) % int32(len(all))
		}
	}
	s.stickyLeft -= size
	return s.sticky
}
