package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const livePartitions, liveRate, liveValueBytes = 6, 100, 1024

// liveLoad is a producer with a fixed rate and acks=all, and a consumer at the end of the same topic.
// The producer does not wait for answers, so a pause of the server counts for every record that is sent during it.
type liveLoad struct {
	topic              string
	producer, consumer *kgo.Client
	cancel             context.CancelFunc
	running            sync.WaitGroup
	otherRecords       atomic.Int64 // consumed records of other producers
	newestOffset       atomic.Int64 // of partition 0

	mu      sync.Mutex
	samples []liveSample // a record's header contains its index
	err     error        // the first error of a client
}

type liveSample struct{ sent, acknowledged, consumed time.Time }

func startLiveLoad(ctx context.Context, brokers []string, topic string, rate int) (l *liveLoad, err error) {
	l = &liveLoad{topic: topic}
	if l.producer, err = plainProducer(brokers, topic, kgo.ProducerLinger(0)); err != nil {
		return nil, err
	}
	l.consumer, err = kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		l.producer.Close()
		return nil, err
	}
	ctx, l.cancel = context.WithCancel(ctx)
	l.running.Go(func() { l.produce(ctx, rate) })
	l.running.Go(func() { l.consume(ctx) })
	return l, nil
}

// plainProducer returns a client that neither compresses records nor chooses their partitions.
func plainProducer(brokers []string, topic string, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(brokers...), kgo.DefaultProduceTopic(topic), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func (l *liveLoad) close() {
	l.cancel()
	l.running.Wait()
	l.producer.Close()
	l.consumer.Close()
}

func (l *liveLoad) produce(ctx context.Context, rate int) {
	value, began := make([]byte, liveValueBytes), time.Now()
	for i := 0; ctx.Err() == nil; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(rate))))
		index := kgo.RecordHeader{Key: "index", Value: []byte(strconv.Itoa(i))}
		record := &kgo.Record{Partition: int32(i % livePartitions), Value: value, Headers: []kgo.RecordHeader{index}}
		l.update(nil, func() { l.samples = append(l.samples, liveSample{sent: time.Now()}) })
		l.producer.Produce(ctx, record, func(r *kgo.Record, err error) {
			l.update(err, func() { l.samples[i].acknowledged = time.Now() })
			if r.Partition == 0 {
				l.newestOffset.Store(r.Offset)
			}
		})
	}
}

func (l *liveLoad) consume(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := l.consumer.PollFetches(ctx)
		now := time.Now()
		l.update(fetches.Err(), func() {
			for r := range fetches.RecordsAll() {
				if len(r.Headers) == 0 {
					l.otherRecords.Add(1)
					continue
				}
				index, _ := strconv.Atoi(string(r.Headers[0].Value)) // produce has written it
				l.samples[index].consumed = now
			}
		})
	}
}

// update records a client's error, and changes the samples under the lock.
func (l *liveLoad) update(err error, change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
	change()
}

// during returns the latencies of the records that are sent from now on for the time d.
func (l *liveLoad) during(ctx context.Context, d time.Duration) (figures, error) {
	now := time.Now()
	return l.between(ctx, now, now.Add(d))
}

// between returns the latencies of the records that are sent between two times. It waits until each of these records is
// acknowledged and consumed.
func (l *liveLoad) between(ctx context.Context, from, to time.Time) (figures, error) {
	time.Sleep(time.Until(to))
	var samples []liveSample
	err := poll(ctx, "the live records", func() (bool, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		samples = slices.DeleteFunc(slices.Clone(l.samples), func(s liveSample) bool { return s.sent.Before(from) || s.sent.After(to) })
		return !slices.ContainsFunc(samples, func(s liveSample) bool { return s.acknowledged.IsZero() || s.consumed.IsZero() }), l.err
	})
	if err != nil {
		return nil, err
	}
	if len(samples) == 0 {
		return nil, errors.New("no live record was sent")
	}
	var acks, deliveries []float64
	for _, s := range samples {
		acks = append(acks, milliseconds(s.acknowledged.Sub(s.sent)))
		deliveries = append(deliveries, milliseconds(s.consumed.Sub(s.sent)))
	}
	slices.Sort(acks)
	slices.Sort(deliveries)
	return figures{"ack_p50_ms": quantile(acks, .5), "ack_p99_ms": quantile(acks, .99), "ack_max_ms": slices.Max(acks),
		"e2e_p99_ms": quantile(deliveries, .99)}, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

// poll waits until done reports true or fails.
func poll(ctx context.Context, what string, done func() (bool, error)) error {
	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("waiting for %s: %w", what, ctx.Err())
}
