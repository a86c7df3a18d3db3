package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/keyhash"
)

const (
	// maxRequestBytes is the largest request that kgo allows.
	maxRequestBytes = 1 << 30
	// stickyBytes is the size of the records without a key that go to one partition, before the next one gets its turn.
	stickyBytes = 64 << 10
	// metadataAge is the time after which the sender looks for new partitions, as Java's producer does.
	metadataAge = 5 * time.Minute
)

// errUnanswered is the result of a record that a broker may have written or not.
var errUnanswered = errors.New("not acknowledged")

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
	memory         []byte       // of the batches of a round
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
	began := time.Now()
	return logread.Retry(ctx, math.MaxInt64/2, func() (err error) {
		if time.Since(s.describedAt) > metadataAge {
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

// deliver sends the batches until each has its final result.
func (s *sender) deliver(ctx context.Context, lines []line, pending []*outgoing, waiting *atomic.Pointer[[]int32]) {
	for {
		s.build(lines, pending)
		s.repeat(ctx, slices.Clone(pending), waiting)
		// A broker forgets an idle producer. The batches that it has certainly not stored get another producer id.
		pending = slices.DeleteFunc(pending, func(o *outgoing) bool { return !isAboutProducer(o.err) })
		if len(pending) == 0 {
			return
		}
		s.producer = nil
		sleep.For(ctx, admin.RetryDelay)
		if err := s.prepare(ctx); err != nil {
			giveUp(ctx, pending, err)
			return
		}
	}
}

func isAboutProducer(err error) bool {
	return errors.Is(err, kerr.UnknownProducerID) || errors.Is(err, kerr.OutOfOrderSequenceNumber)
}

func giveUp(ctx context.Context, pending []*outgoing, err error) {
	if ctx.Err() != nil {
		err = errUnanswered
	}
	for _, o := range pending {
		o.err = err
	}
}

func (s *sender) build(lines []line, pending []*outgoing) {
	now := time.Now().UnixMilli()
	s.memory = s.memory[:0]
	if cap(s.memory) > 2*maxRoundBytes {
		s.memory = nil
	}
	for _, o := range pending {
		options := batch.Options{Codec: s.codec, LeaderEpoch: -1}
		if s.producer != nil {
			s.producer.Sequence = s.sequences[o.partition]
			options.Producer = s.producer
		}
		s.builder.Reset(options)
		for _, i := range o.lines {
			l := &lines[i]
			if l.timestamp == batch.NoTimestamp {
				l.timestamp = now
			}
			s.builder.Append(l.timestamp, l.key, l.value, l.headers)
		}
		built, _ := s.builder.Bytes() // the level is valid, and Writer limits the size
		s.memory = append(s.memory, built...)
		o.batch = s.memory[len(s.memory)-len(built):]
		s.builder.Recycle(built)
	}
}

// repeat sends the same batches again while their errors are temporary.
func (s *sender) repeat(ctx context.Context, pending []*outgoing, waiting *atomic.Pointer[[]int32]) {
	for knownAt := time.Now(); ; {
		partitions := make([]int32, len(pending))
		for i, o := range pending {
			partitions[i] = o.partition
		}
		waiting.Store(&partitions)
		s.attempt(ctx, pending)
		if pending = slices.DeleteFunc(pending, s.settle); len(pending) == 0 {
			return
		}
		sleep.For(ctx, admin.RetryDelay)
		err := s.describe(ctx)
		if !errors.Is(err, kerr.UnknownTopicOrPartition) {
			knownAt = time.Now()
		}
		if ctx.Err() != nil || err != nil && !logread.IsTemporary(err) || time.Since(knownAt) > admin.UnknownFor {
			giveUp(ctx, pending, err)
			return
		}
	}
}

// settle reports whether a batch has its final result.
func (s *sender) settle(o *outgoing) bool {
	switch {
	case o.err == nil || errors.Is(o.err, kerr.DuplicateSequenceNumber):
		o.err = nil
		if s.producer != nil {
			s.sequences[o.partition] = (s.sequences[o.partition] + int32(len(o.lines))) & math.MaxInt32
		}
	case isAboutProducer(o.err) && o.isUncertain:
		o.err = errUnanswered
	case logread.IsTemporary(o.err):
		return false
	}
	return true
}

// attempt sends one request to each leader, and sets the error of each batch.
func (s *sender) attempt(ctx context.Context, pending []*outgoing) {
	byLeader := map[int32][]*outgoing{}
	for _, o := range pending {
		o.err = kerr.LeaderNotAvailable
		if int(o.partition) >= len(s.metadata.Partitions) {
			o.err = logread.Permanent(fmt.Errorf("the topic no longer has partition %d", o.partition))
		} else if leader := s.metadata.Partitions[o.partition].Leader; leader >= 0 {
			byLeader[leader] = append(byLeader[leader], o)
		}
	}
	var requests sync.WaitGroup
	for leader, batches := range byLeader {
		requests.Go(func() { s.request(ctx, leader, batches) })
	}
	requests.Wait()
}

func (s *sender) request(ctx context.Context, leader int32, batches []*outgoing) {
	t := kmsg.ProduceRequestTopic{Topic: s.topic, TopicID: s.metadata.TopicID}
	for _, o := range batches {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: o.partition, Records: o.batch})
	}
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{t}
	resp, err := req.RequestWith(ctx, s.cl.Broker(int(leader)))
	results := map[int32]error{}
	for i := 0; err == nil && i < len(resp.Topics); i++ {
		for _, p := range resp.Topics[i].Partitions {
			results[p.Partition] = kerr.ErrorForCode(p.ErrorCode)
		}
	}
	for _, o := range batches {
		if o.err = err; err == nil && s.acks != "0" {
			o.err = admin.ResultOf(results, o.partition)
		}
		wasNotAppended := errors.Is(o.err, kerr.UnknownTopicID) || errors.Is(o.err, kerr.UnknownTopicOrPartition) || errors.Is(o.err, kerr.NotEnoughReplicas)
		o.isUncertain = o.isUncertain || o.err != nil && logread.IsTemporary(o.err) && !wasNotAppended
	}
}
