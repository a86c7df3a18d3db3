package produce

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/logread"
	"github.com/gregorbroker/gregor/tools/admin"
)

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
	if s.memory = s.memory[:0]; cap(s.memory) > 2*maxRoundBytes {
		s.memory = nil
	}
	if s.built == nil {
		s.built = make(batch.View, 0, builderBytes)
	}
	for _, o := range pending {
		options := batch.Options{Codec: s.codec, LeaderEpoch: -1}
		if s.producer != nil {
			s.producer.Sequence = s.sequences[o.partition]
			options.Producer = s.producer
		}
		s.builder.Recycle(s.built)
		s.builder.Reset(options)
		for _, i := range o.lines {
			l := &lines[i]
			if l.timestamp == batch.NoTimestamp {
				l.timestamp = now
			}
			s.builder.Append(l.timestamp, l.key, l.value, l.headers)
		}
		o.batch, _ = s.builder.Bytes() // the level is valid, and Writer limits the size
		if o != pending[len(pending)-1] {
			s.memory = append(s.memory, o.batch...)
			o.batch = s.memory[len(s.memory)-len(o.batch):]
		}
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
	writes, byLeader := make([]admin.Write, len(pending)), map[int32][]*admin.Write{}
	for i, o := range pending {
		writes[i] = admin.Write{Topic: s.topic, TopicID: s.metadata.TopicID, Partition: o.partition, Batches: o.batch}
		if leader := s.leaderOf(o.partition); leader >= 0 {
			byLeader[leader] = append(byLeader[leader], &writes[i])
		}
	}
	admin.ProduceToLeaders(ctx, s.cl, byLeader)
	for i, o := range pending {
		switch o.err = admin.WithoutMessage(writes[i].Err); {
		case s.leaderOf(o.partition) < 0:
			o.err = kerr.LeaderNotAvailable
		case s.acks == "0" && o.err == admin.ErrNoAnswer:
			o.err = nil
		case mayBeAppended(o.err):
			o.isUncertain = true
		}
	}
}

// leaderOf returns -1 if a partition has no leader, or is newer than the metadata.
func (s *sender) leaderOf(partition int32) int32 {
	if int(partition) >= len(s.metadata.Partitions) {
		return -1
	}
	return s.metadata.Partitions[partition].Leader
}

// mayBeAppended reports whether a broker may have stored a batch in spite of an error.
func mayBeAppended(err error) bool {
	isRefusal := errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.NotEnoughReplicas)
	return err != nil && logread.IsTemporary(err) && !isRefusal
}
