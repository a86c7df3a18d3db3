package integration

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/node/faultnet"
	"github.com/gregorbroker/gregor/tests/rig"
)

const longTrip = 40 * time.Millisecond

// farCluster has the same round trip between all its nodes, and none to the clients.
type farCluster struct {
	*rig.Rig
	trip time.Duration
}

func startFar(t *testing.T, trip time.Duration, o rig.Options, more ...kgo.Opt) farCluster {
	c := rig.Start(t, o, append(more, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(100))...)
	for a := 1; a <= o.Nodes+o.Controllers; a++ {
		for b := 1; b < a; b++ {
			c.Must(c.SetLink(a, b, faultnet.Link{Latency: trip / 2}))
		}
	}
	return farCluster{c, trip}
}

// expectTrips checks a duration. Real time would say nothing.
func (c farCluster) expectTrips(what string, took time.Duration, most float64) {
	c.T.Helper()
	trips := float64(took) / float64(c.trip)
	if c.T.Logf("%s: %.2f round trips", what, trips); trips > most && bubble.ClockPassesLocks {
		c.T.Errorf("want at most %g", most)
	}
}

// write sends n records to a partition of topic t, one in each interval. It returns the sorted times until their acknowledgements.
func (c farCluster) write(partition int32, n, size int, interval time.Duration) []time.Duration {
	cl, took, value := c.Client, make([]time.Duration, n), make([]byte, size)
	var all sync.WaitGroup
	all.Add(n)
	for i := range took {
		start := time.Now()
		cl.Produce(c.Ctx, &kgo.Record{Topic: "t", Partition: partition, Value: value}, func(_ *kgo.Record, err error) {
			if took[i] = time.Since(start); err != nil {
				c.T.Error(err)
			}
			all.Done()
		})
		time.Sleep(interval)
	}
	all.Wait()
	slices.Sort(took)
	return took
}

func TestRoundTripsOfLargeWrites(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, longTrip, rig.Options{Nodes: 3})
		c.CreateTopic("t", nil, []int32{1, 2, 3})
		c.write(0, 8, 990_000, 0)
		c.expectTrips("30 MB", slices.Max(c.write(0, 30, 990_000, 0)), 6) // 30 with one response at a time
	})
}

func TestRoundTripsOfSmallWrites(t *testing.T) {
	for _, trip := range []time.Duration{2 * time.Millisecond, longTrip} {
		t.Run(trip.String(), func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startFar(t, trip, rig.Options{Nodes: 3, NodeProperties: map[int]map[string]string{2: {"broker.rack": "b"}}, Properties: map[string]string{
					"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector", "replica.lag.time.max.ms": "1000"}})
				c.CreateTopic("t", nil, []int32{1, 2, 3})
				c.write(0, 3, 10, time.Second)
				c.expectTrips("frequent writes", slices.Max(c.write(0, 200, 10, trip/17)), 1.2)
				consumer := c.NewClient(kgo.ConsumeTopics("t"), kgo.Rack("b"))
				c.Must(consumer.PollFetches(c.Ctx).Err())
				took := c.write(0, 300, 10, trip*3/10)
				c.expectTrips("with a consumer at a follower", slices.Max(took), 1.2)
				if took[0] < trip {
					t.Errorf("a write was acknowledged after %v, so without the followers", took[0])
				}
			})
		})
	}
}

// A partition with a backlog must not fill a slow link for long.
func TestRoundTripsOnASlowLink(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, longTrip, rig.Options{Nodes: 2, Controllers: 1})
		c.Must(c.SetLink(1, 2, faultnet.Link{Latency: longTrip / 2, BytesPerSecond: 1 << 20}))
		c.CreateTopic("t", nil, []int32{1, 2}, []int32{1, 2})
		c.write(1, 1, 10, 0)
		c.Client = c.NewClient(kgo.RequiredAcks(kgo.LeaderAck()))
		c.write(0, 10, 990_000, 0)
		c.Client = c.NewClient()
		c.expectTrips("behind 10 s of records", slices.Max(c.write(1, 5, 10, time.Second)), 75)
	})
}

func TestRoundTripsOfIdlePartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const partitions = 5000
		c := startFar(t, longTrip, rig.Options{Nodes: 2, Controllers: 1})
		c.CreateTopic("t", nil, slices.Repeat([][]int32{{1, 2}}, partitions)...)
		cl := c.NewClient(kgo.ManualFlushing())
		writeAll := func() time.Duration {
			start, all := time.Now(), kgo.AbortingFirstErrPromise(cl)
			for p := range int32(partitions) {
				cl.Produce(c.Ctx, &kgo.Record{Topic: "t", Partition: p}, all.Promise())
			}
			c.Must(cl.Flush(c.Ctx))
			c.Must(all.Err())
			return time.Since(start)
		}
		c.expectTrips("new partitions", writeAll(), 15)
		time.Sleep(65 * time.Second)
		c.expectTrips("idle partitions", writeAll(), 3)
	})
}

func TestRoundTripsOfAdminRequests(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, longTrip, rig.Options{Nodes: 1, Controllers: 3})
		c.CreateTopic("first", nil, []int32{1})
		shared := c.Client.SeedBrokers()[0]
		// together sends the requests in order, and without waiting for responses.
		together := func(to func() *kgo.Broker, reqs ...kmsg.Request) []kmsg.Response {
			var all sync.WaitGroup
			resps, errs := make([]kmsg.Response, len(reqs)), make([]error, len(reqs))
			for i, req := range reqs {
				b := to()
				all.Go(func() { resps[i], errs[i] = b.Request(c.Ctx, req) })
				time.Sleep(longTrip / 100)
			}
			all.Wait()
			for _, err := range errs {
				c.Must(err)
			}
			return resps
		}
		one := func() *kgo.Broker { return shared }
		created := func(r kmsg.Response) error {
			return kerr.ErrorForCode(r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		}
		for name, to := range map[string]func() *kgo.Broker{"one": one, "many": func() *kgo.Broker { return c.NewClient().SeedBrokers()[0] }} {
			var reqs []kmsg.Request
			for i := range 30 {
				reqs = append(reqs, rig.CreateRequest(fmt.Sprint(name, i), 1))
			}
			start := time.Now()
			for _, r := range together(to, reqs...) {
				c.Must(created(r))
			}
			c.expectTrips("connections: "+name, time.Since(start), 6)
		}
		if !bubble.ClockPassesLocks {
			return // only virtual time fixes the order of the goroutines
		}
		c.Kill(2, 3, 4) // the requests are repeated, each at its own times
		var restart sync.WaitGroup
		defer restart.Wait()
		restart.Go(func() { time.Sleep(time.Second); c.Restart(2, 3, 4) })
		var reqs []kmsg.Request
		for i := range 8 {
			name := []string{"a.b", "a_b"}[i%2]
			reqs = append(reqs, rig.CreateRequest(name, 1), rig.CreateRequest(fmt.Sprint("other", i), 1),
				&kmsg.DeleteTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}})
		}
		for r := range slices.Chunk(together(one, reqs...), 3) {
			c.Must(created(r[0]))
			c.Must(kerr.ErrorForCode(r[2].(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode))
		}
	})
}

// The leader cannot know where a response ends if compaction has removed batches. The copy is complete nevertheless, and obeys a throttle.
func TestStreamCopiesALogWithGaps(t *testing.T) {
	for _, throttled := range []string{"none", "leader", "follower"} {
		t.Run(throttled, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				const keys, size, rate = 40, 2000, 10_000
				c := startFar(t, longTrip, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"replica.fetch.max.bytes": "5000", "log.cleaner.backoff.ms": "500"}})
				settings := map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
				if throttled != "none" {
					settings[throttled+".replication.throttled.replicas"] = "*"
					_, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: throttled + ".replication.throttled.rate", Value: new(fmt.Sprint(rate))}}, 1, 2)
					c.Must(err)
				}
				c.CreateTopic("t", settings, []int32{1})
				for i := range 2 * keys {
					c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i%2*i), Value: make([]byte, size)}).FirstErr())
					time.Sleep(100 * time.Millisecond)
				}
				start := time.Now()
				_, err := c.Admin.AlterPartitionAssignments(c.Ctx, kadm.AlterPartitionAssignmentsReq{"t": {0: {2}}})
				c.Must(err)
				c.Until("the move", func() bool { return c.LeaderOf("t", 0) == 2 })
				least := keys * size / rate * time.Second
				if throttled != "none" && time.Since(start) < least*3/4 {
					t.Errorf("the move took only %v", time.Since(start))
				}
				c.expectTrips("the move", time.Since(start), float64(2*least/longTrip))
				seen, total, consumer := map[string]bool{}, 0, c.NewClient(kgo.ConsumeTopics("t"))
				for !seen[fmt.Sprint(2*keys-1)] {
					fetches := consumer.PollFetches(c.Ctx)
					c.Must(fetches.Err())
					fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Key)], total = true, total+1 })
				}
				if len(seen) != keys+1 || total == 2*keys {
					t.Errorf("the copy has %d keys in %d records", len(seen), total)
				}
			})
		})
	}
}

// The follower's disk is slower than the responses arrive. It keeps up, and has each acknowledged record after a power cut.
func TestStreamWaitsForTheFollowersFlush(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, longTrip, rig.Options{Nodes: 2, Controllers: 1})
		c.CreateTopic("t", map[string]string{"flush.messages": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
		c.write(0, 3, 10, time.Second)
		c.Must(c.SetDiskFault(rig.Disk{Node: 2, LogDir: 1}, faultdisk.Fault{Delay: longTrip / 10}))
		c.expectTrips("writes with flushes", slices.Max(c.write(0, 200, 10, longTrip/8)), 2.5)
		var acknowledged atomic.Int64
		cl := c.NewClient()
		for acknowledged.Load() < 230 && c.Ctx.Err() == nil {
			cl.Produce(c.Ctx, &kgo.Record{Topic: "t"}, func(r *kgo.Record, err error) {
				if err == nil {
					acknowledged.Store(r.Offset + 1)
				}
			})
			time.Sleep(longTrip / 8)
		}
		c.PowerOff(1, 2)
		cl.Close()
		c.Restart(2)
		c.Await(func() error {
			ends, err := c.Admin.ListEndOffsets(c.Ctx, "t")
			if end, _ := ends.Lookup("t", 0); err == nil && end.Offset < acknowledged.Load() {
				return fmt.Errorf("the follower has %d of %d acknowledged records", end.Offset, acknowledged.Load())
			}
			return err
		})
	})
}

// A follower interrupts its stream to log in again, and keeps its connection.
func TestStreamContinuesAfterLogins(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startFar(t, longTrip, rig.Options{Nodes: 2, Controllers: 1, Users: []rig.User{{Name: "u", Password: "secret"}},
			Properties: map[string]string{"listener.name.internal.plain.connections.max.reauth.ms": "3000"}}, kgo.SASL(rig.Scram256("u", "secret")))
		c.CreateTopic("t", nil, []int32{1, 2})
		c.write(0, 1, 10, 0)
		took := c.write(0, 400, 10, longTrip*6/10)
		c.expectTrips("most writes", took[len(took)*8/10], 1.2)
		c.expectTrips("writes during a login", slices.Max(took), 6)
		if c.Logged("Closed connection") > 0 || slices.Max(took) < 2*longTrip {
			t.Error("the follower has not logged in on its connection")
		}
	})
}
