//go:build synctests

package integration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
	"github.com/gregorbroker/gregor/tools/cli"
)

const slowAction = "gregor.slow.broker.action"

var quickLink = faultnet.Link{Latency: time.Millisecond}

// slowCluster has producers that keep their pace, however long their records wait.
type slowCluster struct {
	*silentCluster
	every time.Duration
	bytes atomic.Int64 // of each record

	waitsMu sync.Mutex
	waits   []time.Duration
}

func startSlow(t *testing.T, o rig.Options, properties ...string) *slowCluster {
	if !slices.Contains(properties, failureTimeout) {
		properties = append(properties, "broker.heartbeat.interval.ms", "500") // a sample of the link in each second
	}
	if !slices.Contains(properties, slowAction) {
		properties = append(properties, slowAction, "leave-isr")
	}
	c := &slowCluster{silentCluster: startSilent(t, o, properties...), every: 230 * time.Millisecond}
	c.Ctx = t.Context()
	c.bytes.Store(1000)
	return c
}

// produce writes to some partitions. Its result stops that, and returns the number of acknowledged records.
func (c *slowCluster) produce(topic string, partitions []int, options ...kgo.Opt) (stop func() int64) {
	client := c.NewClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	ctx, cancel := context.WithCancel(c.Ctx)
	var running sync.WaitGroup
	var acknowledged atomic.Int64
	running.Go(func() {
		for tick := time.Tick(c.every); ctx.Err() == nil; <-tick {
			for _, p := range partitions {
				sent := time.Now()
				r := &kgo.Record{Topic: topic, Partition: int32(p), Value: make([]byte, c.bytes.Load())}
				client.Produce(c.Ctx, r, func(_ *kgo.Record, err error) {
					if err == nil {
						acknowledged.Add(1)
						c.waitsMu.Lock()
						defer c.waitsMu.Unlock()
						c.waits = append(c.waits, time.Since(sent))
					}
				})
			}
		}
	})
	c.T.Cleanup(running.Wait)
	return func() int64 {
		cancel()
		running.Wait()
		c.Must(client.Flush(c.Ctx))
		return acknowledged.Load()
	}
}

// longestWait returns the slowest acknowledgement of the next period.
func (c *slowCluster) longestWait(period time.Duration) time.Duration {
	c.waitsMu.Lock()
	c.waits = nil
	c.waitsMu.Unlock()
	time.Sleep(period)
	c.waitsMu.Lock()
	defer c.waitsMu.Unlock()
	if len(c.waits) == 0 {
		return period
	}
	return slices.Max(c.waits)
}

func (c *slowCluster) setLinks(node int, l faultnet.Link) {
	for _, other := range c.IDs() {
		if other != node {
			c.Must(c.SetLink(node, other, l))
		}
	}
}

func (c *slowCluster) delayDisk(node int, d time.Duration) {
	c.Must(c.SetDiskFault(rig.Disk{Node: node}, faultdisk.Fault{Delay: d}))
}

func (c *slowCluster) stored(topic string) (records int64) {
	var ends kadm.ListedOffsets
	c.Await(func() (err error) { // a new leader refuses the request until its high watermark has caught up
		ends, err = c.Admin.ListEndOffsets(c.Ctx, topic)
		return cmp.Or(err, ends.Error())
	})
	for _, p := range ends[topic] {
		records += p.Offset
	}
	return records
}

func (c *slowCluster) isr(topic string) []int32 {
	topics, err := c.Admin.ListTopics(c.Ctx, topic)
	c.Must(err)
	return topics[topic].Partitions[0].ISR
}

func (c *slowCluster) expectNoChange() {
	c.T.Helper()
	if n, m := c.elections(), c.Logged("Shrinking the ISR"); n+int32(m) > 0 {
		c.T.Fatalf("%d elections and %d changes of ISRs", n, m)
	}
}

// slowParts make the victim slow, and return the repair. Virtual time cannot delay the timers of one node:
// see TestPausingLeaderIsNamedAndAvoided.
var slowParts = map[string]func(c *slowCluster) (repair func()){
	"long link": func(c *slowCluster) func() {
		c.setLinks(c.victim, faultnet.Link{Latency: 200 * time.Millisecond})
		return func() { c.setLinks(c.victim, quickLink) }
	},
	"disk": func(c *slowCluster) func() {
		c.delayDisk(c.victim, 50*time.Millisecond)
		return func() { c.delayDisk(c.victim, 0) }
	},
}

func TestSlowBrokerIsNamedAndAvoided(t *testing.T) {
	t.Parallel()
	for part, roles := range map[string][]string{"disk": {"leader", "follower", "controller"}, "long link": {"both", "controller"}} {
		for _, role := range roles {
			t.Run(part+" of "+role, func(t *testing.T) {
				rig.Run(t, func(t *testing.T) { avoidSlowBroker(t, part, role) })
			})
		}
	}
}

func avoidSlowBroker(t *testing.T, part, role string) {
	var o rig.Options
	detection := 20 * time.Second
	if role == "both" {
		o.Controllers = 1
	}
	c := startSlow(t, o, "gregor.http.listener", "127.0.0.1:0")
	partitions := []int{0, 1, 2}
	switch role {
	case "leader":
		partitions = []int{c.victim - 1}
	case "follower":
		partitions = []int{c.other - 1}
	case "controller":
		c.victim, c.healthy = c.healthy, c.victim
		detection += 5 * time.Second // it resigns first
	}
	c.Until("a commit", func() bool { return c.commitOffset("a") })
	stop := c.produce("t", partitions)
	time.Sleep(2 * time.Second)
	goal := 2*c.longestWait(2*time.Second) + 5*time.Millisecond
	repair := slowParts[part](c)
	if d := c.longestWait(detection); d < 5*goal {
		t.Errorf("the fault delays writes only by %v", d)
	}
	if d := c.longestWait(30 * time.Second); d > goal { // until after the first probation
		t.Errorf("writes take %v, want at most %v", d, goal)
	}
	for _, group := range []string{"a", "b", "c"} {
		c.Until("a commit", func() bool { return c.commitOffset(group) })
		time.Sleep(2 * time.Second) // a log keeps its ISR until it is opened
		if began := time.Now(); !c.commitOffset(group) || time.Since(began) > goal {
			t.Errorf("a commit of group %s fails, or takes %v", group, time.Since(began))
		}
	}
	text, cause := "probably in its network", "slow_link"
	if part == "disk" {
		text, cause = "in its disk", "slow_disk"
	}
	c.expectImpaired(c.victim, text)
	if page, _ := c.Metrics(c.victim); !strings.Contains(page, fmt.Sprintf("gregor_broker_impaired{cause=%q} 1", cause)) {
		t.Error("no metric shows", cause)
	}
	if out, err := c.CommandAt(c.healthy, cli.ClusterCommand(), "wait", "--timeout", "5s"); err == nil {
		t.Errorf("cluster wait allows a stop: %s", out)
	}
	repair()
	time.Sleep(30 * time.Second)
	c.awaitReturn()
	acknowledged := stop()
	if n, stored := c.elections(), c.stored("t"); n != 2 || stored != acknowledged {
		t.Errorf("%d elections, want 2; %d records are stored, want %d", n, stored, acknowledged)
	}
}

// impairVictim makes the victim's disk slow while all partitions of t get records.
func (c *slowCluster) impairVictim() {
	c.produce("t", []int{0, 1, 2})
	time.Sleep(time.Second)
	c.delayDisk(c.victim, 50*time.Millisecond)
	time.Sleep(15 * time.Second)
}

func TestSlowBrokerStaysWhereItIsNeeded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		all := []int32{int32(c.healthy), int32(c.victim), int32(c.other)}
		c.CreateTopic("two", map[string]string{"min.insync.replicas": "1"}, all[:2])
		c.CreateTopic("strict", map[string]string{"min.insync.replicas": "3"}, all)
		c.CreateTopic("idle", nil, all)
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "idle"}).FirstErr())
		c.produce("two", []int{0})
		c.produce("strict", []int{0})
		c.impairVictim()
		for topic, want := range map[string]int{"t": 2, "idle": 2, "two": 2, "strict": 3} {
			if isr := c.isr(topic); len(isr) != want {
				t.Errorf("%s has the ISR %v, want %d replicas", topic, isr, want)
			}
		}
		c.Kill(c.other)
		time.Sleep(4 * time.Second)
		for p := range 3 {
			c.Must(c.write(p, 1, 2*time.Second))
		}
		if isr := c.isr("idle"); !slices.Contains(isr, int32(c.victim)) {
			t.Errorf("the slow broker has not joined the ISR %v", isr)
		}
	})
}

func TestSlowBrokerRespectsRacksAndSettings(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		racks          string // the victim is the last broker
		property       []string
		isr, elections int
	}{
		"three racks":    {"abc", nil, 2, 1},
		"one rack":       {"aaa", nil, 2, 1},
		"a shared rack":  {"abb", nil, 2, 1},
		"the other rack": {"aab", nil, 3, 1},
		"own lag":        {"abc", []string{"replica.lag.time.max.ms", "30000"}, 3, 1},
		"turned off":     {"abc", []string{"gregor.fast.fencing.enable", "false"}, 3, 0},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				racks := map[int]map[string]string{}
				for i, rack := range x.racks {
					racks[i+1] = map[string]string{"broker.rack": string(rack)}
				}
				c := startSlow(t, rig.Options{Controllers: 1, NodeProperties: racks}, x.property...)
				c.victim, c.healthy = 3, 1
				c.impairVictim()
				for p := range 3 {
					if isr, n := c.partition(p).ISR, c.elections(); len(isr) != x.isr || int(n) != x.elections {
						t.Errorf("ISR %v after %d elections, want %d replicas and %d", isr, n, x.isr, x.elections)
					}
				}
			})
		})
	}
}

// The followers are seconds behind, so an election would remove records that the leader has acknowledged.
func TestSlowLeaderLosesNoRecordsWithAcksOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{})
		c.CreateTopic("unsafe", nil, []int32{int32(c.victim), int32(c.other), int32(c.healthy)})
		c.bytes.Store(8000)
		stop := c.produce("unsafe", []int{0}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		c.setLinks(c.victim, faultnet.Link{Latency: 200 * time.Millisecond, BytesPerSecond: 25_000})
		c.Until("an election in another topic", func() bool { return c.elections() > 0 })
		time.Sleep(10 * time.Second)
		acknowledged := stop()
		c.setLinks(c.victim, quickLink)
		time.Sleep(20 * time.Second)
		if stored := c.stored("unsafe"); stored != acknowledged {
			t.Errorf("%d records are stored, want %d", stored, acknowledged)
		}
	})
}

// Each topic gets one record, so some get their first one between the leader's report and the election.
func TestSlowLeaderLosesNoRecordsOfNewProducersWithAcksOne(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{})
		const topics = 100
		for i := range topics {
			c.CreateTopic(fmt.Sprint("new", i), nil, []int32{int32(c.victim), int32(c.other), int32(c.healthy)})
		}
		client := c.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0),
			kgo.MetadataMinAge(10*time.Millisecond))
		c.produce("t", []int{0, 1, 2})
		c.setLinks(c.victim, faultnet.Link{Latency: 300 * time.Millisecond})
		time.Sleep(5 * time.Second)
		sent := kgo.AbortingFirstErrPromise(client)
		for i := range topics {
			client.Produce(c.Ctx, &kgo.Record{Topic: fmt.Sprint("new", i)}, sent.Promise())
			time.Sleep(200 * time.Millisecond)
		}
		c.Must(sent.Err())
		if first, last := c.LeaderOf("new0", 0), c.LeaderOf(fmt.Sprint("new", topics-1), 0); first != c.victim || last == c.victim {
			t.Fatalf("the election was not among the writes: brokers %d and %d lead the first and the last topic", first, last)
		}
		c.setLinks(c.victim, quickLink)
		time.Sleep(5 * time.Second)
		for i := range topics {
			if c.stored(fmt.Sprint("new", i)) == 0 {
				t.Errorf("record %d is lost", i)
			}
		}
	})
}

// No election is due in this topic. Writes with acks=1 must then be as quick as on a broker that does not count as slow.
func TestSlowLeaderThatStaysAnswersAcksOneAtOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, _ := startSlowLeaderOfALongJob(t)
		c.produce("jobs", []int{0}, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		time.Sleep(5 * time.Second)
		if d := c.longestWait(10 * time.Second); d > 20*time.Millisecond || c.LeaderOf("jobs", 0) != c.victim {
			t.Errorf("writes to broker %d take %v", c.LeaderOf("jobs", 0), d)
		}
	})
}

// The first write with acks=1 waits until the controller knows of the topic. It must not need the followers.
func TestSlowLeaderThatStaysAnswersAcksOneWithoutAFollower(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, _ := startSlowLeaderOfALongJob(t)
		all := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("3")}}
		_, err := c.Admin.AlterTopicConfigs(c.Ctx, all, "jobs")
		c.Must(err)
		client := c.NewClient(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
		time.Sleep(time.Second)
		c.Kill(c.other)
		began, before := time.Now(), c.stored("jobs")
		r, err := client.ProduceSync(c.Ctx, &kgo.Record{Topic: "jobs"}).First()
		if d := time.Since(began); err != nil || d > 5*time.Second || r.Offset != before {
			t.Errorf("the write gets offset %d after %v, want %d: %v", r.Offset, d, before, err)
		}
	})
}

// With one replica, the slow broker has no successor.
func TestSlowLeaderThatStaysServesSchemas(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1, SchemaRegistry: true})
		c.CreateTopic("_schemas", map[string]string{"cleanup.policy": "compact"}, []int32{int32(c.victim)})
		c.impairVictim()
		c.expectImpaired(c.victim, "in its disk")
		r := registries{Rig: c.Rig}
		began := time.Now()
		r.register(c.victim, "first", 1)
		id := r.register(c.other, "second", 2)
		answer := r.ask(c.victim, fmt.Sprint("GET /schemas/ids/", id))
		if d := time.Since(began); !strings.HasPrefix(answer, "200") || d > 2*time.Second {
			t.Errorf("after %v: %s", d, answer)
		}
	})
}

func startSlowLeaderOfALongJob(t *testing.T) (*slowCluster, *orderCluster) {
	c := startSlow(t, rig.Options{})
	c.CreateTopic("jobs", nil, []int32{int32(c.victim), int32(c.other), int32(c.healthy)})
	time.Sleep(time.Second)
	queue := newOrderCluster(c.Rig, jobTimeoutSetting, "3600000")
	queue.live("x")
	queue.produce("a")
	queue.poll("x", 0)
	c.produce("t", []int{0, 1, 2})
	time.Sleep(30 * time.Second)
	slowParts["long link"](c)
	c.Until("an election in another topic", func() bool { return c.elections() > 0 })
	time.Sleep(10 * time.Second)
	return c, queue
}

func TestSlowLeaderKeepsALongJobUntilItEnds(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, queue := startSlowLeaderOfALongJob(t)
		if leader := c.LeaderOf("jobs", 0); leader != c.victim {
			t.Fatalf("broker %d leads the running job", leader)
		}
		queue.ack("x", kgo.AckAccept, 0)
		c.Until("another leader", func() bool { return c.LeaderOf("jobs", 0) != c.victim })
		queue.nothingFor("y", 10*time.Second)
	})
}

// The slow disk delays the metadata, so the victim learns of its successor after that one has stored a schema.
func TestSlowLeaderFindsTheSchemasOfItsSuccessor(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1, SchemaRegistry: true})
		c.CreateTopic("_schemas", map[string]string{"cleanup.policy": "compact"},
			[]int32{int32(c.victim), int32(c.other), int32(c.healthy)})
		c.produce("t", []int{0, 1, 2})
		time.Sleep(10 * time.Second)
		r := registries{Rig: c.Rig}
		r.register(c.victim, "first", 1)
		c.delayDisk(c.victim, 50*time.Millisecond)
		c.Must(c.SetDiskFault(rig.Disk{Node: c.victim, LogDir: cluster.MetadataDir}, faultdisk.Fault{Delay: time.Second}))
		c.Until("an election", func() bool { return c.elections() > 0 })
		id := r.register(c.other, "second", 2)
		if answer := r.ask(c.victim, fmt.Sprint("GET /schemas/ids/", id)); !strings.HasPrefix(answer, "200") {
			t.Error(answer)
		}
	})
}

func TestSlowBrokerStaysOutUnderANewController(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 3})
		c.impairVictim()
		c.Kill(c.active)
		time.Sleep(15 * time.Second)
		if d, n := c.longestWait(time.Minute), c.elections(); d > 10*time.Millisecond || n != 1 {
			t.Errorf("writes take %v after %d elections", d, n)
		}
	})
}

// A restart is the first thing that operators try, and repairs no disk or link.
func TestSlowBrokerIsFoundAgainAfterARestart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{})
		c.produce("t", []int{0, 1, 2})
		slowParts["long link"](c)
		c.Until("an election", func() bool { return c.elections() > 0 })
		c.Stop(c.victim)
		c.Restart(c.victim)
		time.Sleep(20 * time.Second)
		if d := c.longestWait(5 * time.Second); len(c.isr("t")) != 2 || d > 20*time.Millisecond {
			t.Errorf("the ISR is %v, and writes take %v", c.isr("t"), d)
		}
	})
}

func TestSlowBrokerActionChangesWithoutARestart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1}, slowAction, "report")
		c.impairVictim()
		c.expectNoChange()
		c.expectImpaired(c.victim, "a write takes 50 ms")
		if n := c.Logged("it keeps its leaderships with"); n != 1 {
			t.Errorf("%d log lines name the slow broker", n)
		}
		for _, step := range []struct {
			action         string
			isr, elections int
		}{{"leave-isr", 2, 1}, {"report", 3, 2}, {"act-on-stall", 3, 2}} {
			_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: slowAction, Value: &step.action}})
			c.Must(err)
			time.Sleep(10 * time.Second)
			if isr, n := c.isr("t"), c.elections(); len(isr) != step.isr || int(n) != step.elections {
				t.Errorf("%+v: the ISR is %v after %d elections", step, isr, n)
			}
		}
	})
}

// One broker has an older disk, and is in all ISRs.
func TestSlowBrokerInSyncBlocksNoRestart(t *testing.T) {
	t.Parallel()
	for _, action := range []string{defaultSlowAction(), "report"} {
		t.Run(action, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSlow(t, rig.Options{Controllers: 1}, slowAction, action, "gregor.http.listener", "127.0.0.1:0")
				c.CreateTopic("flushed", map[string]string{"flush.messages": "1"}, []int32{1, 2, 3})
				c.produce("flushed", []int{0})
				c.Must(c.SetDiskFault(rig.Disk{Node: c.victim}, faultdisk.Fault{SyncDelay: 40 * time.Millisecond}))
				time.Sleep(20 * time.Second)
				if n := c.elections(); n != 0 {
					t.Errorf("%d elections, want none", n)
				}
				c.expectRestartAllowed()
				c.expectReportOfSlowDisk()
			})
		})
	}
}

func (c *slowCluster) expectRestartAllowed() {
	c.T.Helper()
	if out, err := c.CommandAt(c.healthy, cli.ClusterCommand(), "wait", "--timeout", "30s"); err != nil {
		c.T.Errorf("cluster wait allows no stop: %v: %s", err, out)
	}
}

// expectReportOfSlowDisk checks the log, the metrics and doctor, which must also do all its other checks.
func (c *slowCluster) expectReportOfSlowDisk() {
	c.T.Helper()
	if c.Logged("it is slow, in its disk") == 0 {
		c.T.Error("no log line names the slow disk")
	}
	if page, _ := c.Metrics(c.victim); !strings.Contains(page, `gregor_broker_impaired{cause="slow_disk"} 1`) {
		c.T.Error("no metric shows the slow disk")
	}
	r := doctor.Examine(c.Ctx, &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}, c.Addrs(), func(int) {})
	if len(r.Findings) != 1 || r.Findings[0].Where != fmt.Sprint("broker ", c.victim) || !r.IsComplete() {
		c.T.Errorf("doctor has skipped %q, and finds:\n%v", r.Skipped, r)
	}
}

// The link delays the heartbeats of all other brokers, so only the controller can tell that its own node is slow.
func TestSlowControllerIsOnlyReportedByDefault(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{}, slowAction, defaultSlowAction())
		c.victim, c.healthy = c.healthy, c.victim
		c.produce("t", []int{0, 1, 2})
		slowParts["long link"](c)
		time.Sleep(30 * time.Second)
		c.expectNoChange()
		c.expectImpaired(c.victim, "probably in its network")
		if c.Logged("This controller resigns") > 0 {
			t.Error("the controller has resigned")
		}
	})
}

// Only the fsyncs of this disk are slow, which matters only if producers wait for them.
func TestSlowFsyncCountsOnlyWithFlushedTopics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		c.CreateTopic("flushed", map[string]string{"flush.messages": "1"}, []int32{1, 2, 3})
		c.produce("t", []int{0})
		c.Must(c.SetDiskFault(rig.Disk{Node: c.victim}, faultdisk.Fault{SyncDelay: 60 * time.Millisecond}))
		time.Sleep(15 * time.Second)
		c.expectNoChange()
		c.produce("flushed", []int{0})
		time.Sleep(15 * time.Second)
		c.expectImpaired(c.victim, "a write takes 60 ms")
	})
}

// The throttle of a reassignment lists the replicas in sync too, and is far below the producers' rate.
func TestSlowReplicaIsNotThrottled(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		c.throttle("t", 100)
		c.impairVictim()
		if d := c.longestWait(15 * time.Second); len(c.isr("t")) != 2 || d > 10*time.Millisecond {
			t.Errorf("the ISR is %v, and writes take %v", c.isr("t"), d)
		}
		c.delayDisk(c.victim, 0)
		time.Sleep(30 * time.Second)
		c.awaitReturn()
	})
}

func (c *slowCluster) throttle(topic string, bytesPerSecond int) {
	for _, side := range []string{"leader", "follower"} {
		_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: side + ".replication.throttled.rate", Value: new(fmt.Sprint(bytesPerSecond))}}, 1, 2, 3)
		c.Must(err)
		_, err = c.Admin.AlterTopicConfigs(c.Ctx, []kadm.AlterConfig{{Name: side + ".replication.throttled.replicas", Value: new("*")}}, topic)
		c.Must(err)
	}
}

// innocentDelays each delay the writes of a cluster with the links of setInnocentLinks, and end again.
var innocentDelays = map[string]func(c *slowCluster){
	"burst": func(c *slowCluster) {
		c.bytes.Store(int64(300_000 * c.every.Seconds()))
		time.Sleep(25 * time.Second)
		c.bytes.Store(1000)
	},
	"larger share": func(c *slowCluster) {
		client := c.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer client.Close()
		for range 70 {
			r := &kgo.Record{Topic: "t", Partition: int32(c.victim - 1), Value: make([]byte, 200_000)}
			c.Must(client.ProduceSync(c.Ctx, r).FirstErr())
		}
	},
	"pauses of a second": func(c *slowCluster) {
		for range 10 {
			c.stall(c.victim, time.Second, 4*time.Second)
		}
	},
	"all disks": func(c *slowCluster) {
		for _, unit := range []time.Duration{40 * time.Millisecond, 0} {
			for id := 1; id <= 3; id++ {
				c.delayDisk(id, time.Duration(id)*unit)
				time.Sleep(time.Second)
			}
			time.Sleep(25 * time.Second)
		}
	},
	"all links": func(c *slowCluster) {
		c.eachLink(func(a, b int) error { return c.SetLink(a, b, faultnet.Link{Latency: 100 * time.Millisecond}) })
		time.Sleep(25 * time.Second)
		c.setInnocentLinks()
	},
}

// setInnocentLinks makes the victim the first broker that a load delays.
func (c *slowCluster) setInnocentLinks() {
	c.setLinks(c.other, quickLink)
	c.setLinks(c.victim, faultnet.Link{Latency: time.Millisecond, BytesPerSecond: 250_000})
}

func TestSlowWritesWithAnInnocentCauseChangeNothing(t *testing.T) {
	t.Parallel()
	for name, delay := range innocentDelays {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startSlow(t, rig.Options{})
				c.setInnocentLinks()
				c.produce("t", []int{0, 1, 2})
				longest := make(chan time.Duration)
				go func() { longest <- c.longestWait(20 * time.Second) }()
				delay(c)
				if d := <-longest; d < 150*time.Millisecond {
					t.Errorf("writes have waited only %v", d)
				}
				time.Sleep(5 * time.Second)
				c.expectNoChange()
			})
		})
	}
}

func TestSlowDistantBrokerIsOnlyANote(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{})
		c.setLinks(c.victim, faultnet.Link{Latency: 70 * time.Millisecond})
		c.produce("t", []int{0, 1, 2})
		time.Sleep(20 * time.Second)
		c.expectNoChange()
		r := doctor.Examine(c.Ctx, &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}, c.Addrs(), func(int) {})
		if notes := fmt.Sprint(r.Notes); len(r.Findings) > 0 || !strings.Contains(notes, fmt.Sprintf("broker %d: writes", c.victim)) {
			t.Errorf("doctor finds %v, and notes %s", r.Findings, notes)
		}
	})
}

// Two of three disks are slow for three quarters of the time.
func TestSlowMajorityIsOnlyANote(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		c.produce("t", []int{0})
		for second := range 15 {
			d := time.Duration(min(second%4, 1)) * 60 * time.Millisecond
			c.delayDisk(2, d)
			c.delayDisk(3, d)
			time.Sleep(time.Second)
		}
		c.expectNoChange()
		r := doctor.Examine(c.Ctx, &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}, c.Addrs(), func(int) {})
		if notes := fmt.Sprint(r.Notes); len(r.Findings) > 0 || !strings.Contains(notes, "3: the append probe shows a lasting delay of up to 60 ms") {
			t.Errorf("doctor finds %v, and notes %s", r.Findings, notes)
		}
		if n := c.Logged("measures persistently high latency"); n != 2 {
			t.Errorf("%d brokers have logged a delay, want 2", n)
		}
	})
}

// A restarted broker fills its link with old records, and delays the partitions in which it is in sync again.
func TestSlowCatchUpChangesNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startSlow(t, rig.Options{Controllers: 1})
		c.CreateTopic("old", nil, []int32{int32(c.other), int32(c.victim), int32(c.healthy)})
		c.produce("t", []int{0, 1, 2})
		time.Sleep(10 * time.Second)
		c.Stop(c.victim)
		client := c.NewClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 100 {
			c.Must(client.ProduceSync(c.Ctx, &kgo.Record{Topic: "old", Value: make([]byte, 200_000)}).FirstErr())
		}
		c.setLinks(c.victim, faultnet.Link{Latency: 100 * time.Microsecond, BytesPerSecond: 400_000, Shared: true})
		c.Must(c.SetLink(c.victim, c.active, quickLink)) // late heartbeats would count as stalls
		c.Restart(c.victim)
		c.awaitReturn()
		if d := c.longestWait(20 * time.Second); d < 300*time.Millisecond {
			t.Errorf("writes have waited only %v", d)
		}
		time.Sleep(50 * time.Second)
		if n, m := c.elections(), c.Logged("because a follower is lagging"); n != 2 || m > 0 {
			t.Errorf("%d elections and %d changes of ISRs, want only those of the restart", n, m)
		}
	})
}
