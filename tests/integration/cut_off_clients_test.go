//go:build synctests

package integration

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
)

// stickyClient chooses brokers as librdkafka and Java do. It connects only where it has work, and sends its lookups to the
// broker that it has used last. It tries the next of three brokers only when that connection fails.
type stickyClient struct {
	*rig.Rig
	at     int
	open   map[int]*conn.Exchange
	closed int  // connections that a broker has ended
	hinted bool // the last write was refused by a broker that named itself as the leader
}

func newStickyClient(c *rig.Rig, bootstrap int) *stickyClient {
	return &stickyClient{Rig: c, at: bootstrap, open: map[int]*conn.Exchange{}}
}

// send returns nil if the connection fails. Its time limit is that of the real clients.
func (s *stickyClient) send(broker int, req kmsg.Request) kmsg.Response {
	ctx, cancel := context.WithTimeout(s.Ctx, 30*time.Second)
	defer cancel()
	if s.open[broker] == nil {
		nc, err := s.Dial(ctx, s.Addr(broker))
		if err != nil {
			return nil
		}
		s.T.Cleanup(func() { nc.Close() })
		s.open[broker] = conn.NewExchange(nc, "sticky")
	}
	resp, err := s.open[broker].Do(ctx, req)
	if err != nil {
		var slow net.Error
		if errors.As(err, &slow) && slow.Timeout() {
			s.T.Errorf("broker %d holds %s", broker, kmsg.NameForKey(req.Key()))
		}
		delete(s.open, broker)
		s.closed++
		return nil
	}
	s.at = broker
	return resp
}

func (s *stickyClient) lookUp(req kmsg.Request) kmsg.Response {
	time.Sleep(300 * time.Millisecond) // the backoff of real clients
	resp := s.send(s.at, req)
	if resp == nil {
		s.at = s.at%3 + 1
	}
	return resp
}

// leader returns -1 if the lookup fails.
func (s *stickyClient) leader(topic string) int {
	resp, ok := s.lookUp(&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).(*kmsg.MetadataResponse)
	if !ok || len(resp.Topics[0].Partitions) == 0 {
		return -1
	}
	return int(resp.Topics[0].Partitions[0].Leader)
}

func (s *stickyClient) write(topic string) bool {
	leader := s.leader(topic)
	return leader > 0 && s.writeAt(leader, topic)
}

func (s *stickyClient) writeAt(broker int, topic string) bool {
	r := kmsg.Record{Value: []byte("v")}
	r.Length = int32(len(r.AppendTo(nil)) - 1)
	b := kmsg.RecordBatch{Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: r.AppendTo(nil), FirstTimestamp: time.Now().UnixMilli()}
	raw := b.AppendTo(nil)
	b.Length, b.CRC = int32(len(raw)-12), int32(crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	resp, ok := s.send(broker, &kmsg.ProduceRequest{Version: 10, Acks: -1, TimeoutMillis: 20_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.AppendTo(nil)}}}}}).(*kmsg.ProduceResponse)
	if !ok {
		return false
	}
	got := resp.Topics[0].Partitions[0]
	hinted := got.CurrentLeader.LeaderID == int32(broker)
	if hinted && s.hinted { // the first write may have arrived before the end of the lease
		s.T.Errorf("broker %d keeps naming itself in refusals, after which librdkafka looks for no leader", broker)
	}
	s.hinted = hinted
	return got.ErrorCode == 0
}

// readAt returns the bytes of records from an offset on.
func (s *stickyClient) readAt(broker int, topic string, offset int64, epoch int32) (int, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = offset, epoch, 1<<20
	req.Version, req.MaxWaitMillis, req.MinBytes = 12, 100, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, ok := s.send(broker, req).(*kmsg.FetchResponse)
	if !ok {
		return 0, net.ErrClosed
	}
	got := resp.Topics[0].Partitions[0]
	return len(got.RecordBatches), kerr.ErrorForCode(got.ErrorCode)
}

func (s *stickyClient) listAt(broker int, topic string, timestamp int64) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.Topics = 7, []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}}}
	resp, ok := s.send(broker, req).(*kmsg.ListOffsetsResponse)
	if !ok {
		return net.ErrClosed
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// coordinator returns -1 if the lookup fails.
func (s *stickyClient) coordinator(group string) int {
	resp, ok := s.lookUp(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: group}).(*kmsg.FindCoordinatorResponse)
	if !ok {
		return -1
	}
	return int(resp.NodeID)
}

// startWithRecord starts three brokers. The first leads the topic t, which has one record on all of them, and the topic sole.
func startWithRecord(t *testing.T, controllers int, properties ...string) *rig.Rig {
	c := rig.Start(t, rig.Options{Nodes: 3, Controllers: controllers,
		Properties: rig.WithDefaults(nil, append(properties, "min.insync.replicas", "2", "offsets.topic.num.partitions", "1")...)})
	c.CreateTopic("t", nil, []int32{1, 2, 3})
	c.CreateTopic("sole", nil, []int32{1})
	s := newStickyClient(c, 1)
	c.Until("the first records", func() bool { return s.write("sole") && s.leader("t") == 1 })
	if !s.write("t") {
		t.Fatal("the record was refused")
	}
	return c
}

func TestCutOffLeaderSendsItsClientsOn(t *testing.T) {
	t.Parallel()
	cuts := map[string]func(c *rig.Rig, other int) error{
		"both ways": func(c *rig.Rig, other int) error { return c.Cut(1, other) },
		"outbound":  func(c *rig.Rig, other int) error { return c.CutOneWay(1, other) },
		"inbound":   func(c *rig.Rig, other int) error { return c.CutOneWay(other, 1) },
	}
	for name, cut := range cuts {
		for controllers, properties := range [][]string{{failureTimeout, "2000"}, nil} {
			t.Run(fmt.Sprint(name, controllers), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c := startWithRecord(t, controllers, properties...)
					producer, consumer := newStickyClient(c, 1), newStickyClient(c, 1)
					consumes := func() bool {
						leader := consumer.leader("t")
						if leader < 0 {
							return false
						}
						n, _ := consumer.readAt(leader, "t", 1, -1)
						return n > 0
					}
					for _, other := range c.IDs()[1:] {
						c.Must(cut(c, other))
					}
					if !rig.Within(30*time.Second, func() bool { return producer.write("t") }) {
						t.Fatal("the producer stays at the old leader")
					}
					if !rig.Within(30*time.Second, consumes) {
						t.Error("the consumer stays at the old leader")
					}
					time.Sleep(time.Minute)
					late := newStickyClient(c, 1)
					if !rig.Within(20*time.Second, func() bool { return late.write("t") }) {
						t.Error("a producer that starts at the old leader stays there")
					}
				})
			})
		}
	}
}

func TestCutOffCoordinatorSendsItsClientsOn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		old := -1
		c.Until("a coordinator", func() bool { old = newStickyClient(c, 1).coordinator("g"); return old > 0 })
		c.Must(c.Isolate(old))
		commits := func() bool {
			member := newStickyClient(c, old) // it always returns to the old coordinator
			next := member.coordinator("g")
			if next < 0 || next == old {
				return false
			}
			resp, ok := member.send(next, &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1,
				Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}}).(*kmsg.OffsetCommitResponse)
			return ok && resp.Topics[0].Partitions[0].ErrorCode == 0
		}
		if !rig.Within(20*time.Second, commits) {
			t.Error("the member finds no coordinator")
		}
	})
}

func TestCutOffTransactionCoordinatorRefusesAtOnce(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		c.CreateTopic("__transaction_state", nil, []int32{1, 2, 3})
		s := newStickyClient(c, 1)
		initialize := func() error {
			resp, ok := s.send(1, &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: new("x"), TransactionTimeoutMillis: 60_000}).(*kmsg.InitProducerIDResponse)
			if !ok {
				return net.ErrClosed
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		c.Await(initialize)
		c.Must(c.Isolate(1))
		c.Until("the end of the lease", func() bool { return errors.Is(s.listAt(1, "t", -1), kerr.NotLeaderForPartition) })
		time.Sleep(time.Second)
		for range 2 { // the first request that waits would be ended by the coordinator's own check of its lease
			began := time.Now()
			if err := initialize(); !errors.Is(err, kerr.NotCoordinator) {
				t.Errorf("InitProducerId ends after %v with %v", time.Since(began), err)
			}
		}
	})
}

// The old leader has no unread records, so only its lease can end the member's fetches.
func TestCutOffLeaderRefusesIdleShareConsumers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		c.ConfigureGroup("s", "share.auto.offset.reset", "earliest")
		member := c.NewClient(kgo.ShareGroup("s"), kgo.ConsumeTopics("t"))
		c.Until("the first record", func() bool { return member.PollFetches(c.Ctx).NumRecords() > 0 })
		c.Must(c.Isolate(1))
		producer := newStickyClient(c, 2)
		c.Until("a write at the new leader", func() bool { return producer.write("t") })
		ctx, cancel := context.WithTimeout(c.Ctx, 20*time.Second) // less than request.timeout.ms
		defer cancel()
		for got := false; !got; {
			if ctx.Err() != nil {
				t.Fatal("the member stays at the old leader")
			}
			got = slices.ContainsFunc(member.PollFetches(ctx).Records(), func(r *kgo.Record) bool { return r.Offset > 0 })
		}
	})
}

// The first batch of a transaction waits at the leader for the coordinator, which is on another broker.
func TestCutOffLeaderEndsTheWaitForTheTransactionCoordinator(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		c.CreateTopic("__transaction_state", nil, []int32{2, 3, 1})
		producer := c.NewClient(kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"), kgo.ProduceRequestTimeout(30*time.Second))
		commit := func(ctx context.Context) {
			c.Must(producer.BeginTransaction())
			c.Must(producer.ProduceSync(ctx, &kgo.Record{}).FirstErr())
			c.Must(producer.EndTransaction(ctx, kgo.TryCommit))
		}
		commit(c.Ctx)
		time.Sleep(time.Second) // the markers are written
		c.Must(c.Isolate(1))
		ctx, cancel := context.WithTimeout(c.Ctx, 20*time.Second) // less than request.timeout.ms
		defer cancel()
		commit(ctx)
	})
}

// The broker leads nothing, so it refuses nobody. It misses the election, and has no block of producer ids.
func TestCutOffBystanderSendsItsClientsOn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		c.CreateTopic("u", map[string]string{"min.insync.replicas": "1"}, []int32{1, 2})
		c.Until("broker 3 knows the topic", func() bool { return newStickyClient(c, 3).leader("u") == 1 })
		c.Must(c.Isolate(3))
		c.Stop(1)
		producer, idempotent := newStickyClient(c, 3), newStickyClient(c, 3)
		if !rig.Within(20*time.Second, func() bool { return producer.write("u") }) {
			t.Error("the producer does not learn of the new leader")
		}
		hasID := func() bool {
			resp, ok := idempotent.lookUp(&kmsg.InitProducerIDRequest{Version: 2}).(*kmsg.InitProducerIDResponse)
			return ok && resp.ErrorCode == 0
		}
		if !rig.Within(20*time.Second, hasID) {
			t.Error("the producer gets no id")
		}
	})
}

func TestCutOffFollowerSendsItsConsumersOn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1, failureTimeout, "2000")
		s := newStickyClient(c, 3)
		c.Await(func() error { _, err := s.readAt(3, "t", 1, 0); return err })
		c.Until("the record is committed on the follower", func() bool { n, _ := s.readAt(3, "t", 0, 0); return n > 0 })
		c.Must(c.Isolate(3))
		c.Until("a refusal at the end", func() bool {
			_, err := s.readAt(3, "t", 1, 0)
			return errors.Is(err, kerr.NotLeaderForPartition)
		})
		if n, err := s.readAt(3, "t", 0, 0); n == 0 {
			t.Errorf("the committed record is not served: %v", err)
		}
	})
}

func TestSurvivorServesWhatIsSafe(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 0)
		s := newStickyClient(c, 1)
		committed, err := s.readAt(1, "t", 0, 0)
		c.Must(err)
		c.Kill(2, 3)
		if s.writeAt(1, "t") { // it waits until the lease ends, and leaves a record that is not committed
			t.Fatal("a write was acknowledged")
		}
		c.Until("the end is refused", func() bool { return errors.Is(s.listAt(1, "t", -1), kerr.NotLeaderForPartition) })
		c.Must(s.listAt(1, "t", -2))
		if n, err := s.readAt(1, "t", 0, 0); n != committed || s.leader("t") != 1 {
			t.Errorf("%d of %d bytes are read (%v), or the reader loses its leader", n, committed, err)
		}
		for _, x := range []struct {
			what   string
			offset int64
			epoch  int32
		}{{"at the high watermark", 1, 0}, {"after the log end", 50, 0}, {"without an epoch", 0, -1}} {
			if _, err := s.readAt(1, "t", x.offset, x.epoch); !errors.Is(err, kerr.NotLeaderForPartition) {
				t.Errorf("a read %s: %v", x.what, err)
			}
		}
		if refused, tool := s.leader("t"), newStickyClient(c, 1).leader("t"); refused != -1 || tool != 1 {
			t.Errorf("the leader is %d for a refused client, and %d for a new one", refused, tool)
		}
		for epoch, want := range []error{nil, kerr.NotLeaderForPartition} {
			req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
				{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: int32(epoch)}}}}}
			resp := newStickyClient(c, 1).send(1, req).(*kmsg.OffsetForLeaderEpochResponse)
			if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !errors.Is(err, want) {
				t.Errorf("the end of epoch %d: %v", epoch, err)
			}
		}

		time.Sleep(30 * time.Second)
		mixed, written := newStickyClient(c, 1), 0
		for range 100 {
			if mixed.writeAt(1, "sole") {
				written++
			}
			mixed.leader("t")
		}
		if written < 98 || mixed.closed > 2 {
			t.Errorf("%d of 100 writes to the only replica succeed, and %d connections are closed", written, mixed.closed)
		}
		reader := c.NewClient(kgo.ConsumeTopics("t"))
		if fetches := reader.PollFetches(c.Ctx); fetches.NumRecords() != 1 {
			t.Errorf("franz-go reads %d records: %v", fetches.NumRecords(), fetches.Errors())
		}
	})
}

// Both other brokers keep fetching, so they have no newer metadata.
func TestClientsStayWhileOnlyControllersAreAway(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithRecord(t, 1)
		c.Kill(4)
		time.Sleep(15 * time.Second)
		s, leaders := newStickyClient(c, 1), []int{}
		for range 30 {
			leaders = append(leaders, s.leader("t"))
		}
		if s.closed > 0 || !slices.Equal(slices.Compact(leaders), []int{1}) || !s.write("t") {
			t.Errorf("%d connections were closed, and the leaders were %v", s.closed, leaders)
		}
	})
}
