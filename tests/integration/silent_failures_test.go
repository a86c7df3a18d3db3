//go:build synctests

package integration

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/doctor"
)

const failureTimeout = "gregor.failure.timeout.ms"

// silentCluster has three brokers that each lead one partition of the topic t, and of the coordinators' topics. Its
// clients give a request up soon and ask a healthy broker for the leaders, so their pauses are those of the cluster.
type silentCluster struct {
	*rig.Rig
	active, victim, other, healthy int // the last three are different brokers
	pace                           time.Duration

	mu      sync.Mutex
	last    map[string]time.Time // the latest success of each client
	longest map[string]time.Duration
}

func startSilent(t *testing.T, o rig.Options, properties ...string) *silentCluster {
	o.Nodes, o.Properties = 3, rig.WithDefaults(nil, append(properties, "min.insync.replicas", "2", "offsets.topic.num.partitions", "3", "transaction.state.log.num.partitions", "3")...)
	c := &silentCluster{Rig: rig.Start(t, o), pace: 100 * time.Millisecond, last: map[string]time.Time{}, longest: map[string]time.Duration{}}
	c.eachLink(func(a, b int) error { return c.SetLink(a, b, faultnet.Link{Latency: time.Millisecond}) })
	c.CreateTopic("t", nil, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	q, err := c.call(1, time.Minute, &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}})
	c.Must(err)
	c.active = int(q.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].LeaderID)
	c.victim, c.other, c.healthy = 1+c.active%3, 1+(c.active+1)%3, 1+(c.active+2)%3
	if o.Properties[failureTimeout] == "" {
		c.pace *= 3
	}
	return c
}

func (c *silentCluster) eachLink(f func(a, b int) error) {
	for _, a := range c.IDs() {
		for b := 1; b < a; b++ {
			c.Must(f(a, b))
		}
	}
}

func (c *silentCluster) call(broker int, limit time.Duration, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(c.Ctx, limit)
	defer cancel()
	nc, err := c.Dial(ctx, c.Addr(broker))
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	return conn.NewExchange(nc, "test").Do(ctx, req)
}

func (c *silentCluster) partition(p int) kmsg.MetadataResponseTopicPartition {
	resp, err := c.call(c.healthy, time.Minute, &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
	if err != nil || len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions) == 0 {
		return kmsg.MetadataResponseTopicPartition{}
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].Partitions[p]
}

// elections returns the number of changes of t's leaders.
func (c *silentCluster) elections() int32 {
	return c.partition(0).LeaderEpoch + c.partition(1).LeaderEpoch + c.partition(2).LeaderEpoch
}

func (c *silentCluster) write(p, bytes int, limit time.Duration) error {
	r := kmsg.Record{Value: make([]byte, bytes)}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: r.AppendTo(nil), FirstTimestamp: time.Now().UnixMilli()}
	raw := b.AppendTo(nil)
	b.Length, b.CRC = int32(len(raw)-12), int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	resp, err := c.call(int(c.partition(p).Leader), limit, &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(p), Records: b.AppendTo(nil)}}}}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// coordinate returns the response of a coordinator, or nil.
func (c *silentCluster) coordinate(kind int8, key string, req kmsg.Request) kmsg.Response {
	resp, err := c.call(c.healthy, c.pace, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: kind, CoordinatorKey: key})
	if err == nil {
		resp, _ = c.call(int(resp.(*kmsg.FindCoordinatorResponse).NodeID), c.pace, req)
	}
	return resp
}

func (c *silentCluster) commitOffset(group string) bool {
	r, ok := c.coordinate(0, group, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}).(*kmsg.OffsetCommitResponse)
	return ok && r.Topics[0].Partitions[0].ErrorCode == 0
}

// transactions returns a client whose transactions have all partitions. Each begins only when the previous one has its markers.
func (c *silentCluster) transactions(id string) func() bool {
	var p *kmsg.InitProducerIDResponse
	c.Until("a producer id", func() (ok bool) {
		p, ok = c.coordinate(1, id, &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: &id, TransactionTimeoutMillis: 60_000}).(*kmsg.InitProducerIDResponse)
		return ok && p.ErrorCode == 0
	})
	return func() bool {
		added, ok := c.coordinate(1, id, &kmsg.AddPartitionsToTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0, 1, 2}}}}).(*kmsg.AddPartitionsToTxnResponse)
		if !ok || added.Topics[0].Partitions[0].ErrorCode != 0 {
			return false
		}
		ended, ok := c.coordinate(1, id, &kmsg.EndTxnRequest{Version: 3, TransactionalID: id, ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, Commit: true}).(*kmsg.EndTxnResponse)
		return ok && ended.ErrorCode == 0
	}
}

// load starts a writer, a group and a transactional producer on each broker.
func (c *silentCluster) load() (stop func()) {
	ctx, cancel := context.WithCancel(c.Ctx)
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	c.T.Cleanup(stop)
	start := func(name string, step func() bool) {
		c.Until(name, step)
		c.succeeded(name)
		running.Go(func() {
			for tick := time.Tick(c.pace); ctx.Err() == nil; <-tick {
				if step() {
					c.succeeded(name)
				}
			}
		})
	}
	for p, key := range []string{"a", "b", "c"} {
		start("writes "+key, func() bool { return c.write(p, 1, c.pace) == nil })
		start("offsets "+key, func() bool { return c.commitOffset(key) })
		start("transactions "+key, c.transactions(key))
	}
	time.Sleep(time.Second)
	return stop
}

func (c *silentCluster) succeeded(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last, ok := c.last[name]; ok {
		c.longest[name] = max(c.longest[name], time.Since(last))
	}
	c.last[name] = time.Now()
}

// expectPauses checks the pauses since its last call.
func (c *silentCluster) expectPauses(limit time.Duration) {
	c.T.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var longest time.Duration
	for name, last := range c.last {
		pause := max(c.longest[name], time.Since(last))
		if longest = max(longest, pause); pause > limit {
			c.T.Errorf("%s paused for %v, want at most %v", name, pause, limit)
		}
	}
	c.T.Log("longest pause:", longest)
	clear(c.longest)
}

// expectImpaired checks that doctor names one broker as impaired.
func (c *silentCluster) expectImpaired(broker int, problem string) {
	c.T.Helper()
	found := doctor.Examine(c.Ctx, &conn.Dialer{Timeout: 10 * time.Second, Connect: c.Dial}, []string{c.Addr(c.healthy)}, func(int) {}).Findings
	found = slices.DeleteFunc(found, func(f doctor.Finding) bool { return f.State != doctor.BrokerImpaired })
	if text := fmt.Sprint(found); len(found) != 1 || !strings.Contains(text, fmt.Sprint("broker ", broker)) || !strings.Contains(text, problem) {
		c.T.Errorf("doctor finds %v, want broker %d and %q", found, broker, problem)
	}
}

func (c *silentCluster) freeze(node int) {
	c.Must(errors.Join(c.Isolate(node), c.Cut(node, faultnet.Clients)))
}

func (c *silentCluster) stall(node int, stands, runs time.Duration) {
	c.freeze(node)
	time.Sleep(stands)
	c.Must(c.Heal())
	time.Sleep(runs)
}

func (c *silentCluster) awaitReturn() {
	c.Until("all brokers lead and are in sync", func() bool {
		return !slices.ContainsFunc([]int{0, 1, 2}, func(p int) bool { return int(c.partition(p).Leader) != p+1 || len(c.partition(p).ISR) < 3 })
	})
}

// inEachLayout runs a test with the limit for a pause.
func inEachLayout(t *testing.T, test func(c *silentCluster, limit time.Duration)) {
	t.Parallel()
	for name, controllers := range map[string]int{"combined": 0, "split": 3} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				test(startSilent(t, rig.Options{Controllers: controllers}, failureTimeout, "2000"), 3*time.Second)
			})
		})
	}
	t.Run("defaults", func(t *testing.T) {
		rig.Run(t, func(t *testing.T) { test(startSilent(t, rig.Options{}), 12500*time.Millisecond) })
	})
}

func TestSilentFailuresPauseBriefly(t *testing.T) {
	t.Parallel()
	for name, strike := range map[string]func(*silentCluster){
		"frozen broker":          func(c *silentCluster) { c.freeze(c.victim) },
		"frozen controller":      func(c *silentCluster) { c.freeze(c.active) },
		"unreachable broker":     func(c *silentCluster) { c.Must(c.Firewall(c.victim)) },
		"unreachable controller": func(c *silentCluster) { c.Must(c.Firewall(c.active)) },
		"cut link":               func(c *silentCluster) { c.Must(c.Cut(c.victim, c.other)) },
		"one way":                func(c *silentCluster) { c.Must(c.CutOneWay(c.other, c.victim)) },
		"forgotten": func(c *silentCluster) {
			c.eachLink(func(a, b int) error { return c.StallConnections(a, b, time.Hour) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, func(c *silentCluster, limit time.Duration) {
				most, controllers := int32(1), c.Logged("is the active controller")
				if strings.HasSuffix(name, "controller") {
					c.healthy = c.other
					controllers++
				}
				if name == "forgotten" || c.healthy == c.other && c.active > 3 {
					most = 0
				}
				stop := c.load()
				strike(c)
				time.Sleep(limit * 3 / 2)
				c.expectPauses(limit)
				stop()
				time.Sleep(40 * time.Second) // longer than a probation
				if n, m := c.elections(), c.Logged("is the active controller"); n != most || m != controllers {
					c.T.Errorf("%d elections and %d active controllers, want %d and %d", n, m, most, controllers)
				}
				if n := c.Logged("Fencing a broker"); n > int(most) {
					c.T.Errorf("%d brokers were fenced", n)
				}
				if name == "unreachable broker" {
					c.expectImpaired(c.victim, "cannot connect to it")
				}
				c.Must(c.Heal())
				c.awaitReturn()
			})
		})
	}
}

func TestSilentSecondCausesNoElection(t *testing.T) {
	inEachLayout(t, func(c *silentCluster, _ time.Duration) {
		controllers := c.Logged("is the active controller")
		for _, node := range []int{c.victim, c.active} {
			for i := range 8 {
				c.stall(node, time.Second, time.Duration(500+70*i)*time.Millisecond)
			}
		}
		if c.elections() > 0 || c.Logged("is the active controller") > controllers || c.Logged("Shrinking the ISR") > 0 {
			c.T.Error("a leader or an ISR has changed")
		}
	})
}

func TestSilentMostOfTheTime(t *testing.T) {
	inEachLayout(t, func(c *silentCluster, limit time.Duration) {
		stalls := func(n int) {
			for range n {
				c.stall(c.victim, 4*time.Second, 200*time.Millisecond)
			}
		}
		c.load()() // creates the topics of the coordinators
		clear(c.last)
		stalls(5)
		stop := c.load()
		stalls(2)
		c.expectPauses(limit / 3)
		stop()
		stalls(10)
		if n, isr := c.elections(), c.partition(c.healthy-1).ISR; n != 1 || len(isr) != 2 {
			c.T.Errorf("%d elections and the ISR %v, want one election and no broker %d", n, isr, c.victim)
		}
		c.expectImpaired(c.victim, "stalls")
		c.Kill(c.other) // now the partitions need the impaired broker
		if !rig.Within(5*time.Second, func() bool { return c.write(c.other-1, 1, time.Second) == nil }) {
			c.T.Error("the impaired broker does not take the place of a dead one")
		}
		c.Restart(c.other)
		c.awaitReturn()
	})
}

func TestSilentDeadlinesSpareSlowLinks(t *testing.T) {
	inEachLayout(t, func(c *silentCluster, _ time.Duration) {
		c.eachLink(func(a, b int) error {
			return c.SetLink(a, b, faultnet.Link{Latency: 20 * time.Millisecond, BytesPerSecond: 80_000})
		})
		c.Must(c.write(0, 1_000_000, 14*time.Second))
		if c.elections() > 0 || len(c.partition(0).ISR) < 3 {
			c.T.Error("a leader or an ISR has changed")
		}
	})
}

// A leader that is cut off must refuse the writes that wait before it is replaced, whichever nodes have the setting.
func TestSilentLeaderRefusesBeforeItIsReplaced(t *testing.T) {
	t.Parallel()
	short, own := map[string]string{failureTimeout: "2000"}, map[string]string{failureTimeout: "2000", "broker.session.timeout.ms": "6000"}
	idle := func(ms string) map[string]string {
		return map[string]string{failureTimeout: "2000", "metadata.max.idle.interval.ms": ms}
	}
	for name, x := range map[string]struct {
		victim, others map[string]string
		from, to       time.Duration // of the election, in seconds
	}{
		"all":          {short, short, 1, 3},
		"only it":      {short, nil, 1, 4},
		"only others":  {nil, short, 7, 12},
		"own timeouts": {own, own, 5, 9},
		"no NoOps":     {idle("0"), short, 7, 12},
		"rare NoOps":   {idle("2000"), short, 5, 9},
	} {
		for victim := 1; victim <= 2; victim++ { // node 1 is the first active controller
			t.Run(fmt.Sprint(name, victim), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c := startSilent(t, rig.Options{NodeProperties: map[int]map[string]string{victim: x.victim, 3 - victim: x.others, 3: x.others}})
					c.healthy = 3
					c.Await(func() error { return c.write(victim-1, 1, time.Second) })
					c.Must(c.Isolate(victim))
					began := time.Now()
					if err := c.write(victim-1, 1, time.Minute); !errors.Is(err, kerr.RequestTimedOut) || c.elections() > 0 {
						t.Errorf("the write ends after %v and %d elections with %v", time.Since(began), c.elections(), err)
					}
					if err := c.write(victim-1, 1, time.Minute); !errors.Is(err, kerr.NotLeaderForPartition) {
						t.Errorf("the next write gets %v", err)
					}
					c.Until("an election", func() bool { return c.elections() > 0 })
					if d := time.Since(began); d < x.from*time.Second || d > x.to*time.Second {
						t.Errorf("the leader is replaced after %v", d)
					}
					c.Must(c.Heal())
				})
			})
		}
	}
}

func TestSilentCoordinatorEndsItsWaits(t *testing.T) {
	inEachLayout(t, func(c *silentCluster, limit time.Duration) {
		c.Until("a transaction", c.transactions("c")) // in partition 0
		coordinator := c.LeaderOf("__transaction_state", 0)
		time.Sleep(time.Second)
		c.Must(c.Isolate(coordinator))
		resp, err := c.call(coordinator, limit, &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: new("c"), TransactionTimeoutMillis: 60_000})
		c.Must(errors.Join(err, c.Heal()))
		if err := kerr.ErrorForCode(resp.(*kmsg.InitProducerIDResponse).ErrorCode); err != kerr.CoordinatorNotAvailable {
			c.T.Errorf("the coordinator answers %v", err)
		}
	})
}
