//go:build synctests

package integration

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/testseed"
)

// slowCase is a workload and a fault. Healthy links carry 1 MB/s, which the workload can fill.
type slowCase struct {
	bytes, window int // of a record, and the number of records that may be unacknowledged
	every         time.Duration
	shape         string
	partitions    []int
	replicas      int
	acks          kgo.Acks
	reassigns     bool
	shortSessions bool

	hasFault, crashes bool
	disk              time.Duration
	link              faultnet.Link
	worsens           bool // shortly before the crash

	// The cluster is healthy, but uneven.
	fsyncs       [3]time.Duration // of each broker; producers wait for them
	hasCPULimits bool             // see limitCPUs
	hasHotSpot   bool             // partition 2 gets ten times the bytes of the others

	action string // is compared with "report"
}

var healthyLink = faultnet.Link{Latency: time.Millisecond, BytesPerSecond: 1_000_000, Shared: true}

func drawSlowCase(seed uint64) slowCase {
	r := rand.New(rand.NewPCG(seed, 0))
	x := slowCase{
		bytes: drawOne(r, 200, 5000, 15_000), every: drawOne[time.Duration](r, 100, 200) * time.Millisecond, window: drawOne(r, 5, 20),
		shape: drawOne(r, "steady", "bursts", "ramp", "large batches"), partitions: drawOne(r, []int{0, 1, 2}, []int{0, 1}, []int{r.IntN(3)}),
		replicas: drawOne(r, 3, 3, 2), acks: drawOne(r, kgo.AllISRAcks(), kgo.AllISRAcks(), kgo.AllISRAcks(), kgo.LeaderAck()),
		reassigns: r.IntN(3) == 0, shortSessions: r.IntN(2) == 0,
		hasFault: seed%4 > 0, crashes: seed%4 > 1, link: healthyLink,
	}
	switch r.IntN(4) {
	case 0:
		x.disk = drawOne[time.Duration](r, 30, 200) * time.Millisecond
	case 1:
		x.link.Latency = 200 * time.Millisecond
	case 2:
		x.link.BytesPerSecond = drawOne(r, 30_000, 100_000)
	case 3: // the broker is slow, and cannot keep up
		x.disk, x.link.BytesPerSecond, x.link.Shared = 30*time.Millisecond, 30_000, false
		x.partitions = x.partitions[:1] // this limit is per connection, so the capacity would depend on the number of leaders
	}
	x.action = drawOne(r, "leave-isr", defaultSlowAction())
	cannotKeepUp := len(x.partitions) == 1 && x.disk > 0
	x.worsens = cannotKeepUp && x.crashes && x.action != "leave-isr" // the manual names this risk of leave-isr
	return x
}

// drawUnevenCase returns a cluster without a fault. Seven seeds cover all combinations of unevenness.
func drawUnevenCase(seed uint64) slowCase {
	r := rand.New(rand.NewPCG(seed, 1))
	x := drawSlowCase(seed)
	x.hasFault, x.crashes, x.worsens, x.reassigns = false, false, false, false
	x.partitions, x.action = []int{0, 1, 2}, defaultSlowAction()
	kinds := []int{0b001, 0b110, 0b111, 0b010, 0b100, 0b011, 0b101}[seed%7]
	x.hasCPULimits, x.hasHotSpot = kinds&0b010 > 0, kinds&0b100 > 0
	if kinds&0b001 > 0 {
		for i, ms := range []time.Duration{1, drawOne[time.Duration](r, 1, 4), drawOne[time.Duration](r, 40, 80)} {
			x.fsyncs[i] = ms * time.Millisecond
		}
		x.acks = kgo.AllISRAcks()
	}
	return x
}

func (x *slowCase) hasUnequalDisks() bool { return x.fsyncs != [3]time.Duration{} }
func (x *slowCase) isUneven() bool        { return x.hasUnequalDisks() || x.hasCPULimits || x.hasHotSpot }

// limitCPUs throttles each broker while the partitions that it leads exceed its limit. With a hot spot the limits are
// equal, and only its leader exceeds them. Otherwise the victim has a lower limit. Virtual time cannot delay the timers
// of one node, so a throttled broker is late with its writes instead.
func (x *slowCase) limitCPUs(c *slowCluster) {
	loads, limits := []int{1, 1, 1}, []int{3, 3, 0}
	if x.hasHotSpot {
		loads, limits = []int{1, 1, 10}, []int{5, 5, 5}
	}
	var running sync.WaitGroup
	c.T.Cleanup(running.Wait)
	running.Go(func() {
		for ; c.Ctx.Err() == nil; time.Sleep(time.Second) {
			topics, _ := c.Admin.ListTopics(c.Ctx, "load")
			used := map[int32]int{}
			for _, p := range topics["load"].Partitions {
				used[p.Leader] += loads[p.Partition]
			}
			for i, limit := range limits {
				fault := faultdisk.Fault{SyncDelay: x.fsyncs[i], QuickReads: true}
				if used[int32(i+1)] > limit {
					fault.Delay = 30 * time.Millisecond
				}
				_ = c.SetDiskFault(rig.Disk{Node: i + 1}, fault) // the cluster may be closing
			}
		}
	})
}

func defaultSlowAction() string {
	def, _ := configs.Lookup(configs.Broker, slowAction)
	return *def.Default
}

func drawOne[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// size returns the bytes of the records of one tick, or 0 if it has none.
func (x *slowCase) size(tick int) int {
	second := int(time.Duration(tick) * x.every / time.Second)
	switch {
	case x.shape == "bursts" && second%12 < 8:
		return x.bytes / 20
	case x.shape == "bursts":
		return 3 * x.bytes
	case x.shape == "ramp":
		return x.bytes * (1 + second) / 20
	case x.shape == "large batches" && second > 10 && tick%8 > 0:
		return 0
	case x.shape == "large batches" && second > 10:
		return 8 * x.bytes
	}
	return x.bytes
}

// GREGOR_TEST_SLOW_CASES sets the number of cases.
func TestSlowBrokerDetectionDoesNoHarm(t *testing.T) {
	t.Parallel()
	cases, _ := strconv.ParseUint(os.Getenv("GREGOR_TEST_SLOW_CASES"), 10, 64)
	for seed := range cmp.Or(cases, testseed.Count[uint64](40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			drawSlowCase(seed).compare(t)
		})
	}
	for seed := range cmp.Or(cases, testseed.Count[uint64](15)) {
		t.Run(fmt.Sprint("uneven ", seed), func(t *testing.T) {
			t.Parallel()
			drawUnevenCase(seed).compare(t)
		})
	}
}

// With leave-isr, the replica would lack 2 s of writes, which now take it 20 s.
func TestSlowBrokerThatBecomesFarSlowerDoesNoHarm(t *testing.T) {
	t.Parallel()
	slowCase{bytes: 10_000, window: 2, every: 100 * time.Millisecond, partitions: []int{0}, replicas: 3, acks: kgo.AllISRAcks(), shortSessions: true,
		hasFault: true, crashes: true, worsens: true, disk: 30 * time.Millisecond, link: healthyLink, action: defaultSlowAction()}.compare(t)
}

func (x slowCase) compare(t *testing.T) {
	var on, off time.Duration
	t.Run("both", func(t *testing.T) {
		for action, pause := range map[string]*time.Duration{x.action: &on, "report": &off} {
			t.Run(action, func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { *pause = x.longestPause(t, action) })
			})
		}
	})
	t.Logf("writes pause for %v, and without the detection for %v: %+v", on, off, x)
	if on > off+5*time.Second {
		t.Error("the detection lengthens the pause by more than 5 s")
	}
}

// longestPause returns the longest time in which a partition has had no acknowledgement.
func (x *slowCase) longestPause(t *testing.T, action string) (longest time.Duration) {
	properties := []string{slowAction, action}
	if x.shortSessions {
		properties = append(properties, failureTimeout, "2000")
	}
	c := startSlow(t, rig.Options{Controllers: 1}, properties...)
	c.healthy, c.other, c.victim = 1, 2, 3
	c.eachLink(func(a, b int) error { return c.SetLink(a, b, healthyLink) })
	ring := []int32{1, 2, 3, 1, 2}
	settings := map[string]string{"min.insync.replicas": fmt.Sprint(x.replicas - 1)}
	if x.hasUnequalDisks() {
		settings["flush.messages"] = "1"
	}
	c.CreateTopic("load", settings, ring[:x.replicas], ring[1:][:x.replicas], ring[2:][:x.replicas])
	for _, p := range x.partitions {
		x.produce(c, p)
	}
	time.Sleep(3 * time.Second)
	for i, d := range x.fsyncs {
		c.Must(c.SetDiskFault(rig.Disk{Node: i + 1}, faultdisk.Fault{SyncDelay: d}))
	}
	if x.hasCPULimits {
		x.limitCPUs(c)
	}
	if x.hasFault {
		c.Must(c.SetDiskFault(rig.Disk{Node: c.victim}, faultdisk.Fault{Delay: x.disk, QuickReads: true}))
		c.setLinks(c.victim, x.link)
	}
	if x.reassigns {
		c.throttle("load", 20_000)
		_, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"load": {0: {1, 3, 2}}})
		c.Must(err)
	}
	time.Sleep(30 * time.Second)
	if x.worsens {
		c.setLinks(c.victim, faultnet.Link{Latency: time.Millisecond, BytesPerSecond: 10_000})
		time.Sleep(2 * time.Second)
	}
	if x.crashes {
		c.Kill(c.other)
		time.Sleep(20 * time.Second)
	}
	if x.hasFault && x.link.Latency > time.Millisecond && c.Logged("Broker 3 ") == 0 {
		t.Error("the workload hides the slow link")
	}
	if c.expectOnlyVictimBlamed(); !x.hasFault {
		c.expectNoChange()
	}
	if x.isUneven() {
		x.expectOnlyAReport(c)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, last := range c.last {
		longest = max(longest, c.longest[name], time.Since(last))
	}
	return longest
}

func (x *slowCase) expectOnlyAReport(c *slowCluster) {
	topics, err := c.Admin.ListTopics(c.Ctx, "load")
	c.Must(err)
	for _, p := range topics["load"].Partitions {
		if p.LeaderEpoch > 0 {
			c.T.Errorf("partition %d has had %d elections", p.Partition, p.LeaderEpoch)
		}
	}
	if isSlow := x.hasUnequalDisks() || x.hasCPULimits; isSlow && c.Logged("Broker 3 needs attention") == 0 {
		c.T.Error("the controller has not reported the slow broker")
	}
	c.expectRestartAllowed()
}

// produce leaves records out while its window is full, so it writes faster as soon as nothing holds it back.
func (x *slowCase) produce(c *slowCluster, partition int) {
	const soon = 200 * time.Millisecond
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RequiredAcks(x.acks), kgo.MetadataMinAge(soon), kgo.RetryBackoffFn(func(int) time.Duration { return soon })}
	if x.acks != kgo.AllISRAcks() {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	client, name := c.NewClient(options...), fmt.Sprint(partition)
	c.succeeded(name)
	var unacknowledged atomic.Int64
	var running sync.WaitGroup
	c.T.Cleanup(running.Wait)
	running.Go(func() {
		for tick := 0; c.Ctx.Err() == nil; tick++ {
			time.Sleep(x.every)
			if x.size(tick) == 0 || unacknowledged.Load() >= int64(x.window) {
				continue
			}
			size := x.size(tick)
			if x.hasHotSpot && partition != 2 {
				size /= 10
			}
			unacknowledged.Add(1)
			record := &kgo.Record{Topic: "load", Partition: int32(partition), Value: make([]byte, size)}
			client.Produce(c.Ctx, record, func(_ *kgo.Record, err error) {
				unacknowledged.Add(-1)
				if err == nil {
					c.succeeded(name)
				}
			})
		}
	})
}
