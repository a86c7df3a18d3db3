package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/tests/history"
)

// ticksPerSecond is how often a producer sends records.
const ticksPerSecond = 10

// client is a producer and a consumer of one library. Its producer sends the values "ID N" with N = 0, 1, 2 and so on.
// Record N goes to partition N modulo the number of partitions, counted through all topics.
type client struct {
	name string
	stop func() // makes the producer end; it then calls load.sentAll

	// load.mu guards these fields.
	read *history.RoundRobin
	sent int // records that the producer has sent, all acknowledged; -1 until it has ended
}

// load runs the clients and checks what they read.
type load struct {
	seeds   []string
	ctx     context.Context
	cancel  context.CancelCauseFunc // its cause is the first failure
	running sync.WaitGroup
	slowest atomic.Int64 // longest wait of the probe for an acknowledgement, in ns

	mu      sync.Mutex
	clients []*client
}

func newLoad(seeds []string) *load {
	l := &load{seeds: seeds}
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	return l
}

func (l *load) err() error { return context.Cause(l.ctx) }

func (l *load) close() {
	l.cancel(nil)
	l.running.Wait()
}

// start starts the probe, the programs and the client of franz-go.
func (l *load) start(programs []program) error {
	n := len(programs) + 1
	for id := range n {
		l.clients = append(l.clients, &client{read: history.NewRoundRobin(fmt.Sprint("client ", id), n, *partitions), sent: -1})
	}
	if err := l.startProbe(); err != nil {
		return err
	}
	for id, p := range programs {
		if err := l.startProgram(id, p); err != nil {
			return err
		}
	}
	return l.startFranz(len(programs))
}

// consumed checks a record that the consumer of c has read. It must be the next one of its producer in this partition.
func (l *load) consumed(c *client, partition, producer, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range c.read.Read(partition, history.Value{Producer: int32(producer), N: int64(n)}) {
		l.cancel(fmt.Errorf("%s: %v", c.name, v))
	}
}

func (l *load) sentAll(c *client, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.sent = n
}

// awaitMore waits until every consumer has read n more records of every producer than any consumer has read so far.
func (l *load) awaitMore(n int) error {
	want := make([]int, len(l.clients))
	l.mu.Lock()
	for _, c := range l.clients {
		for id := range want {
			read, _ := c.read.Progress(id)
			want[id] = max(want[id], read+n)
		}
	}
	l.mu.Unlock()
	return l.awaitEach(func(consumer, producer *client, id int) error {
		if _, next := consumer.read.Progress(id); next < want[id] {
			return fmt.Errorf("%s has not read record %d of %s", consumer.name, next, producer.name)
		}
		return nil
	})
}

// finish ends the producers, waits until every consumer has read all their records, and returns the number of records.
func (l *load) finish() (sent int, err error) {
	for _, c := range l.clients {
		c.stop()
	}
	err = l.awaitEach(func(consumer, producer *client, id int) error {
		if read, next := consumer.read.Progress(id); read != producer.sent || next != read {
			return fmt.Errorf("%s has read %d records of %s, which has sent %d", consumer.name, read, producer.name, producer.sent)
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.clients {
		sent += c.sent
	}
	return sent, err
}

// awaitEach waits until a check succeeds for all pairs of a consumer and a producer. The check runs under l.mu.
func (l *load) awaitEach(check func(consumer, producer *client, producerID int) error) error {
	return until(l, 100*time.Millisecond, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, consumer := range l.clients {
			for id, producer := range l.clients {
				if err := check(consumer, producer, id); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
