package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tests/rig/loopback"
)

// groupConfig sets a configuration key of share group g.
func (b *broker) groupConfig(key, value string) error {
	b.T.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}
	return kerr.ErrorForCode(ask[*kmsg.IncrementalAlterConfigsResponse](b, req).Resources[0].ErrorCode)
}

// shareReader is a member of share group g with the only partition of topic t.
type shareReader struct {
	b     *broker
	topic [16]byte
	epoch int32
	one   bool // each fetch acquires only one record
}

const shareMember = "AAAAAAAAAAAAAAAAAAAAAg"

const renewal = 4 // acknowledgement type that renews a lock (KIP-1222)

// fetch waits until the member has acquired records, and returns the response for the partition.
func (r *shareReader) fetch(acks ...kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch) kmsg.ShareFetchResponseTopicPartition {
	r.b.T.Helper()
	id, group := shareMember, "g"
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); {
		req := kmsg.NewPtrShareFetchRequest()
		req.GroupID, req.MemberID, req.ShareSessionEpoch = &group, &id, r.epoch
		if req.IsRenewAck = len(acks) > 0 && acks[0].AcknowledgeTypes[0] == renewal; req.IsRenewAck {
			req.MaxBytes = 0 // a request that renews locks acquires no records
		} else {
			req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = 5000, 1, 1<<20, 500, 500
		}
		if r.one {
			req.MaxRecords, req.ShareAcquireMode = 1, 1
		}
		part := kmsg.NewShareFetchRequestTopicPartition()
		part.AcknowledgementBatches = acks
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: r.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{part}}}
		resp := ask[*kmsg.ShareFetchResponse](r.b, req)
		if resp.ErrorCode != 0 {
			r.b.T.Fatal(kerr.ErrorForCode(resp.ErrorCode))
		}
		r.epoch++
		if len(resp.Topics) > 0 {
			if p := resp.Topics[0].Partitions[0]; p.AcknowledgeErrorCode != 0 || len(p.AcquiredRecords) > 0 {
				return p
			}
		}
	}
	r.b.T.Fatal("the member acquires no record")
	return kmsg.ShareFetchResponseTopicPartition{}
}

// A member acquires at most 100 records. It does not acknowledge them, so their locks expire after one
// second and they are delivered again. After the second delivery they are archived.
func TestShareKeysHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		data := t.TempDir()
		b := startBroker(t, "log.dirs="+data, "group.share.partition.max.record.locks=100", "group.share.delivery.count.limit=2", "group.share.record.lock.duration.ms=1000",
			"group.share.min.record.lock.duration.ms=1000", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
			"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.segment.bytes=2097152",
			"share.coordinator.state.topic.compression.codec=1", "share.coordinator.cold.partition.snapshot.interval.ms=100",
			"share.coordinator.state.topic.prune.interval.ms=100")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		if err := b.groupConfig("share.auto.offset.reset", "earliest"); err != nil {
			t.Fatal(err)
		}
		for range 150 {
			if err := b.Client.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		r := &shareReader{b: b, topic: b.joinShareGroup(shareMember)}
		topic, err := kadm.NewClient(b.Client).DescribeTopicConfigs(t.Context(), "__share_group_state")
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(topic[0].Configs, func(c kadm.Config) bool { return c.Key == "segment.bytes" && c.MaybeValue() == "2097152" }) {
			t.Errorf("__share_group_state has the settings %v", topic[0].Configs)
		}
		for _, want := range []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{LastOffset: 99, DeliveryCount: 1}, {LastOffset: 99, DeliveryCount: 2},
			{FirstOffset: 100, LastOffset: 149, DeliveryCount: 1}} {
			got := r.fetch().AcquiredRecords[0]
			if got.FirstOffset != want.FirstOffset || got.LastOffset != want.LastOffset || got.DeliveryCount != want.DeliveryCount {
				t.Fatalf("acquired %+v, want %+v", got, want)
			}
		}
		b.checkShareStates(data)
	})
}

// checkShareStates waits until share state is compressed with gzip, and old records of it are deleted. The
// deletion needs both intervals: the group's first record, at offset 0, must be written again, and then the
// log is pruned.
func (b *broker) checkShareStates(data string) {
	b.T.Helper()
	compressed, start := false, int64(0)
	for end := time.Now().Add(30 * time.Second); !compressed || start == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			b.T.Fatalf("__share_group_state: compressed is %v, the log start offset is %d", compressed, start)
		}
		segments, err := filepath.Glob(filepath.Join(data, "__share_group_state-0", "*.log"))
		if err != nil {
			b.T.Fatal(err)
		}
		for _, path := range segments {
			content, _ := os.ReadFile(path) // the segment may have been deleted
			first, _, err := batch.Next(content)
			compressed = compressed || err == nil && first.Codec() == batch.Gzip
		}
		starts, err := kadm.NewClient(b.Client).ListStartOffsets(b.T.Context(), "__share_group_state")
		if err != nil {
			b.T.Fatal(err)
		}
		o, _ := starts.Lookup("__share_group_state", 0)
		start = o.Offset
	}
}

// The group's configuration has an effect: members do not get records of aborted transactions, and
// cannot renew their locks.
func TestShareGroupSettingsHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		for key, value := range map[string]string{"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed", "share.renew.acknowledge.enable": "false"} {
			if err := b.groupConfig(key, value); err != nil {
				t.Fatalf("%s: %v", key, err)
			}
		}
		cl, err := loopback.NewClient(kgo.SeedBrokers(b.Address), kgo.TransactionalID("x"))
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			if err := cl.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := cl.ProduceSync(context.Background(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if err := cl.EndTransaction(context.Background(), commit); err != nil {
				t.Fatal(err)
			}
		}
		r := &shareReader{b: b, topic: b.joinShareGroup(shareMember)}
		if got := r.fetch().AcquiredRecords[0]; got.FirstOffset == 0 {
			t.Errorf("acquired %+v, although the first transaction was aborted", got)
		}
		renew := kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: 2, LastOffset: 2, AcknowledgeTypes: []int8{renewal}}
		if code := r.fetch(renew).AcknowledgeErrorCode; code != kerr.InvalidRecordState.Code {
			t.Errorf("a renewal gets %v", kerr.ErrorForCode(code))
		}
	})
}

// The broker refuses more members of a share group, and more share sessions, than it permits.
func TestLimitsOfShareGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "group.share.max.size=1", "group.share.max.share.sessions=1")
		for member, want := range []error{nil, kerr.GroupMaxSizeReached} {
			if err := kerr.ErrorForCode(b.firstShareHeartbeat("g", fmt.Sprint(member)).ErrorCode); err != want {
				t.Errorf("member %d: %v, want %v", member, err, want)
			}
		}
		for group, want := range []error{nil, kerr.ShareSessionLimitReached} {
			req, id, member := kmsg.NewPtrShareFetchRequest(), fmt.Sprint(group), shareMember
			req.GroupID, req.MemberID = &id, &member
			if err := kerr.ErrorForCode(ask[*kmsg.ShareFetchResponse](b, req).ErrorCode); err != want {
				t.Errorf("share session %d: %v, want %v", group, err, want)
			}
		}
	})
}

// With share.coordinator.snapshot.update.records.per.snapshot=0, each write of share state is a snapshot. With the
// default, there are up to 500 updates between two snapshots.
func TestSnapshotsOfShareStates(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
			"share.coordinator.state.topic.num.partitions=1", "share.coordinator.snapshot.update.records.per.snapshot=0")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		b.initializeShareState("g")
		write, c := kmsg.NewPtrWriteShareGroupStateRequest(), b.client("x")
		write.GroupID = "g"
		write.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: b.newShareState("g").Topics[0].TopicID, Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{StartOffset: 1}}}}
		resp, err := c.Do(t.Context(), write)
		if err != nil {
			t.Fatal(err)
		}
		if code := resp.(*kmsg.WriteShareGroupStateResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}

		fetch := fetchRequest(1) // after the snapshot that begins the state
		fetch.Topics[0].Topic, fetch.MinBytes, fetch.MaxWaitMillis = "__share_group_state", 1, 30_000
		if resp, err = c.Do(t.Context(), fetch); err != nil {
			t.Fatal(err)
		}
		first, _, err := batch.Next(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
		if err != nil {
			t.Fatal(err)
		}
		written, err := first.Records(nil, 1<<20)
		if err != nil || len(written) != 1 || string(written[0].Key[:2]) != "\x00\x00" { // the key of an update begins with 0, 1
			t.Errorf("the second write is %v, %v", written, err)
		}
	})
}

// With the assignor "rack", a member loses its partition when a member in the broker's rack joins. With
// the assignor "simple", both members would have the partition.
func TestShareAssignorRack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "group.share.assignors=rack", "broker.rack=a", "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
			"group.share.assignment.interval.ms=0")
		if err := b.Create("t", 1, 1); err != nil {
			t.Fatal(err)
		}
		b.joinShareGroup(shareMember)
		join := func(member string, rack *string) (topics int) {
			req := kmsg.NewPtrShareGroupHeartbeatRequest()
			req.GroupID, req.MemberID, req.RackID, req.SubscribedTopicNames = "g", member, rack, []string{"t"}
			resp := ask[*kmsg.ShareGroupHeartbeatResponse](b, req)
			if resp.Assignment == nil {
				t.Fatalf("no assignment: %v", kerr.ErrorForCode(resp.ErrorCode))
			}
			return len(resp.Assignment.TopicPartitions)
		}
		if local, remote := join("AAAAAAAAAAAAAAAAAAAAAw", new("a")), join(shareMember, nil); local != 1 || remote != 0 {
			t.Errorf("the member in the rack has %d topics and the other member %d, want 1 and 0", local, remote)
		}
		if join(shareMember, new("a")) != 1 {
			t.Error("a member that moved into the rack has no partition")
		}
	})
}
