//go:build synctests

package integration

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/history"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/load"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

var largeBrokers = flag.Int("brokers", 150, "size of the cluster of TestScaleThreeRacks, a multiple of 3")

func TestThreeRacks(t *testing.T) { rig.Run(t, func(t *testing.T) { surviveRackFaults(t, 9) }) }

func TestScaleThreeRacks(t *testing.T) {
	slow.Scale(t)
	rig.Run(t, func(t *testing.T) { surviveRackFaults(t, *largeBrokers) })
}

func surviveRackFaults(t *testing.T, brokers int) {
	c := startLarge(t, brokers)
	stop := c.startWriters()
	lost := c.rackOf(c.activeController())
	c.step("silent loss of the active controller's rack", lost, func() {
		c.cut(lost, append(c.IDs(), faultnet.Clients))
		time.Sleep(longestRackPause + time.Second)
		c.PowerOff(lost...)
		c.Must(c.Heal())
		c.Restart(lost...)
	})
	c.step("roll by racks", nil, func() {
		for rack := range 3 {
			c.Restart(c.rackOf(rack)...)
			c.awaitInSync()
		}
	})
	active := c.activeController()
	c.step("cut between the other two racks", nil, func() {
		c.cut(c.rackOf(active+1), c.rackOf(active+2))
		time.Sleep(longestRackPause + time.Second)
		c.Must(c.Heal())
	})
	c.step("start of all at once", nil, func() {
		c.Kill(c.IDs()...)
		c.Restart(c.IDs()...)
	})
	active = c.activeController()
	c.step("cut between the active controller's rack and another", c.rackOf(active+1), func() {
		c.cut(c.rackOf(active), c.rackOf(active+1))
		time.Sleep(longestRackPause + time.Second)
		c.Must(c.Heal())
	})
	stop()
	c.checkRecords()
	c.failOverSlowly()
}

const longestRackPause = 5 * time.Second

// largeCluster has the timers of gregor init, and one controller in each of three racks. A node's rack is its id
// modulo 3. Each broker leads two partitions of the topic t.
type largeCluster struct {
	*rig.Rig
	brokers, partitions int
	history             *load.History
	dials               atomic.Int64 // of all nodes

	mu           sync.Mutex
	acknowledged []time.Time // the latest time for each partition
	longest      time.Duration
}

func startLarge(t *testing.T, brokers int) *largeCluster {
	o := rig.Options{Nodes: brokers, Controllers: 3, NodeProperties: map[int]map[string]string{},
		Properties: rig.WithDefaults(nil, failureTimeout, "2000", "min.insync.replicas", "2"),
		Topics:     []rig.Topic{{Name: "t", Partitions: 2 * brokers}}}
	for id := 1; id <= brokers; id++ {
		o.NodeProperties[id] = map[string]string{"broker.rack": fmt.Sprint("rack", id%3)}
	}
	c := &largeCluster{brokers: brokers, partitions: 2 * brokers}
	o.OnDial = func() { c.dials.Add(1) }
	c.Rig = rig.Start(t, o)
	for a := 1; a <= brokers+3; a++ {
		for b := 1; b < a; b++ {
			c.Must(c.SetLink(a, b, faultnet.Link{Latency: time.Millisecond}))
		}
	}
	c.awaitInSync()
	return c
}

func (c *largeCluster) rackOf(node int) []int {
	return slices.DeleteFunc(c.IDs(), func(id int) bool { return id%3 != node%3 })
}

func (c *largeCluster) cut(some, others []int) {
	for _, a := range some {
		for _, b := range others {
			if a != b {
				c.Must(c.Cut(a, b))
			}
		}
	}
}

func (c *largeCluster) activeController() int {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(c.Ctx, c.Client)
	c.Must(err)
	return int(resp.Topics[0].Partitions[0].LeaderID)
}

func (c *largeCluster) awaitInSync() {
	ctx, cancel := context.WithTimeout(c.Ctx, 30*time.Second)
	defer cancel()
	c.Must(c.WaitInSync(ctx))
}

// startWriters writes to each partition twice a second.
func (c *largeCluster) startWriters() (stop func()) {
	c.history = load.NewHistory("t", c.partitions)
	c.acknowledged = slices.Repeat([]time.Time{time.Now()}, c.partitions)
	ctx, cancel := context.WithCancel(c.Ctx)
	var running sync.WaitGroup
	for p := range int32(c.partitions) {
		running.Go(func() {
			w := largeWriter{c: c, partition: p}
			defer w.disconnect()
			producer := c.history.NewProducer(p+1, 20)
			for sleep.For(ctx, 500*time.Millisecond) {
				record, finish := producer.Next(p)
				finish(w.write(ctx, record))
				c.mu.Lock()
				c.longest = max(c.longest, time.Since(c.acknowledged[p]))
				c.acknowledged[p] = time.Now()
				c.mu.Unlock()
			}
		})
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	c.T.Cleanup(stop)
	time.Sleep(time.Second)
	return stop
}

// step runs a fault, and waits until the cluster has recovered. Only the given brokers may be fenced.
func (c *largeCluster) step(name string, mayBeFenced []int, fault func()) {
	c.Logs.TakeAll()
	dials := c.dials.Load()
	fault()
	ended := time.Now()
	c.awaitInSync()
	recovery := time.Since(ended)
	time.Sleep(3 * time.Second) // the preferred leaders return
	for _, entry := range c.Logs.FilterMessageSnippet("Fencing a broker").All() {
		if id := entry.ContextMap()["broker"].(int32); !slices.Contains(mayBeFenced, int(id)) {
			c.T.Fatalf("%s: broker %d: %s", name, id, entry.Message)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	pause := max(c.longest, time.Since(slices.MinFunc(c.acknowledged, time.Time.Compare)))
	c.longest = 0
	c.T.Logf("%s: writes paused for %v, in sync after %v, %d dials", name, pause, recovery, c.dials.Load()-dials)
	if pause > longestRackPause {
		c.T.Fatal("want a pause of at most", longestRackPause)
	}
}

// checkRecords finds lost, doubled and reordered records, and acknowledgements with a wrong offset.
func (c *largeCluster) checkRecords() {
	reader := c.NewClient(kgo.ConsumeTopics("t"))
	ends, err := kadm.NewClient(reader).ListEndOffsets(c.Ctx, "t")
	c.Must(err)
	c.Must(ends.Error())
	logs, unread := make([]history.Log, c.partitions), int64(0)
	for p, end := range ends["t"] {
		logs[p].End = end.Offset
		unread += end.Offset
	}
	c.T.Log(unread, "records")
	for unread > 0 {
		fetches := reader.PollFetches(c.Ctx)
		c.Must(fetches.Err())
		for _, r := range fetches.Records() {
			if l := &logs[r.Partition]; r.Offset < l.End {
				l.Records = append(l.Records, load.Seen(r))
				unread--
			}
		}
	}
	for _, violation := range c.history.Check(logs) {
		c.T.Error(violation)
	}
}

// failOverSlowly checks that brokers dial a dead controller less and less often, and do not dial each other.
func (c *largeCluster) failOverSlowly() {
	active, voters, before := c.activeController(), c.IDs()[c.brokers:], c.dials.Load()
	c.cut(voters, voters)
	c.Kill(active)
	time.Sleep(2 * time.Second)
	c.Must(c.Heal())
	time.Sleep(3 * time.Second)
	each := (c.dials.Load() - before) / int64(len(c.IDs()))
	c.T.Log("an election of two seconds:", each, "dials of each node")
	if each > 38 || c.activeController() == active {
		c.T.Error("want another controller after at most 38")
	}
}

// An attempt to connect outlives its request, and later requests wait for it. That must not prolong an outage.
func TestBlackHoleWhileBrokersDialTheNewController(t *testing.T) {
	t.Parallel()
	for _, hole := range []time.Duration{500 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond} {
		t.Run(hole.String(), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startLarge(t, 3)
				c.startWriters()
				var mayBeFenced []int
				if hole > 2*time.Second {
					mayBeFenced = c.IDs()
				}
				active := c.activeController()
				c.step("black hole", mayBeFenced, func() {
					c.Kill(active)
					c.cut(c.IDs()[:3], slices.DeleteFunc(c.IDs()[3:], func(id int) bool { return id == active }))
					time.Sleep(hole)
					c.Must(c.Heal())
				})
			})
		})
	}
}
