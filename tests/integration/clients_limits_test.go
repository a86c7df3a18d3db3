package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/conn"
	"github.com/gregorbroker/gregor/tests/rig"
)

const stateLimit = "gregor.client.state.max.bytes"

func ofTable(metric, table string) string {
	return fmt.Sprintf("gregor_client_state_%s{table=%q}", metric, table)
}

// tenant sends each request to one broker, with a new client id of its own family.
type tenant struct {
	c      *rig.Rig
	name   string
	broker int
}

func (a tenant) ask(n int, req kmsg.Request) kmsg.Response {
	cl := a.c.NewClient(kgo.ClientID(fmt.Sprint(a.name, "-", n)))
	defer cl.Close()
	resp, err := cl.Broker(a.broker).Request(a.c.Ctx, req)
	a.c.Must(err)
	return resp
}

// produce sends a batch of the producer n.
func (a tenant) produce(topic [16]byte, n int, sequence int32) (offset int64, err error) {
	w := batch.NewBuilder(batch.Options{Producer: &batch.Producer{ID: int64(n), Sequence: sequence}})
	w.Append(1000, nil, nil, nil)
	records, err := w.Bytes()
	a.c.Must(err)
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{
		{TopicID: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}}}
	p := a.ask(n, req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

func (a tenant) commit(topic [16]byte, n int) int16 {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = fmt.Sprint(a.name, "-", n)
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "orders", TopicID: topic, Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
	return a.ask(n, req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

// untilRefused creates the entries 1, 2 and so on, and returns how many were accepted.
func untilRefused(c *rig.Rig, refusal error, create func(n int) error) (accepted int) {
	c.Await(func() error { return create(1) })
	for n := 2; n < 100; n++ {
		err := create(n)
		if errors.Is(err, refusal) {
			return n - 1
		}
		c.Must(err)
	}
	c.T.Fatal("nothing was refused")
	return 0
}

func setOnAllBrokers(c *rig.Rig, key, value string) {
	results, err := c.Admin.AlterBrokerConfigs(c.Ctx, []kadm.AlterConfig{{Name: key, Value: &value}})
	c.Must(err)
	c.Must(results[0].Err)
}

func TestTooManyProducersStopOnlyTheirApplication(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Nodes: 3, Properties: map[string]string{stateLimit: "9600", "auto.leader.rebalance.enable": "false"}})
		topic := c.CreateTopic("orders", nil, []int32{1, 2, 3})
		careless := tenant{c, "careless", 1}
		create := func(n int) error {
			_, err := careless.produce(topic, 1e6+n, 0)
			return err
		}
		if n := untilRefused(c, kerr.NotEnoughReplicas, create); n != 41 {
			t.Fatalf("%d producers were accepted, want 40 and one from the reserve", n)
		}
		time.Sleep(time.Minute) // the idle logs drop their states from memory, which must not make room
		wantSeries(c, series{ofTable("entries", "producers"): 3 * 41, ofTable("refusals_total", "producers"): 1}, 1, 2, 3)
		if !strings.Contains(c.LogText(), "client id careless-*") {
			t.Error("the log does not name the application")
		}

		// The next leader loads far more producers than its limit, and knows no owner.
		setOnAllBrokers(c, stateLimit, "4000")
		wantSeries(c, series{ofTable("limit_bytes", "producers"): 3 * 4000}, 1, 2, 3)
		c.Restart(2)
		c.Restart(3)
		c.Restart(1)
		c.Must(c.NewClient(kgo.ClientID("shop")).ProduceSync(c.Ctx, &kgo.Record{}).FirstErr())
		careless.broker = c.LeaderOf("orders", 0)
		if n := untilRefused(c, kerr.NotEnoughReplicas, create); n != 42 {
			t.Errorf("%d batches were accepted, want 41 retries and one from the reserve", n)
		}
		if offset, err := careless.produce(topic, 1e6+1, 1); offset != 43 || err != nil {
			t.Errorf("a known producer continues at offset %d, %v; want 43, without duplicates", offset, err)
		}

		// A client repeats a refused batch until states have expired.
		stored := make(chan error, 1)
		c.NewClient(kgo.ClientID("careless-0")).Produce(c.Ctx, &kgo.Record{}, func(_ *kgo.Record, err error) { stored <- err })
		c.Until("the client is refused", func() bool { return scrape(c, careless.broker)[ofTable("refusals_total", "producers")] > 1 })
		setOnAllBrokers(c, "producer.id.expiration.ms", "1")
		c.Must(<-stored)
		wantSeries(c, series{ofTable("bytes", "producers"): 0}, 1, 2, 3)
	})
}

// A quota can keep a producer's second batch in the socket until long after the first one was refused.
func TestNoBatchOvertakesThatOfOneProducerTooMany(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Properties: map[string]string{stateLimit: "2400"}})
		topic, careless := c.CreateTopic("orders", nil, []int32{1}), tenant{c, "careless", 1}
		var refused int
		untilRefused(c, kerr.NotEnoughReplicas, func(n int) error {
			refused = 1e6 + n
			_, err := careless.produce(topic, refused, 0)
			return err
		})
		setOnAllBrokers(c, stateLimit, "-1")
		time.Sleep(20 * time.Second)
		if _, err := careless.produce(topic, refused, 1); !kerr.IsRetriable(err) {
			t.Fatalf("the second batch got %v, want an error after which the client begins with the first", err)
		}
		_, first := careless.produce(topic, refused, 0)
		_, second := careless.produce(topic, refused, 1)
		c.Must(errors.Join(first, second))
	})
}

// The sleeps stand for the pauses of a quota.
func TestNoBatchOvertakesARefusedOneDuringPauses(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3})
		topic, app := c.CreateTopic("orders", map[string]string{"min.insync.replicas": "2"}, []int32{1, 2}), tenant{c, "app", 1}
		send := func(producer int, sequence int32, want error) {
			t.Helper()
			if _, err := app.produce(topic, producer, sequence); !errors.Is(err, want) {
				t.Fatalf("producer %d, sequence %d: got %v, want %v", producer, sequence, err, want)
			}
		}
		const other, retrying, givingUp = 1e6, 1e6 + 1, 1e6 + 2
		send(other, 0, nil)
		c.Stop(2)
		time.Sleep(time.Second)
		send(retrying, 0, kerr.NotEnoughReplicas)
		send(givingUp, 0, kerr.NotEnoughReplicas)
		c.Restart(2)
		for _, sequence := range []int32{1, 2} {
			time.Sleep(20 * time.Second)
			send(retrying, sequence, kerr.NotEnoughReplicas)
		}
		for sequence := range int32(3) {
			send(retrying, sequence, nil)
		}
		send(givingUp, 1, kerr.NotEnoughReplicas)
		send(givingUp, 1, nil)
	})
}

// startCoordinators starts one node with the topic orders, and makes it create the internal topics.
func startCoordinators(t *testing.T, properties map[string]string) (*rig.Rig, [16]byte) {
	c := startMonitored(t, rig.Options{Properties: properties})
	c.Await(func() error {
		return errors.Join(c.Admin.FindGroupCoordinators(c.Ctx, "g").Error(), c.Admin.FindTxnCoordinators(c.Ctx, "t").Error())
	})
	return c, c.CreateTopic("orders", nil, []int32{1})
}

func TestCoordinatorsRefuseOnlyTheCarelessApplication(t *testing.T) {
	for name, x := range map[string]struct {
		table  string
		create func(a tenant, topic [16]byte, n int) int16
	}{
		"commits": {"groups", tenant.commit},
		"transactions": {"transactional-ids", func(a tenant, _ [16]byte, n int) int16 {
			req := kmsg.NewPtrInitProducerIDRequest()
			req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprint(a.name, n)), 1000
			return a.ask(n, req).(*kmsg.InitProducerIDResponse).ErrorCode
		}},
		"classic members": {"members", func(a tenant, _ [16]byte, n int) int16 {
			req := &kmsg.JoinGroupRequest{Group: a.name, SessionTimeoutMillis: 10_000, ProtocolType: "test",
				Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}}}
			if code := a.ask(n, req).(*kmsg.JoinGroupResponse).ErrorCode; code != kerr.MemberIDRequired.Code {
				return code
			}
			return 0
		}},
		"share members": {"members", func(a tenant, _ [16]byte, n int) int16 {
			req := &kmsg.ShareGroupHeartbeatRequest{GroupID: a.name, MemberID: fmt.Sprint(n), SubscribedTopicNames: []string{"orders"}}
			return a.ask(n, req).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
		}},
	} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c, topic := startCoordinators(t, map[string]string{stateLimit: "10000"})
				create := func(name string, n int) error { return kerr.ErrorForCode(x.create(tenant{c, name, 1}, topic, n)) }
				n := untilRefused(c, kerr.CoordinatorLoadInProgress, func(n int) error { return create("careless", n) })
				c.Must(create("shop", 1))
				wantSeries(c, series{ofTable("entries", x.table): float64(n + 1), ofTable("refusals_total", x.table): 1}, 1)
				if x.table == "members" {
					wantSeries(c, series{ofTable("bytes", x.table): 0}, 1) // their sessions end
					return
				}
				c.Must(create("careless", 1))
				c.Restart(1)
				wantSeries(c, series{ofTable("entries", x.table): float64(n + 1)}, 1)
				c.Await(func() error { return create("shop", 2) })
			})
		})
	}
}

// Five careless applications use up the share of their address, as behind NAT.
func TestApplicationWithoutStateIsAdmitted(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, topic := startCoordinators(t, map[string]string{stateLimit: "100000"})
		for _, name := range []string{"one", "two", "three", "four", "five"} {
			untilRefused(c, kerr.CoordinatorLoadInProgress, func(n int) error {
				return kerr.ErrorForCode(tenant{c, name, 1}.commit(topic, n))
			})
		}
		c.Must(kerr.ErrorForCode(tenant{c, "shop", 1}.commit(topic, 1)))
	})
}

func TestPartitionsOfQueuesCountForTheirCreator(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const groupBytes, partitionBytes, partitions = 3000 + len("careless01"), 1000, 20
		c, _ := startCoordinators(t, map[string]string{stateLimit: fmt.Sprint(16 * (groupBytes + partitions*partitionBytes)), "gregor.topic.undelete.ms": "0"})
		c.CreateTopic("jobs", nil, slices.Repeat([][]int32{{1}}, partitions)...)
		join := func(name string, n int) error {
			req := &kmsg.ShareGroupHeartbeatRequest{GroupID: fmt.Sprintf("%8s%02d", name, n), MemberID: "m", SubscribedTopicNames: []string{"jobs"}}
			return kerr.ErrorForCode(tenant{c, name, 1}.ask(n, req).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode)
		}
		if n := untilRefused(c, kerr.CoordinatorLoadInProgress, func(n int) error { return join("careless", n) }); n != 17 {
			t.Fatalf("%d queues were accepted, want 16 and one from the reserve", n)
		}
		c.Must(join("careless", 1)) // this queue needs no new state
		c.Must(join("shop", 1))
		wantQueues := func(queues, partitions int) {
			t.Helper()
			wantSeries(c, series{ofTable("bytes", "groups"): float64(queues * (groupBytes + partitions*partitionBytes))}, 1)
		}
		wantQueues(18, partitions)
		c.Restart(1)
		wantQueues(18, partitions)
		c.Await(func() error { // until its member's session ends
			_, err := c.Admin.DeleteGroup(c.Ctx, "careless01")
			return err
		})
		wantQueues(17, partitions)
		_, err := c.Admin.DeleteTopic(c.Ctx, "jobs")
		c.Must(err)
		wantQueues(17, 0)
	})
}

func TestAbandonedGroupsDoNotFillTheMetrics(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, topic := startCoordinators(t, map[string]string{"gregor.metrics.groups.max": "2"})
		c.Until("the first commit", func() bool { return tenant{c, "shop", 1}.commit(topic, 1) == 0 })
		for n := range 5 {
			time.Sleep(2 * time.Millisecond) // the commits get different times
			c.Must(kerr.ErrorForCode(tenant{c, "careless", 1}.commit(topic, n)))
		}
		lag := func(group string) string {
			return fmt.Sprintf(`kafka_consumergroup_lag_sum{consumergroup=%q,topic="orders"}`, group)
		}
		wantSeries(c, series{lag("shop-1"): 0, lag("careless-4"): 0, lag("careless-3"): absent, `gregor_metrics_groups_omitted{kind="consumer"}`: 4}, 1)
	})
}

// With acks=all, the pause of a quota begins while the connection already waits for its next request.
func TestThrottledProducersDoNotStopOthers(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 3, Properties: map[string]string{"queued.max.request.bytes": "1000000", "socket.request.max.bytes": "1000000"}})
		c.CreateTopic("t", nil, []int32{1, 2})
		_, err := c.Admin.AlterClientQuotas(c.Ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("bulk")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}}}})
		c.Must(err)
		bulk, err := conn.Dial(c.Ctx, func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, c.Addr(1)) }, "bulk")
		c.Must(err)
		defer bulk.Close()
		large := produceRequest(t, 900_000)
		large.Acks = -1
		c.Until("the quota applies", func() bool {
			resp, err := bulk.Do(c.Ctx, large)
			return err == nil && resp.(*kmsg.ProduceResponse).ThrottleMillis > 0
		})
		go bulk.Do(c.Ctx, large)
		time.Sleep(100 * time.Millisecond) // the request arrives
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: make([]byte, 900_000)}).FirstErr())
	})
}

func TestAuditLogRetention(t *testing.T) {
	for retention, want := range map[string]float64{"-1": 2, "86400000": 1} {
		t.Run(retention, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "audit.log")
				for _, suffix := range []string{".19900101T000000Z-000000000001", ".29990101T000000Z-000000000002", ".1"} {
					rig.Must(t, os.WriteFile(file+suffix, []byte("\n"), 0o600))
				}
				c := startMonitored(t, rig.Options{Properties: map[string]string{"gregor.audit.log.file": file, "gregor.audit.log.retention.ms": retention}})
				wantSeries(c, series{"gregor_audit_log_rotated_bytes": want}, 1)
				if left, _ := filepath.Glob(file + ".*"); len(left) != int(want)+1 { // the file of logrotate stays
					t.Errorf("%v remain", left)
				}
			})
		})
	}
}
