package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tests/history"
)

// consumer reads every partition from the start, without a group. A call of finish() sets the end
// offsets. The consumer ends when it has read every partition up to these offsets.
type consumer struct {
	l    *traffic
	cl   *kgo.Client
	next [allPartitions]int64 // written under l.mu
	ends chan [allPartitions]int64
	done chan error
}

func (l *traffic) consume() (*consumer, error) {
	from := map[string]map[int32]kgo.Offset{topic: {}, keysTopic: {}, deletedTopic: {}}
	for i := range allPartitions {
		topic, p := place(i)
		from[topic][p] = kgo.NewOffset().At(0)
	}
	cl, err := l.connect(l.seeds(), kgo.MetadataMinAge(250*time.Millisecond),
		kgo.ConsumePartitions(from), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	if err != nil {
		return nil, err
	}
	c := &consumer{l: l, cl: cl, ends: make(chan [allPartitions]int64, 1), done: make(chan error, 1)}
	go func() { c.done <- c.run() }()
	return c, nil
}

func (c *consumer) run() error {
	defer c.cl.Close()
	var ends *[allPartitions]int64
	for ends == nil || !c.reached(*ends) {
		begin := time.Now()
		fetches, err := poll(c.cl)
		if err != nil {
			return err
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				c.record(begin, p)
			}
		})
		select {
		case e := <-c.ends:
			ends = &e
		default:
		}
	}
	return nil
}

// poll waits up to a second for records.
func poll(cl *kgo.Client) (kgo.Fetches, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	fetches := cl.PollFetches(ctx)
	for _, e := range fetches.Errors() {
		if e.Err != context.DeadlineExceeded {
			return nil, fmt.Errorf("the consumer of %s-%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return fetches, nil
}

func (c *consumer) reached(ends [allPartitions]int64) bool {
	for p, end := range ends {
		if c.next[p] < end {
			return false
		}
	}
	return true
}

func (c *consumer) record(begin time.Time, p kgo.FetchTopicPartition) {
	poll := history.Poll{Consumer: 1, Invoked: begin.UnixMicro(), Completed: time.Now().UnixMicro()}
	for _, r := range p.Records {
		poll.Records = append(poll.Records, seenByClient(r))
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	i := numberOf(p.Topic, p.Partition)
	c.next[i] = p.Records[len(p.Records)-1].Offset + 1
	of := &c.l.partitions[i]
	of.Polls = append(of.Polls, poll)
}

// finish waits until the consumer has read every partition up to its end offset.
func (c *consumer) finish(ends [allPartitions]int64) error {
	c.ends <- ends
	select {
	case err := <-c.done:
		return err
	case <-time.After(healing):
		return fmt.Errorf("the consumer did not reach the ends %v within %v", ends, healing)
	}
}
