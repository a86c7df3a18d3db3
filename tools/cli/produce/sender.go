package produce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

const (
	// checkInterval is the time without an answer after which the sender looks for the cause.
	checkInterval = time.Second
	// stallNoticeDelay is the time without an answer after which the user is told, if no cause is found.
	stallNoticeDelay = 10 * time.Second
	// maxRequestBytes is the largest request that kgo allows.
	maxRequestBytes = 1 << 30
)

// errUnanswered is the result of a record that a broker may have written or not.
var errUnanswered = errors.New("not acknowledged")

// sender sends one round of records at a time, and waits for their results. When a broker refuses a batch, kgo fails
// all records that it has queued for the partition. No later record is queued before the round has ended, so the
// failed records can be sent again in their order.
type sender struct {
	cl      *kgo.Client
	topic   string
	timeout time.Duration

	round          atomic.Pointer[round]
	throttledUntil atomic.Int64 // ms since 1970
}

// round is the state of the records that are sent together. kgo changes it on its own goroutines.
type round struct {
	results  []result
	unqueued atomic.Int64  // records that have no partition yet
	queued   chan struct{} // is closed when unqueued is 0
}

type result struct {
	err  error
	done atomic.Bool // err is set
}

func (s *sender) options(hasher kgo.PartitionerHasher) []kgo.Opt {
	return []kgo.Opt{kgo.WithHooks(s), kgo.ManualFlushing(), kgo.ProducerLinger(0), kgo.RecordPartitioner(keepingPartitioner{hasher: hasher}), kgo.MetadataMinAge(checkInterval),
		kgo.BrokerMaxWriteBytes(maxRequestBytes), kgo.ProducerBatchMaxBytes(maxRequestBytes), // the size of a round limits the batches
		kgo.RecordDeliveryTimeout(0)} // it counts from a record's timestamp, and so would refuse every copy of an old record
}

// OnProduceRecordPartitioned implements kgo.HookProduceRecordPartitioned.
func (s *sender) OnProduceRecordPartitioned(*kgo.Record, int32) { s.round.Load().countQueued() }

func (r *round) countQueued() {
	if r.unqueued.Add(-1) == 0 {
		close(r.queued)
	}
}

// OnBrokerE2E implements kgo.HookBrokerE2E. kgo may send the first records of a round before Flush. Their response
// waits here until the others are queued, which would otherwise overtake refused records.
func (s *sender) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == int16(kmsg.Produce) {
		select {
		case <-s.round.Load().queued:
		case <-s.cl.Context().Done():
		}
	}
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle. The wait for a quota does not count for the timeout.
func (s *sender) OnBrokerThrottle(_ kgo.BrokerMetadata, wait time.Duration, _ bool) {
	s.throttledUntil.Store(max(s.throttledUntil.Load(), time.Now().Add(wait).UnixMilli()))
}

// send returns the result of each line. If that is errUnanswered for any, it also returns why it has stopped waiting.
func (s *sender) send(ctx context.Context, lines []line) (errs []error, stopped error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &round{results: make([]result, len(lines)), queued: make(chan struct{})}
	r.unqueued.Store(int64(len(lines)))
	s.round.Store(r)
	for i, l := range lines {
		s.cl.Produce(context.Background(), l.record, func(_ *kgo.Record, err error) {
			r.results[i].err = err
			r.results[i].done.Store(true)
			r.countQueued() // a record can fail before it is queued
		})
	}
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		stop(s.watch(ctx, r, lines))
	}()
	select {
	case <-r.queued:
		_ = s.cl.Flush(ctx) // the results show what is missing
	case <-ctx.Done():
	}
	stop(nil)
	<-watched
	errs = make([]error, len(lines))
	for i := range errs {
		if r.results[i].done.Load() {
			errs[i] = r.results[i].err
		} else {
			errs[i], stopped = errUnanswered, context.Cause(ctx)
		}
	}
	return errs, stopped
}

// watch tells the user why a round waits. It returns an error after the timeout, and nil when ctx ends.
func (s *sender) watch(ctx context.Context, r *round, lines []line) error {
	began, cause, told := time.Now(), "", cli.IsEmbedded(ctx)
	for {
		select {
		case <-time.After(min(checkInterval, s.timeout)):
		case <-ctx.Done():
			return nil
		}
		cause = cmp.Or(s.findCause(ctx, r, lines), cause)
		waited := min(time.Since(began), time.Since(time.UnixMilli(s.throttledUntil.Load())))
		text := cmp.Or(cause, "'gregor doctor' looks for the cause")
		switch {
		case ctx.Err() != nil:
			return nil
		case waited >= s.timeout:
			return fmt.Errorf("there was no acknowledgement within %v: %s", s.timeout, text)
		case !told && (cause != "" || waited >= stallNoticeDelay):
			told = true
			command.Notice("still trying: no acknowledgement yet: %s", text)
		}
	}
}

// findCause returns what is wrong with the partitions for which records wait, or "".
func (s *sender) findCause(ctx context.Context, r *round, lines []line) string {
	if r.unqueued.Load() > 0 {
		return ""
	}
	waiting := map[int32]bool{}
	for i, l := range lines {
		if !r.results[i].done.Load() {
			waiting[l.record.Partition] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	found, _ := admin.FindTopics(ctx, s.cl, s.topic) // the connector reports brokers that do not answer
	t := found[s.topic]
	t.Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), func(p kmsg.MetadataResponseTopicPartition) bool { return !waiting[p.Partition] })
	if text := admin.Leaderless(t, nil); text != "" {
		return text
	}
	for _, p := range t.Partitions {
		if len(p.ISR) < len(p.Replicas) {
			return fmt.Sprintf("topic %s has only %d of %d replicas in sync for partition %d, which may be below min.insync.replicas; 'gregor doctor' looks for the cause",
				s.topic, len(p.ISR), len(p.Replicas), p.Partition)
		}
	}
	return ""
}
