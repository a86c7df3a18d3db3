package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func (l *load) newFranz(opts ...kgo.Opt) (*kgo.Client, error) {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(l.seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	if err == nil {
		l.running.Go(func() { <-l.ctx.Done(); cl.Close() })
	}
	return cl, err
}

// startFranz starts the client with the given id in this process.
func (l *load) startFranz(id int) error {
	topics, c, stop := topicNames(), l.clients[id], make(chan struct{})
	c.name, c.stop = "franz-go", func() { close(stop) }
	cl, err := l.newFranz(kgo.ConsumeTopics(topics...), kgo.MetadataMinAge(time.Second),
		kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(500*time.Millisecond)) // as in the programs: each fetch costs time for all partitions
	if err != nil {
		return err
	}
	l.running.Go(func() { l.sentAll(c, l.produce(cl, id, topics, stop)) })
	l.running.Go(func() {
		for l.ctx.Err() == nil {
			fetches := cl.PollFetches(l.ctx)
			if err := fetches.Err(); err != nil {
				l.cancel(fmt.Errorf("franz-go: consume: %w", err))
			}
			for r := range fetches.RecordsAll() {
				var producer, n int
				if _, err := fmt.Sscan(string(r.Value), &producer, &n); err != nil {
					l.cancel(fmt.Errorf("franz-go has read the value %q: %w", r.Value, err))
				}
				l.consumed(c, slices.Index(topics, r.Topic)*topicPartitions+int(r.Partition), producer, n)
			}
		}
	})
	return nil
}

// produce sends records until `stop` is closed, and returns their number when all are answered.
func (l *load) produce(cl *kgo.Client, id int, topics []string, stop <-chan struct{}) (n int) {
	tick := time.NewTicker(time.Second / ticksPerSecond)
	defer tick.Stop()
	answered := func(_ *kgo.Record, err error) {
		if err != nil {
			l.cancel(fmt.Errorf("franz-go: produce: %w", err))
		}
	}
	for {
		select {
		case <-tick.C:
		case <-l.ctx.Done():
			return n
		case <-stop:
			answered(nil, cl.Flush(l.ctx))
			return n
		}
		for range *rate / ticksPerSecond {
			partition := n % *partitions
			cl.Produce(l.ctx, &kgo.Record{Topic: topics[partition/topicPartitions], Partition: int32(partition % topicPartitions), Value: fmt.Appendf(nil, "%d %d", id, n)}, answered)
			n++
		}
	}
}

// startProbe starts a producer that writes one record at a time to each partition of probeTopic, and records its longest wait.
func (l *load) startProbe() error {
	cl, err := l.newFranz(kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	if err != nil {
		return err
	}
	send := func() error {
		var records []*kgo.Record
		for p := range int32(nodes) {
			records = append(records, &kgo.Record{Topic: probeTopic, Partition: p})
		}
		return cl.ProduceSync(l.ctx, records...).FirstErr()
	}
	if err := send(); err != nil {
		return err
	}
	l.running.Go(func() {
		for ; l.ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			began := time.Now()
			if err := send(); err != nil {
				l.cancel(fmt.Errorf("probe: %w", err))
			}
			if took := int64(time.Since(began)); took > l.slowest.Load() {
				l.slowest.Store(took)
			}
		}
	})
	return nil
}
