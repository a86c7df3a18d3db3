package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig/load"
)

// traffic holds the producers, the consumers, and the results that they saw. Times are in µs.
type traffic struct {
	*cluster
	stop      context.CancelFunc // ends the producers
	running   sync.WaitGroup
	programs  []*program
	consumer  *consumer
	committed *committedReader
	metadata  *load.Metadata
	keyReads  int32                // number of calls of readKeys
	registers []history.RegisterOp // what readKeys read
	stalls    load.Stalls

	mu         sync.Mutex  // guards the fields below
	producers  []*producer // by id, from 1; the list does not change after startLoad
	partitions [allPartitions]history.Partition
	acked      [allPartitions]int
	txns       []transaction
	offsets    map[string][]history.CommittedOffset // by group
	periods    []period
	history    *bufio.Writer // a line for each fault, record, transaction and fetched offset
	violations []string
	errs       []error // of clients that cannot go on
}

// requestTimeout is shorter than usual. While a leader is paused, a producer waits for its response, and sends nothing
// to the next leader. The pauses of the partitions would show the timeouts of the clients.
const requestTimeout = 2 * time.Second

// startLoad starts the producers of franz-go and of the programs, and the consumers.
func (c *cluster) startLoad(commands map[string][]string) (*traffic, error) {
	file, err := os.Create(filepath.Join(c.dir, "history.txt"))
	l := &traffic{cluster: c, offsets: map[string][]history.CommittedOffset{}, history: bufio.NewWriter(file)}
	if err != nil {
		return l, err
	}
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	for i := range l.partitions {
		topic, p := place(i)
		l.partitions[i].Name = fmt.Sprintf("%s-%d", topic, p)
	}
	l.partitions[keysPartition].Compacted = true
	go l.stalls.Watch(context.Background())
	if err := errors.Join(l.startPrograms(commands), l.startFranzGo(ctx)); err != nil {
		return l, err
	}
	if l.metadata, err = load.WatchMetadata(c.admin, c.seeds(), user, 200*time.Millisecond, c.login(user)...); err != nil {
		return l, err
	}
	if l.consumer, err = l.consume(); err != nil {
		return l, err
	}
	if l.committed, err = l.readCommitted(); err != nil {
		return l, err
	}
	l.running.Go(func() { l.deleteRecords(ctx, c.admin) })
	if c.metrics != nil { // a coordinator of Apache Kafka that is cut off returns old offsets
		l.running.Go(func() { l.watchOffsets(ctx) })
	}
	// The first fault must wait for the first records: if a leader changes between the first two batches of a producer, the next
	// leader does not know the producer, and may accept the second batch first. It then refuses the first batch each time, as
	// Apache Kafka does.
	return l, l.goOn(healing)
}

// startFranzGo starts a transactional producer and two idempotent ones. One of these uses no relay, so that the pauses of
// the partitions are those of the cluster.
func (l *traffic) startFranzGo(ctx context.Context) error {
	for _, seeds := range [][]string{l.seeds(), l.relayed()} {
		cl, err := l.connect(seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProduceRequestTimeout(requestTimeout), kgo.RequestTimeoutOverhead(requestTimeout), kgo.ProducerLinger(5*time.Millisecond),
			kgo.DialTimeout(requestTimeout), kgo.MetadataMinAge(250*time.Millisecond), kgo.ProducerBatchCompression(kgo.SnappyCompression()))
		if err != nil {
			return err
		}
		p := l.addProducer(franzGo, allPartitions)
		l.running.Go(func() {
			defer cl.Close()
			l.produce(ctx, cl, p.id)
		})
	}
	p := l.addTransactional(franzGo)
	l.running.Go(func() { l.transact(ctx, p.id) })
	return nil
}

// end stops the producers and waits for their last answers, without which the history
// is not complete.
func (l *traffic) end() error {
	l.stop()
	for _, p := range l.programs {
		_ = p.input.Close() // it fails if the program has ended
	}
	l.running.Wait()
	late := time.AfterFunc(healing, l.killPrograms)
	defer late.Stop()
	for _, p := range l.programs {
		<-p.done // the error of a program that was killed is now in l.errs, with the end of its log
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Join(errors.Join(l.errs...), l.history.Flush())
}

// produce sends -rate records per second until ctx ends, and waits for the answers.
func (l *traffic) produce(ctx context.Context, cl *kgo.Client, id int32) {
	const ticks = 10 // per second
	tick := time.NewTicker(time.Second / ticks)
	defer tick.Stop()
	p := newProducer(id, newRecord)
	for {
		for range max(1, *rate/ticks) {
			number := int32((p.Last().N + 1) % allPartitions)
			p.Send(context.Background(), cl, number, func(s history.Send, err error) {
				if err != nil {
					s.Offset = -1
					l.sendFailed(id, fmt.Sprintf("record %d: %v", s.N, err))
				}
				l.addSend(int(number), s)
			})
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
	l.note("send", s.Invoked, s.Completed, s.Value, l.partitions[partition].Name, s.Offset)
	p := l.producers[s.Producer-1]
	p.outcomes[s.Outcome]++
	l.waited(p, s.Invoked, s.Completed)
	if s.Outcome == history.OK {
		l.acked[partition]++
		p.served[partition] = s.Invoked
	}
}

func (l *traffic) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errs = append(l.errs, err)
}

// accepted waits until every partition has acknowledged as many more records as the producers of franz-go send to it
// in the given time.
func (l *traffic) accepted(amount time.Duration) error {
	want := int(amount.Seconds() * float64(2**rate) / allPartitions)
	l.mu.Lock()
	before := l.acked
	l.mu.Unlock()
	return load.Await(healing, "all partitions to accept records", func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i, p := range l.partitions {
			if have := l.acked[i] - before[i]; have < want {
				return fmt.Errorf("%s accepted %d of %d records", p.Name, have, want)
			}
		}
		return nil
	})
}

// lookUp asks for the earliest and latest offsets and for the offsets at the time one second ago, and
// records the answers. It must be called only while all nodes are connected, because a leader that is cut
// off may return an old offset.
func (l *traffic) lookUp(admin *kadm.Client) error {
	for _, kind := range []history.LookupKind{history.Earliest, history.Latest, history.ByTime} {
		at := time.Now()
		since := at.Add(-time.Second).UnixMilli()
		listed, err := awaitOffsets(func(ctx context.Context) (kadm.ListedOffsets, error) {
			switch kind {
			case history.Earliest:
				return admin.ListStartOffsets(ctx, topic, keysTopic, deletedTopic)
			case history.Latest:
				return admin.ListEndOffsets(ctx, topic, keysTopic, deletedTopic)
			}
			return admin.ListOffsetsAfterMilli(ctx, since, topic, keysTopic, deletedTopic)
		})
		if err != nil {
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
