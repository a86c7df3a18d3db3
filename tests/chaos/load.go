package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/apache"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// traffic holds the producers, the consumer, and the results that they saw. Times are in µs.
type traffic struct {
	seeds     []string
	stop      context.CancelFunc // ends the producers
	producers sync.WaitGroup
	programs  []*program
	consumer  *consumer
	txns      *transactions
	metadata  *load.Metadata
	keyReads  int32                // number of calls of readKeys
	registers []history.RegisterOp // what readKeys read
	stalls    load.Stalls

	mu         sync.Mutex // guards the fields below
	partitions [allPartitions]history.Partition
	acked      [allPartitions]int
	more       chan struct{} // closed and replaced when acked grows
	errs       []error
}

// requestTimeout is shorter than usual. While a leader is paused, a producer waits for its response, and sends nothing
// to the next leader. The pauses of the partitions would show the timeouts of the clients.
const requestTimeout = 2 * time.Second

// startLoad starts two producers in this process, producers in other languages if they can be
// installed, and a consumer.
func (c *cluster) startLoad(cache string, home apache.Home) (*traffic, error) {
	ctx, stop := context.WithCancel(context.Background())
	l := &traffic{seeds: c.seeds(), stop: stop, more: make(chan struct{})}
	for i := range l.partitions {
		topic, p := place(i)
		l.partitions[i].Name = fmt.Sprintf("%s-%d", topic, p)
	}
	l.partitions[keysPartition].Compacted = true
	go l.stalls.Watch(context.Background())
	for id := int32(1); id <= 2; id++ {
		cl, err := kgo.NewClient(kgo.SeedBrokers(l.seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProduceRequestTimeout(requestTimeout), kgo.RequestTimeoutOverhead(requestTimeout), kgo.ProducerLinger(5*time.Millisecond), kgo.MetadataMinAge(250*time.Millisecond), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		if err != nil {
			return l, err
		}
		l.producers.Go(func() {
			defer cl.Close()
			l.produce(ctx, cl, id)
		})
	}
	l.txns = startTransactions(ctx, l.seeds)
	if err := l.startPrograms(cache, home); err != nil {
		return l, err
	}
	var err error
	if l.metadata, err = load.WatchMetadata(c.admin, l.seeds, "ANONYMOUS", 50*time.Millisecond); err != nil {
		return l, err
	}
	if l.consumer, err = l.consume(); err != nil {
		return l, err
	}
	l.producers.Go(func() { l.deleteRecords(ctx, c.admin) })
	return l, load.Await(healing, "the first records of all producers", func(context.Context) error { return l.begun(2 + len(l.programs)) })
}

// begun reports whether every partition of the topic has records of all producers. The first fault must wait for that: if
// a leader changes between the first two batches of a producer, the next leader does not know the producer, and may
// accept the second batch first. It then refuses the first batch each time, as Apache Kafka does.
func (l *traffic) begun(producers int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range partitions {
		begun := map[int32]bool{}
		for _, s := range l.partitions[p].Sends {
			if s.Outcome == history.OK {
				begun[s.Producer] = true
			}
		}
		if len(begun) < producers {
			return errors.Join(errors.Join(l.errs...), fmt.Errorf("partition %d has records of %d of %d producers", p, len(begun), producers))
		}
	}
	return nil
}

// end stops the producers and waits for their last answers, without which the history
// is not complete.
func (l *traffic) end() error {
	l.stop()
	for _, p := range l.programs {
		if err := p.input.Close(); err != nil {
			return err
		}
	}
	l.producers.Wait()
	late := time.After(healing)
	for _, p := range l.programs {
		select {
		case <-p.done:
		case <-late:
			l.fail(fmt.Errorf("%s has no answers after %v", p.name, healing))
			_ = p.cmd.Process.Kill()
			<-p.done // when the program has ended, its error with the end of its log is in l.errs
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(l.errs...)
}

// produce sends -rate records per second until ctx ends, and waits for the answers.
func (l *traffic) produce(ctx context.Context, cl *kgo.Client, id int32) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for n := int64(1); ; {
		for range *rate / 100 {
			at := time.Now()
			s := history.Send{Value: history.Value{Producer: id, N: n}, Invoked: at.UnixMicro()}
			r := newRecord(s.Value, int(n%allPartitions), at)
			s.Content = seenByClient(r).Content
			cl.Produce(context.Background(), r, func(r *kgo.Record, err error) {
				s.Completed, s.Offset = time.Now().UnixMicro(), r.Offset
				if err == nil {
					s.Outcome = history.OK
				}
				l.addSend(numberOf(r.Topic, r.Partition), s)
			})
			n++
		}
		select {
		case <-ctx.Done():
			ctx, cancel := context.WithTimeout(context.Background(), healing)
			defer cancel()
			if err := cl.Flush(ctx); err != nil {
				l.fail(fmt.Errorf("producer %d (franz-go) has no answers: %w", id, err))
			}
			return
		case <-tick.C:
		}
	}
}

// addSend adds a completed send to the history of the partition with a number.
func (l *traffic) addSend(partition int, s history.Send) {
	s.AcksAll, s.Idempotent = true, true
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitions[partition].Sends = append(l.partitions[partition].Sends, s)
	if s.Outcome == history.OK {
		l.acked[partition]++
		close(l.more)
		l.more = make(chan struct{})
	}
}

func (l *traffic) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errs = append(l.errs, err)
}

// accepted waits until every partition has acknowledged n more records.
func (l *traffic) accepted(n int) error {
	late := time.After(healing)
	l.mu.Lock()
	want := l.acked
	for p := range want {
		want[p] += n
	}
	for {
		have, more, errs := l.acked, l.more, errors.Join(l.errs...)
		l.mu.Unlock()
		missing := -1
		for p := range want {
			if have[p] < want[p] {
				missing = p
			}
		}
		if missing < 0 || errs != nil {
			return errs
		}
		select {
		case <-more:
		case <-late:
			return fmt.Errorf("partition %d accepted %d of %d records in %v", missing, have[missing]-want[missing]+n, n, healing)
		}
		l.mu.Lock()
	}
}

// lookUp asks for the earliest and latest offsets and for the offsets at the time one second ago, and
// records the answers. It must be called only while all nodes are connected, because a leader that is cut
// off may return an old offset.
func (l *traffic) lookUp(admin *kadm.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, kind := range []history.LookupKind{history.Earliest, history.Latest, history.ByTime} {
		at := time.Now()
		since := at.Add(-time.Second).UnixMilli()
		var listed kadm.ListedOffsets
		var err error
		switch kind {
		case history.Earliest:
			listed, err = admin.ListStartOffsets(ctx, topic, keysTopic, deletedTopic)
		case history.Latest:
			listed, err = admin.ListEndOffsets(ctx, topic, keysTopic, deletedTopic)
		case history.ByTime:
			listed, err = admin.ListOffsetsAfterMilli(ctx, since, topic, keysTopic, deletedTopic)
		}
		if err := errors.Join(err, listed.Error()); err != nil {
			return err
		}
		l.mu.Lock()
		listed.Each(func(o kadm.ListedOffset) {
			if kind == history.ByTime && o.Timestamp < 0 { // there is no record at or after the requested time
				o.Offset = -1
			}
			p := &l.partitions[numberOf(o.Topic, o.Partition)]
			p.Lookups = append(p.Lookups, history.Lookup{Kind: kind, Timestamp: since, Invoked: at.UnixMicro(), Completed: time.Now().UnixMicro(), Offset: o.Offset})
		})
		l.mu.Unlock()
	}
	return nil
}
