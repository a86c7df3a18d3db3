package sharegroup

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kerr"
)

// coordinator is a share-state coordinator in memory with one key. It carries out one request
// after the other, each after a delay, and some of them fail.
type coordinator struct {
	deliverystate.Persister // nil: share partitions only call the methods below

	mu      sync.Mutex
	rng     *rand.Rand
	queue   []func()
	faults  bool // some writes are refused, or their result is lost
	refuse  bool // all writes are refused
	delay   time.Duration
	leader  ids.LeaderEpoch
	start   ids.Offset
	records map[ids.Offset]deliverystate.Batch // each batch has one record

	epoch     int32       // the state epoch that reads return
	readError *kerr.Error // of all reads, or nil
}

func newCoordinator(rng *rand.Rand) *coordinator {
	return &coordinator{rng: rng, records: map[ids.Offset]deliverystate.Batch{}}
}

// enqueue runs f after the earlier requests.
func (c *coordinator) enqueue(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.queue = append(c.queue, f); len(c.queue) == 1 {
		go c.work()
	}
}

func (c *coordinator) work() {
	for {
		c.mu.Lock()
		delay, next := c.delay, c.queue[0]
		if c.faults && c.rng.IntN(50) == 0 {
			delay = 1500 * time.Millisecond // longer than a record stays locked
		}
		c.mu.Unlock()
		time.Sleep(delay)
		next()
		c.mu.Lock()
		c.queue = c.queue[1:]
		done := len(c.queue) == 0
		c.mu.Unlock()
		if done {
			return
		}
	}
}

func (c *coordinator) Read(_ deliverystate.Key, leader ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	c.enqueue(func() {
		if c.readError != nil {
			done(deliverystate.State{}, c.readError)
			return
		}
		if leader < c.leader {
			done(deliverystate.State{}, kerr.FencedLeaderEpoch)
			return
		}
		c.leader = leader
		s := deliverystate.State{StateEpoch: c.epoch, LeaderEpoch: leader, StartOffset: c.start}
		for o := c.start; len(s.Batches) < len(c.records); o++ {
			if b, ok := c.records[o]; ok {
				s.Batches = append(s.Batches, b)
			}
		}
		done(s, nil)
	})
}

func (c *coordinator) Load(k deliverystate.Key, leader ids.LeaderEpoch, _ deliverystate.Epochs, done func(deliverystate.State, *kerr.Error)) {
	c.Read(k, leader, done)
}

func (c *coordinator) ReadSummary(_ deliverystate.Key, _ ids.LeaderEpoch, done func(deliverystate.State, *kerr.Error)) {
	c.enqueue(func() {
		done(deliverystate.State{StateEpoch: c.epoch, LeaderEpoch: c.leader, StartOffset: c.start}, nil)
	})
}

func (c *coordinator) Write(_ deliverystate.Key, s deliverystate.State, done func(*kerr.Error)) {
	c.enqueue(func() { done(c.write(&s)) })
}

func (c *coordinator) write(s *deliverystate.State) *kerr.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.LeaderEpoch < c.leader {
		return kerr.FencedLeaderEpoch
	}
	if c.refuse || c.faults && c.rng.IntN(5) == 0 {
		return kerr.CoordinatorNotAvailable
	}
	for _, b := range s.Batches {
		for o := b.First; o <= b.Last; o++ {
			old := c.records[o]
			if b.DeliveryCount > old.DeliveryCount || b.DeliveryCount == old.DeliveryCount && b.DeliveryState >= old.DeliveryState {
				c.records[o] = deliverystate.Batch{First: o, Last: o, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount}
			}
		}
	}
	if s.StartOffset != ids.NoOffset && s.StartOffset < c.start {
		panic(fmt.Sprintf("the start offset falls from %d to %d", c.start, s.StartOffset))
	}
	c.start = max(c.start, s.StartOffset)
	for o := range c.records {
		if o < c.start {
			delete(c.records, o)
		}
	}
	if c.faults && c.rng.IntN(5) == 0 {
		return kerr.RequestTimedOut // although the state was changed
	}
	return nil
}
