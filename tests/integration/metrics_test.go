package integration

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/slow"
)

// sentBatches counts the batches that a client has written successfully.
type sentBatches struct{ batches, bytes atomic.Int64 }

func (s *sentBatches) OnProduceBatchWritten(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	const header = 61
	s.bytes.Add(header + int64(m.CompressedBytes))
	s.batches.Add(1)
}

// await waits for the hook, which the client calls after the promises, and returns the bytes.
func (s *sentBatches) await(c *rig.Rig, batches int64) float64 {
	c.Await(func() error {
		if n := s.batches.Load(); n != batches {
			return fmt.Errorf("%d batches were written, want %d", n, batches)
		}
		return nil
	})
	return float64(s.bytes.Load())
}

func TestThroughputIsWhatClientsHaveSent(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Nodes: 2, Properties: map[string]string{"group.share.min.heartbeat.interval.ms": "100", "group.share.heartbeat.interval.ms": "100"}})
		var sent sentBatches
		cl := c.NewClient(kgo.WithHooks(&sent), kgo.DisableIdempotentWrite())
		admin, ctx := kadm.NewClient(cl), c.Ctx
		c.CreateTopic("orders", map[string]string{"max.message.bytes": "1000", "cleanup.policy": "compact", "min.insync.replicas": "2"}, []int32{1, 2})
		send := func(key []byte, size int) error {
			return cl.ProduceSync(ctx, &kgo.Record{Key: key, Value: make([]byte, size)}).FirstErr()
		}
		c.Must(send([]byte("k"), 1))
		sent.await(c, 1)
		requests := scrape(c, 1)[ofTopic("totalproducerequests", "orders")] // with those that came before the broker was the leader
		c.Must(errors.Join(send([]byte("k"), 100), send([]byte("k"), 500)))
		bytes := sent.await(c, 3)
		if large, keyless := send([]byte("k"), 2000), send(nil, 1); !errors.Is(large, kerr.MessageTooLarge) || !errors.Is(keyless, kerr.InvalidRecord) {
			t.Fatal(large, keyless)
		}
		const overhead = 61 + 10 // of the batch, and of a record with this key and such a value
		wantSeries(c, series{
			ofTopic("bytesin", "orders"): bytes, ofTopic("messagesin", "orders"): 3, ofTopic("totalproducerequests", "orders"): requests + 4,
			ofTopic("failedproducerequests", "orders"): 1, ofTopic("bytesrejected", "orders"): 2000 + overhead, ofTopic("bytesout", "orders"): 0,
			`gregor_topic_replication_bytes_out_total{topic="orders"}`: bytes, "kafka_server_brokertopicmetrics_reassignmentbytesout_total": 0,
			`kafka_cluster_partition_atminisr{partition="0",topic="orders"}`: 1, `kafka_cluster_partition_replicascount{partition="0",topic="orders"}`: 2,
		}, 1)
		wantSeries(c, series{ofTopic("bytesin", "orders"): 0, `gregor_topic_replication_bytes_in_total{topic="orders"}`: bytes,
			`kafka_cluster_partition_replicascount{partition="0",topic="orders"}`: 0}, 2)
		wantSeries(c, series{`kafka_topic_partitions{topic="orders"}`: 1, "kafka_brokers": 2, `kafka_log_log_size{partition="0",topic="orders"}`: 2 * bytes,
			`kafka_topic_partition_current_offset{partition="0",topic="orders"}`: 3, `kafka_topic_partition_in_sync_replica{partition="0",topic="orders"}`: 2}, 1, 2)

		// This fetch waits for more than there is, so it reads the records twice. The negative limit fails the next one.
		topics, err := admin.ListTopics(ctx, "orders")
		c.Must(err)
		for _, limit := range []int32{1 << 20, -1} {
			req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
			req.MinBytes, req.MaxWaitMillis, req.SessionEpoch, p.PartitionMaxBytes = 1<<20, 50, -1, limit
			req.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: topics["orders"].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
			_, err := req.RequestWith(ctx, cl.Broker(1))
			c.Must(err)
		}
		wantSeries(c, series{ofTopic("bytesout", "orders"): bytes, ofTopic("failedfetchrequests", "orders"): 1}, 1)

		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "queue",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}
		_, err = req.RequestWith(ctx, cl.Broker(1))
		c.Must(err)
		member := c.NewClient(kgo.ShareGroup("queue"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(50*time.Millisecond))
		for n := 0; n < 3; c.Must(ctx.Err()) {
			n += member.PollFetches(ctx).NumRecords()
		}
		before := wantSeries(c, series{ofTopic("bytesout", "orders"): 2 * bytes}, 1)
		member.Close()
		if n := before[ofTopic("totalfetchrequests", "orders")]; n < 4 {
			t.Errorf("%v fetches, want those of the follower, the consumer and the share group", n)
		}

		_, err = admin.DeleteTopic(ctx, "orders")
		c.Must(err)
		after := wantSeries(c, series{ofTopic("bytesin", "orders"): absent, `kafka_topic_partitions{topic="orders"}`: absent}, 1)
		if name := "kafka_server_brokertopicmetrics_bytesout_total"; after[name] < before[name] || before[name] == 0 {
			t.Errorf("the sum of all topics has gone from %v to %v", before[name], after[name])
		}
		c.CreateTopic("orders", nil, []int32{1})
		wantSeries(c, series{ofTopic("bytesin", "orders"): 0}, 1)
	})
}

func TestMetricsOfAMove(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"replica.fetch.max.bytes": "1"}})
		var sent sentBatches
		cl := c.NewClient(kgo.WithHooks(&sent))
		admin, ctx := kadm.NewClient(cl), c.Ctx
		throttle := func(op kadm.IncrementalOp) {
			c.Await(func() error {
				r, err := admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.rate", Value: new("1")}}, 1)
				if err != nil {
					return err
				}
				return r[0].Err
			})
		}
		throttle(kadm.SetConfig)
		c.CreateTopic("orders", map[string]string{"leader.replication.throttled.replicas": "*"}, []int32{1})
		for range 5 {
			c.Must(cl.ProduceSync(ctx, &kgo.Record{Value: make([]byte, 1000)}).FirstErr())
		}
		bytes := sent.await(c, 5)
		var move kadm.AlterPartitionAssignmentsReq
		move.Assign("orders", 0, []int32{2})
		moved, err := admin.AlterPartitionAssignments(ctx, move)
		c.Must(errors.Join(err, moved.Error()))
		const labels, maxLag = `{partition="0",topic="orders"}`, "kafka_server_replicafetchermanager_maxlag"
		wantSeries(c, series{"kafka_server_replicamanager_reassigningpartitions": 1, "kafka_server_replicamanager_underreplicatedpartitions": 0,
			"kafka_cluster_partition_underreplicated" + labels: 0, "kafka_topic_partition_under_replicated_partition" + labels: 0, "kafka_topic_partition_replicas" + labels: 2}, 1, 2)
		c.Await(func() error { // the throttle lets at most one batch pass
			if lag := scrape(c, 2)[maxLag]; lag < 4 {
				return fmt.Errorf("the new replica lags by %v records", lag)
			}
			return nil
		})

		c.Kill(1)
		wantSeries(c, series{maxLag: 0, "kafka_topic_partition_leader" + labels: -1, `kafka_topic_partitions{topic="orders"}`: 1}, 2)
		c.Restart(1)
		c.Must(cl.ProduceSync(ctx, kgo.StringRecord("0")).FirstErr())
		counted := sent.await(c, 6) - bytes
		throttle(kadm.DeleteConfig)
		wantSeries(c, series{"kafka_topic_partition_leader" + labels: 2, maxLag: 0, "kafka_server_brokertopicmetrics_reassignmentbytesin_total": bytes + counted}, 2)
		left := wantSeries(c, series{"kafka_log_log_size" + labels: absent, ofTopic("bytesin", "orders"): counted}, 1) // the counters outlast the replica
		if out := left[`gregor_topic_reassignment_bytes_out_total{topic="orders"}`]; out < counted {
			t.Errorf("the restarted leader has sent %v bytes, want at least %v", out, counted)
		}

		broker := scrape(c, 2)
		channel := func(name string) float64 { return broker["kafka_server_raftchannelmetrics_"+name+"_total"] }
		if channel("response") == 0 || channel("request") < channel("response") || channel("outgoing_byte") < 20*channel("response") || channel("incoming_byte") < 20*channel("response") {
			t.Errorf("%v requests with %v bytes, %v responses with %v bytes", channel("request"), channel("outgoing_byte"), channel("response"), channel("incoming_byte"))
		}
	})
}

func lagSeconds(partition int) string {
	return fmt.Sprintf(`gregor_consumergroup_lag_seconds{consumergroup="g",partition="%d",topic="orders"}`, partition)
}

func lagRecords(partition int) string {
	return fmt.Sprintf(`kafka_consumergroup_lag{consumergroup="g",partition="%d",topic="orders"}`, partition)
}

// wantAges waits until the lag of the first partitions is the time since the given timestamps. The zero time means no lag.
func wantAges(c *rig.Rig, node int, stamps ...time.Time) {
	c.T.Helper()
	c.Await(func() (wrong error) {
		began := time.Now()
		got := scrape(c, node)
		for partition, stamp := range stamps {
			least, most := began.Sub(stamp).Seconds()-0.01, time.Since(stamp).Seconds()+0.01
			if stamp.IsZero() {
				least, most = 0, 0
			}
			if v, ok := got[lagSeconds(partition)]; !ok || v < least || v > most {
				wrong = errors.Join(wrong, fmt.Errorf("the lag of partition %d is %v s (present: %v), want %v to %v", partition, v, ok, least, most))
			}
		}
		return wrong
	})
}

func TestLagInSeconds(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Nodes: 2, Controllers: 1, Properties: map[string]string{"offsets.topic.replication.factor": "1",
			"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1", "gregor.http.allow.anonymous": "true"}, ACLs: []rig.ACL{
			{User: "*", Operation: "All", Resource: "Topic", Name: "*"}, {User: "*", Operation: "All", Resource: "Group", Name: "*"}, {User: "*", Operation: "All", Resource: "TransactionalId", Name: "*"}}})
		cl, ctx := c.NewClient(), c.Ctx
		c.CreateTopic("orders", nil, []int32{1}, []int32{2}, []int32{2}, []int32{1})
		hoursAgo := func(n time.Duration) time.Time { return time.Now().Add(-n * time.Hour) }
		stamps, none := []time.Time{hoursAgo(3), hoursAgo(2), hoursAgo(1)}, time.Time{}
		for _, stamp := range stamps {
			c.Must(cl.ProduceSync(ctx, &kgo.Record{Partition: 0, Timestamp: stamp}, &kgo.Record{Partition: 1, Timestamp: stamp}).FirstErr())
		}
		txn := c.NewClient(kgo.TransactionalID("x"))
		c.Must(txn.BeginTransaction())
		c.Must(txn.ProduceSync(ctx, &kgo.Record{Partition: 2}).FirstErr())
		c.Must(txn.EndTransaction(ctx, kgo.TryCommit))
		commitOffsets(c, "g", 0, 1, 1, 0)
		coordinator, err := c.Leader("__consumer_offsets", 0)
		c.Must(err)
		other := 3 - coordinator
		wantSeries(c, series{lagRecords(0): 3, lagRecords(1): 2, lagRecords(2): 1, lagRecords(3): 0, "gregor_consumergroup_lag_seconds_missing": 0}, coordinator)
		wantAges(c, coordinator, stamps[0], stamps[1], none, none) // only a marker is left in partition 2, and partition 3 is empty

		var deleted kadm.Offsets
		deleted.AddOffset("orders", 0, 2, -1)
		_, err = kadm.NewClient(cl).DeleteRecords(ctx, deleted)
		c.Must(err)
		c.Must(cl.ProduceSync(ctx, &kgo.Record{Partition: 2, Timestamp: stamps[0]}).FirstErr())
		commitOffsets(c, "g", 0, 3, 1, 0)
		wantAges(c, coordinator, stamps[2], none, stamps[0], none)

		const accepted = `kafka_server_socket_server_metrics_connection_creation_total{listener="INTERNAL"}`
		c.Await(func() error { // the brokers may still connect for other reasons
			before := scrape(c, 1, 2)[accepted]
			wantAges(c, coordinator, stamps[2], none, stamps[0], none)
			if after := scrape(c, 1, 2)[accepted]; before == 0 || after != before {
				return fmt.Errorf("the brokers had accepted %v connections before the scrapes, and %v after them", before, after)
			}
			return nil
		})

		if n := scrape(c, 3)[`gregor_authorizer_decisions_total{result="allowed"}`]; n == 0 {
			t.Error("the controller has counted no decision")
		}

		c.Must(c.Cut(1, 2))
		wantSeries(c, series{lagRecords(other - 1): absent, lagSeconds(other - 1): absent, lagRecords(coordinator - 1): []float64{3, 0}[coordinator-1],
			"gregor_consumergroup_lag_seconds_missing": 2}, coordinator)
		c.Must(c.Heal())
		wantAges(c, coordinator, stamps[2], none, stamps[0], none)
	})
}

func TestLagInSecondsAfterCompactionAndWithAppendTimes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Properties: map[string]string{"log.cleaner.backoff.ms": "20"}, Topics: []rig.Topic{
			{Name: "orders", Configs: map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}},
			{Name: "stamped", Configs: map[string]string{"message.timestamp.type": "LogAppendTime"}}}})
		cl, ctx, now := c.NewClient(), c.Ctx, time.Now()
		for i, key := range []string{"a", "a", "b", "c"} {
			c.Must(cl.ProduceSync(ctx, &kgo.Record{Key: []byte(key), Value: []byte("v"), Timestamp: now.Add(time.Duration(i-4) * time.Hour)}).FirstErr())
		}
		c.Await(func() error {
			first, err := kadm.NewClient(cl).ListOffsetsAfterMilli(ctx, 0, "orders")
			if offset := first["orders"][0].Offset; err != nil || offset != 1 {
				return fmt.Errorf("the first record has the offset %d: %v", offset, err)
			}
			return nil
		})
		commitOffsets(c, "g", 0)
		wantAges(c, 1, now.Add(-3*time.Hour))

		c.Must(cl.ProduceSync(ctx, &kgo.Record{Topic: "stamped", Timestamp: now.Add(-time.Hour)}).FirstErr())
		var offsets kadm.Offsets
		offsets.AddOffset("stamped", 0, 0, -1)
		c.Must(kadm.NewClient(cl).CommitAllOffsets(ctx, "g", offsets))
		got := wantSeries(c, series{"gregor_consumergroup_lag_seconds_missing": 0}, 1)
		if age, ok := got[`gregor_consumergroup_lag_seconds{consumergroup="g",partition="0",topic="stamped"}`]; !ok || age >= 3600 {
			t.Errorf("the lag is %v s (present: %v), want the time since the append", age, ok)
		}
	})
}

func TestMetricsOfDisks(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{LogDirs: 2, Properties: map[string]string{"log.dir.failure.timeout.ms": "600000"}, Topics: []rig.Topic{{Name: "orders", Partitions: 2}}})
		var sent sentBatches
		cl, ctx := c.NewClient(kgo.WithHooks(&sent)), c.Ctx
		both := func() []*kgo.Record { return []*kgo.Record{{Partition: 0}, {Partition: 1}} }
		c.Must(cl.ProduceSync(ctx, both()...).FirstErr())
		size := sent.await(c, 2) / 2
		const labels, offline = `{partition="0",topic="orders"}`, "kafka_log_logmanager_offlinelogdirectorycount"
		got := wantSeries(c, series{"kafka_log_log_size" + labels: size, offline: 0, `kafka_broker_info{address="` + c.Addresses(1).Client + `",id="1"}`: 1}, 1)
		for _, name := range []string{"kafka_network_socketserver_networkprocessoravgidle_percent", "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent"} {
			if v, ok := got[name]; !ok || v < 0 || v > 1 {
				t.Errorf("%s is %v (present: %v)", name, v, ok)
			}
		}
		const connections = `kafka_server_socket_server_metrics_connection_count{listener="CLIENT"}`
		if got[connections] == 0 {
			t.Error("the producer's connections are not counted")
		}
		cl.Close()
		wantSeries(c, series{connections: 0}, 1)

		c.Restart(1)
		wantSeries(c, series{"kafka_log_log_size" + labels: size, "kafka_log_log_numlogsegments" + labels: 1, "kafka_topic_partition_current_offset" + labels: 1,
			"kafka_topic_partition_oldest_offset" + labels: 0, "kafka_log_log_logendoffset" + labels: absent}, 1) // only an open log has an end offset

		// The appends and the new topic wait for the disks, and hold the locks of their logs.
		cl = c.NewClient()
		c.Must(cl.ProduceSync(ctx, both()...).FirstErr())
		commitOffsets(c, "g", 0, 0)
		c.Must(c.SetDiskFault(rig.Disk{Node: 1}, faultdisk.Fault{Hangs: true}))
		waiting, cancel := context.WithCancel(ctx)
		defer cancel()
		for _, r := range both() {
			cl.Produce(waiting, r, nil)
		}
		go kadm.NewClient(c.NewClient()).CreateTopic(waiting, 1, 1, nil, "late")
		c.Await(func() error {
			got := scrape(c, 1)
			_, first := got["kafka_log_log_size"+labels]
			_, second := got[`kafka_log_log_size{partition="1",topic="orders"}`]
			if first && second || got["kafka_cluster_partition_replicascount"+labels] != 1 {
				return errors.New("no disk is seen to stall, or the other series are missing")
			}
			return nil
		})
		c.Must(c.SetDiskFault(rig.Disk{Node: 1}, faultdisk.Fault{}))
		c.Must(cl.Flush(ctx))

		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{Fails: true}))
		for _, r := range both() {
			cl.Produce(waiting, r, nil)
		}
		c.Await(func() error { // the replicas go offline after their directory
			if wantSeries(c, series{offline: 1}, 1)["kafka_server_replicamanager_offlinereplicacount"] == 0 {
				return errors.New("no replica is offline")
			}
			return nil
		})
	})
}

func TestSumsByTopicReplaceSeriesOfPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Properties: map[string]string{"gregor.metrics.partitions.max": "3"}, Topics: []rig.Topic{{Name: "orders", Partitions: 2}}})
		cl, ctx := c.NewClient(), c.Ctx
		for partition, age := range []time.Duration{time.Hour, 5 * time.Hour} {
			c.Must(cl.ProduceSync(ctx, &kgo.Record{Partition: int32(partition), Timestamp: time.Now().Add(-age)}).FirstErr())
		}
		commitOffsets(c, "g", 0, 0)
		const limited = "gregor_metrics_partitions_limited"
		before := wantSeries(c, series{limited: 0, lagRecords(0): 1, lagRecords(1): 1}, 1)
		c.CreateTopic("fourth", nil, []int32{1})
		after := wantSeries(c, series{limited: 1, `kafka_consumergroup_lag{consumergroup="g",topic="orders"}`: 2, "gregor_consumergroup_lag_seconds_missing": 0,
			`kafka_log_log_size{topic="orders"}`:           before[`kafka_log_log_size{partition="0",topic="orders"}`] + before[`kafka_log_log_size{partition="1",topic="orders"}`],
			`kafka_topic_partition_leader{topic="orders"}`: absent, ofTopic("messagesin", "orders"): 2}, 1)
		if hours := after[`gregor_consumergroup_lag_seconds{consumergroup="g",topic="orders"}`] / 3600; int(hours) != 5 {
			t.Errorf("the lag is %v hours, want the larger of 1 and 5", hours)
		}
		for name := range after {
			if strings.Contains(name, `partition="`) {
				t.Errorf("%s remains", name)
			}
		}
	})
}

func TestAgeOfTheSnapshotFollowsTheClockOfTheNode(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Topics: []rig.Topic{{Name: "orders"}}, Properties: map[string]string{"metadata.log.max.record.bytes.between.snapshots": "1000"}})
		const age = "kafka_server_snapshotemitter_latestsnapshotgeneratedagems"
		c.Await(func() error {
			c.Must(c.AdvanceClock(time.Hour))
			if ms := scrape(c, 1)[age]; ms < 3600_000 {
				return fmt.Errorf("the age is %v ms an hour later", ms)
			}
			return nil
		})
	})
}

// Ten times the partitions cost about ten times the CPU, with a group that lags in all of them.
func TestScaleScrapeOfManyPartitions(t *testing.T) {
	slow.Scale(t)
	var costs []float64
	for _, n := range []int{1500, 15_000} {
		c := startMonitored(t, rig.Options{})
		cl := c.NewClient()
		replicas, records := make([][]int32, n/2), make([]*kgo.Record, n)
		for i := range replicas {
			replicas[i] = []int32{1}
		}
		c.CreateTopic("orders", nil, replicas...) // a request may create at most 10,000 partitions
		c.CreateTopic("other", nil, replicas...)
		var offsets kadm.Offsets
		for i := range records {
			records[i] = &kgo.Record{Topic: []string{"orders", "other"}[i%2], Partition: int32(i / 2)}
			offsets.AddOffset(records[i].Topic, records[i].Partition, 0, -1)
		}
		c.Must(cl.ProduceSync(c.Ctx, records...).FirstErr())
		c.Await(func() error { return kadm.NewClient(cl).CommitAllOffsets(c.Ctx, "g", offsets) })
		const cpu, scrapes = "process_cpu_seconds_total", 5
		first := wantSeries(c, series{"gregor_consumergroup_lag_seconds_missing": 0, `kafka_consumergroup_lag_sum{consumergroup="g",topic="orders"}`: float64(n / 2)}, 1)
		last := first
		for range scrapes {
			last = scrape(c, 1)
		}
		costs = append(costs, (last[cpu]-first[cpu])/scrapes)
		t.Logf("%d partitions: %d series, %.3f s of CPU to write and parse them", n, len(last), costs[len(costs)-1])
		cl.Close()
		c.Must(c.Close())
	}
	if costs[1] > 30*costs[0] {
		t.Errorf("ten times the partitions cost %.0f times the CPU", costs[1]/costs[0])
	}
}
