package integration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
	"github.com/gregorbroker/gregor/tools/cli"
)

// produce creates the topic t, writes one record to it, and returns the acknowledged record.
func (b *broker) produce(r *kgo.Record) (*kgo.Record, error) {
	b.T.Helper()
	if err := b.Create("t", 1, 1); err != nil {
		b.T.Fatal(err)
	}
	r.Topic = "t"
	cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.ProducerBatchMaxBytes(10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		b.T.Fatal(err)
	}
	defer cl.Close()
	return cl.ProduceSync(context.Background(), r).First()
}

// fetch writes a record to the topic t and reads it back.
func (b *broker) fetch() (*kgo.Record, error) {
	if _, err := b.produce(&kgo.Record{Value: []byte("x")}); err != nil {
		return nil, err
	}
	cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	records := cl.PollFetches(context.Background()).Records()
	if len(records) == 0 {
		return nil, missing("the record")
	}
	return records[0], nil
}

// member joins a consumer group (KIP-848) that uses the assignor named "uniform".
func (b *broker) member(group, id string) *kmsg.ConsumerGroupHeartbeatResponse {
	joinGroup(b) // waits for the coordinator
	req, assignor := kmsg.NewPtrConsumerGroupHeartbeatRequest(), "uniform"
	req.Group, req.MemberID, req.ServerAssignor = group, id, &assignor
	req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.Topics = 10_000, []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	return ask[*kmsg.ConsumerGroupHeartbeatResponse](b, req)
}

// joinGroup returns a valid request for a group whose coordinator is ready.
func joinGroup(b *broker) *kmsg.JoinGroupRequest {
	coordinator := kmsg.NewPtrFindCoordinatorRequest()
	coordinator.CoordinatorKeys = []string{"g"}
	for ask[*kmsg.FindCoordinatorResponse](b, coordinator).Coordinators[0].ErrorCode != 0 {
		time.Sleep(10 * time.Millisecond) // the topic __consumer_offsets is being created
	}
	describe := kmsg.NewPtrDescribeGroupsRequest()
	describe.Groups = []string{"g"}
	for kerr.IsRetriable(kerr.ErrorForCode(ask[*kmsg.DescribeGroupsResponse](b, describe).Groups[0].ErrorCode)) {
		time.Sleep(10 * time.Millisecond) // the coordinator is being loaded
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "g", "consumer", 20_000, 20_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	return join
}

// effects has a function for each tested broker setting. The function verifies the effect of the
// setting on a running node. Each setting differs from the default.
var effects = map[string]func(b *broker) error{
	"auto.create.topics.enable=false": func(b *broker) error {
		req, name := kmsg.NewPtrMetadataRequest(), "absent"
		req.AllowAutoTopicCreation, req.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &name}}
		return want(kerr.UnknownTopicOrPartition, ask[*kmsg.MetadataResponse](b, req).Topics[0].ErrorCode)
	},
	"delete.topic.enable=false": func(b *broker) error {
		req, name := kmsg.NewPtrDeleteTopicsRequest(), "t"
		req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: &name}}
		return want(kerr.TopicDeletionDisabled, ask[*kmsg.DeleteTopicsResponse](b, req).Topics[0].ErrorCode)
	},
	"default.replication.factor=2": func(b *broker) error {
		return expect(kerr.InvalidReplicationFactor, b.Create("t", 1, -1))
	},
	"message.max.bytes=1000": func(b *broker) error {
		_, err := b.produce(&kgo.Record{Value: make([]byte, 2000)})
		return expect(kerr.MessageTooLarge, err)
	},
	"max.decompressed.message.bytes=1000": func(b *broker) error {
		if err := b.Create("t", 1, 1); err != nil {
			return err
		}
		cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.ProducerBatchCompression(kgo.GzipCompression()))
		if err != nil {
			return err
		}
		defer cl.Close()
		return expect(kerr.InvalidRecord, cl.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: make([]byte, 2000)}).FirstErr())
	},
	"log.message.timestamp.before.max.ms=1000": func(b *broker) error {
		_, err := b.produce(&kgo.Record{Timestamp: time.Now().Add(-time.Hour)})
		return expect(kerr.InvalidTimestamp, err)
	},
	"log.message.timestamp.after.max.ms=1000": func(b *broker) error {
		_, err := b.produce(&kgo.Record{Timestamp: time.Now().Add(time.Hour / 2)})
		return expect(kerr.InvalidTimestamp, err)
	},
	"max.request.partition.size.limit=2": func(b *broker) error {
		if err := b.Create("t", 3, 1); err != nil {
			return err
		}
		req := kmsg.NewPtrDescribeTopicPartitionsRequest()
		req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}
		req.ResponsePartitionLimit = 100
		if n := len(ask[*kmsg.DescribeTopicPartitionsResponse](b, req).Topics[0].Partitions); n != 2 {
			return missing("2 partitions in one response")
		}
		return nil
	},
	"group.max.session.timeout.ms=10000": func(b *broker) error {
		return want(kerr.InvalidSessionTimeout, ask[*kmsg.JoinGroupResponse](b, joinGroup(b)).ErrorCode)
	},
	"group.min.session.timeout.ms=30000": func(b *broker) error {
		return want(kerr.InvalidSessionTimeout, ask[*kmsg.JoinGroupResponse](b, joinGroup(b)).ErrorCode)
	},
	"offset.metadata.max.bytes=4": func(b *broker) error {
		joinGroup(b)
		if err := b.Create("t", 1, 1); err != nil {
			return err
		}
		req, text := kmsg.NewPtrOffsetCommitRequest(), "12345"
		req.Group, req.Generation = "g", -1
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Metadata = &text
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{part}}}
		return want(kerr.OffsetMetadataTooLarge, ask[*kmsg.OffsetCommitResponse](b, req).Topics[0].Partitions[0].ErrorCode)
	},
	"offsets.retention.check.interval.ms=100": func(b *broker) error { // an offset that expires after the first check is deleted
		if err := b.Create("t", 1, 1); err != nil {
			return err
		}
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.Generation, req.RetentionTimeMillis = 4, joinGroup(b).Group, -1, 1000
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}}}
		resp, err := b.client("x").Do(b.T.Context(), req)
		if err != nil {
			return err
		}
		if code := resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			return kerr.ErrorForCode(code)
		}
		for range rig.Attempts(30 * time.Second) {
			if offsets, err := kadm.NewClient(b.Client).FetchOffsets(b.T.Context(), req.Group); err == nil && len(offsets) == 0 {
				return nil
			}
		}
		return missing("the deletion of an expired offset")
	},
	"transaction.max.timeout.ms=1000": func(b *broker) error {
		req, id := kmsg.NewPtrInitProducerIDRequest(), "x"
		req.TransactionalID, req.TransactionTimeoutMillis = &id, 5000
		return want(kerr.InvalidTransactionTimeout, ask[*kmsg.InitProducerIDResponse](b, req).ErrorCode)
	},
	"transaction.state.log.num.partitions=3": func(b *broker) error {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorType, find.CoordinatorKeys = 1, []string{"x"}
		for ask[*kmsg.FindCoordinatorResponse](b, find).Coordinators[0].ErrorCode != 0 {
			time.Sleep(10 * time.Millisecond) // the coordinator's topic is being created
		}
		return b.hasThreePartitions("__transaction_state")
	},
	"num.partitions=3": func(b *broker) error {
		if err := b.Create("t", -1, 1); err != nil {
			return err
		}
		return errors.Join(b.hasThreePartitions("t"), b.hasThreePartitions("created-by-this-request"))
	},
	"compression.type=gzip": func(b *broker) error {
		if r, err := b.fetch(); err != nil || r.Attrs.CompressionType() != uint8(batch.Gzip) {
			return missing("a compressed record")
		}
		return nil
	},
	"group.coordinator.rebalance.protocols=classic": func(b *broker) error {
		return want(kerr.UnsupportedVersion, b.member("g", "a").ErrorCode)
	},
	"group.consumer.assignors=range": func(b *broker) error {
		return want(kerr.UnsupportedAssignor, b.member("g", "a").ErrorCode)
	},
	"group.consumer.max.size=1": func(b *broker) error {
		if err := kerr.ErrorForCode(b.member("g", "a").ErrorCode); err != nil {
			return err
		}
		return want(kerr.GroupMaxSizeReached, b.member("g", "b").ErrorCode)
	},
	"log.message.timestamp.type=LogAppendTime": func(b *broker) error {
		if r, err := b.fetch(); err != nil || r.Attrs.TimestampType() != 1 {
			return missing("the time of the append")
		}
		return nil
	},
	"fetch.max.bytes=1024": func(b *broker) error {
		if err := b.Create("t", 2, 1); err != nil {
			return err
		}
		cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			return err
		}
		defer cl.Close()
		var parts []kmsg.FetchRequestTopicPartition
		for i := range int32(2) {
			r := &kgo.Record{Topic: "t", Partition: i, Value: make([]byte, 2000)}
			if err := cl.ProduceSync(context.Background(), r).FirstErr(); err != nil {
				return err
			}
			part := kmsg.NewFetchRequestTopicPartition()
			part.Partition, part.PartitionMaxBytes = i, 1<<20
			parts = append(parts, part)
		}
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionEpoch = 1<<20, -1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: parts}}
		full := 0
		for _, p := range ask[*kmsg.FetchResponse](b, req).Topics[0].Partitions {
			if len(p.RecordBatches) > 0 {
				full++
			}
		}
		if full != 1 { // one batch is returned even if it exceeds the limit, but no second batch
			return missing("a response with the records of one partition only")
		}
		return nil
	},
	"max.incremental.fetch.session.cache.slots=0": func(b *broker) error {
		req := kmsg.NewPtrFetchRequest()
		req.SessionEpoch = 0 // asks for a session
		if id := ask[*kmsg.FetchResponse](b, req).SessionID; id != 0 {
			return missing("that it has no fetch sessions")
		}
		return nil
	},
	"log.cleaner.dedupe.buffer.size=1100000": cannotCompact,
	"quota.window.size.seconds=5": func(b *broker) error { // a new client can use the quota of one whole period at once
		if err := b.Create("t", 1, 1); err != nil {
			return err
		}
		b.SetQuota("producer_byte_rate", 10_000, "user", "ANONYMOUS")
		resp, err := b.client("c").Do(context.Background(), produceRequest(b.T, 40_000))
		if err != nil || resp.(*kmsg.ProduceResponse).ThrottleMillis != 0 {
			return missing("a longer period")
		}
		return nil
	},
	"quota.window.num=2": func(b *broker) error { // unused quota is saved for at most one period
		if err := b.Create("t", 1, 1); err != nil {
			return err
		}
		for range 2 {
			if _, err := b.client("c").Do(context.Background(), produceRequest(b.T, 1000)); err != nil {
				return err
			}
		}
		b.SetQuota("consumer_byte_rate", 1000, "user", "ANONYMOUS")
		resp, err := b.client("c").Do(context.Background(), fetchRequest(0))
		if err != nil || len(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) > 1100 {
			return missing("a response with the bytes of one period")
		}
		return nil
	},
	"log.cleaner.io.max.bytes.per.second=1": func(b *broker) error {
		if err := b.expectNoCleaning(); err != nil {
			return err
		}
		if err := b.alter("", "log.cleaner.io.max.bytes.per.second", "1e9"); err != nil { // also a cleaning that has begun must become faster
			return err
		}
		for end := time.Now().Add(30 * time.Second); time.Now().Before(end); {
			if old, err := b.overwrite(); err != nil || !old {
				return err
			}
		}
		return missing("a cleaned log")
	},
	"log.cleaner.enable=false": (*broker).expectNoCleaning,
	"producer.id.expiration.ms=1": func(b *broker) error {
		if _, err := b.produce(&kgo.Record{}); err != nil {
			return err
		}
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		for range rig.Attempts(30 * time.Second) {
			if len(ask[*kmsg.DescribeProducersResponse](b, req).Topics[0].Partitions[0].ActiveProducers) == 0 {
				return nil
			}
		}
		return missing("the end of a producer's state")
	},
	"max.connection.creation.rate=5": func(b *broker) error {
		began := time.Now()
		for range 9 { // the first five are accepted without delay
			if _, ok := b.Connects(); !ok {
				return missing("a connection")
			}
		}
		if took := time.Since(began); took < 500*time.Millisecond {
			return missing("a limit for new connections")
		}
		return nil
	},
	"connections.max.idle.ms=200": func(b *broker) error {
		var c net.Conn
		for ok := false; !ok; { // repeat, because a busy machine may need longer than 200 ms to send the request
			c, ok = b.Connects()
		}
		c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, c); err != nil {
			return missing("the end of an idle connection")
		}
		return nil
	},
	"max.connections.per.ip=2":                     oneConnectionMore,
	"max.connections.per.ip.overrides=localhost:2": oneConnectionMore,
	"socket.request.max.bytes=1000": func(b *broker) error {
		c, ok := b.Connects()
		if !ok {
			return missing("a connection")
		}
		c.Write([]byte{0, 0, 4, 0, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255})
		c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, c); err != nil && strings.Contains(err.Error(), "timeout") {
			return missing("the end of a connection with too large a request")
		}
		return nil
	},
}

// cannotCompact checks that the log cleaner refuses a batch whose keys need 1,200,000 bytes.
func cannotCompact(b *broker) error {
	if err := b.createCompacted(); err != nil {
		return err
	}
	keys, old := batch.NewBuilder(batch.Options{}), time.Now().Add(-time.Minute).UnixMilli()
	for i := range 50_000 {
		keys.Append(old, strconv.AppendInt(nil, int64(i), 36), nil, nil)
	}
	records, err := keys.Bytes()
	if err != nil {
		return err
	}
	req := produceRequest(b.T, 0)
	req.Topics[0].Partitions[0].Records = records
	resp, err := b.client("x").Do(b.T.Context(), req)
	if err != nil {
		return err
	}
	if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		return kerr.ErrorForCode(code)
	}
	if _, err := b.overwrite(); err != nil { // begins a new segment, because the old one is a minute old
		return err
	}
	b.AwaitLine("Compaction of this log has failed.* key map is too small for a batch")
	if out, _ := rig.Command(b.T, cli.DoctorCommand(), b.Address); !strings.Contains(out, "stopped compacting 1 of its logs") {
		return fmt.Errorf("want that doctor names the log, got:\n%s", out)
	}
	return nil
}

// If there are two threads of the log cleaner, each has half of the buffer.
func TestCleanerThreads(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		if err := cannotCompact(startBroker(t, "log.cleaner.threads=2", "log.cleaner.dedupe.buffer.size=2200000")); err != nil {
			t.Error(err)
		}
	})
}

// hasThreePartitions returns an error if the topic does not have three partitions. It creates the topic if
// necessary.
func (b *broker) hasThreePartitions(topic string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation, req.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &topic}}
	for range rig.Attempts(30 * time.Second) {
		if t := ask[*kmsg.MetadataResponse](b, req).Topics[0]; t.ErrorCode == 0 {
			if len(t.Partitions) != 3 {
				return missing("3 partitions of " + topic)
			}
			return nil
		}
	}
	return missing("the topic " + topic)
}

// createCompacted creates the compacted topic t. Its segments can be cleaned after a short time.
func (b *broker) createCompacted() error {
	b.CreateWith("t", "cleanup.policy=compact", "segment.ms=50", "min.cleanable.dirty.ratio=0.01")
	return b.alter("", "log.cleaner.backoff.ms", "10")
}

// expectNoCleaning writes to a new compacted topic for 300 ms, and returns an error if the log cleaner
// compacts its log. Without the tested settings, the log is compacted several times.
func (b *broker) expectNoCleaning() error {
	if err := b.createCompacted(); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < 300*time.Millisecond; {
		if old, err := b.overwrite(); err != nil || !old {
			return errors.Join(missing("a limit for the log cleaner"), err)
		}
	}
	return nil
}

// overwrite writes a record to the topic t, always with the same key. It reports whether the first of
// these records still exists.
func (b *broker) overwrite() (bool, error) {
	time.Sleep(10 * time.Millisecond)
	if err := b.Client.ProduceSync(b.T.Context(), &kgo.Record{Topic: "t", Key: []byte("k")}).FirstErr(); err != nil {
		return false, err
	}
	c := b.client("x")
	defer c.Close()
	resp, err := c.Do(b.T.Context(), fetchRequest(0))
	if err != nil {
		return false, err
	}
	first, _, err := batch.Next(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
	return err == nil && first.BaseOffset() == 0, err
}

// oneConnectionMore checks that the broker serves two connections and closes the third.
func oneConnectionMore(b *broker) error {
	b.Connects()
	if _, ok := b.Connects(); !ok {
		return missing("a second connection")
	}
	if _, ok := b.Connects(); ok {
		return missing("a limit of two connections")
	}
	return nil
}

type missing string

func (m missing) Error() string { return "the node does not show " + string(m) }

func want(wanted *kerr.Error, code int16) error { return expect(wanted, kerr.ErrorForCode(code)) }

func expect(wanted *kerr.Error, got error) error {
	if errors.Is(got, wanted) {
		return nil
	}
	if got == nil {
		return missing(wanted.Message)
	}
	return missing(wanted.Message + " but " + got.Error())
}

func TestBrokerKeysHaveAnEffect(t *testing.T) {
	t.Parallel()
	for property, check := range effects {
		t.Run(property, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				b := startBroker(t, property)
				if err := check(b); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
