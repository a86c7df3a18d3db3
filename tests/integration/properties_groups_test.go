package integration

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// The broker refuses settings of a group that are outside the limits in its own configuration. Each of
// these limits differs from its default.
func TestLimitsOfGroupSettings(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "group.share.min.delivery.count.limit=3", "group.share.max.delivery.count.limit=7",
			"group.share.min.partition.max.record.locks=200", "group.share.max.partition.max.record.locks=2500",
			"group.share.min.record.lock.duration.ms=20000", "group.share.max.record.lock.duration.ms=40000",
			"group.share.min.assignment.interval.ms=500", "group.share.max.assignment.interval.ms=2000",
			"group.share.min.heartbeat.interval.ms=4000", "group.share.max.heartbeat.interval.ms=6000",
			"group.share.min.session.timeout.ms=40000", "group.share.max.session.timeout.ms=50000",
			"group.consumer.min.assignment.interval.ms=600", "group.consumer.max.assignment.interval.ms=3000",
			"group.consumer.min.heartbeat.interval.ms=3000", "group.consumer.max.heartbeat.interval.ms=7000",
			"group.consumer.min.session.timeout.ms=30000", "group.consumer.max.session.timeout.ms=70000",
			"group.streams.min.assignment.interval.ms=700", "group.streams.max.assignment.interval.ms=4000",
			"group.streams.min.heartbeat.interval.ms=2000", "group.streams.max.heartbeat.interval.ms=8000",
			"group.streams.max.standby.replicas=4", "group.streams.max.warmup.replicas=5", "group.streams.min.task.offset.interval.ms=9000",
			"group.streams.assignors=org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor")
		for key, limits := range map[string][2]int{
			"share.delivery.count.limit":       {3, 7},
			"share.partition.max.record.locks": {200, 2500},
			"share.record.lock.duration.ms":    {20_000, 40_000},
			"share.assignment.interval.ms":     {500, 2000},
			"share.heartbeat.interval.ms":      {4000, 6000},
			"share.session.timeout.ms":         {40_000, 50_000},
			"consumer.assignment.interval.ms":  {600, 3000},
			"consumer.heartbeat.interval.ms":   {3000, 7000},
			"consumer.session.timeout.ms":      {30_000, 70_000},
			"streams.assignment.interval.ms":   {700, 4000},
			"streams.heartbeat.interval.ms":    {2000, 8000},
			"streams.num.standby.replicas":     {0, 4},
			"streams.num.warmup.replicas":      {0, 5},
			"streams.task.offset.interval.ms":  {9000, math.MaxInt32},
		} {
			for value, want := range map[int]error{limits[0] - 1: kerr.InvalidConfig, limits[0]: nil, limits[1]: nil, limits[1] + 1: kerr.InvalidConfig} {
				if err := b.groupConfig(key, strconv.Itoa(value)); err != want {
					t.Errorf("%s=%d: %v, want %v", key, value, err, want)
				}
			}
		}
		for name, want := range map[string]error{"sticky": nil, "range": kerr.InvalidConfig} {
			if err := b.groupConfig("streams.assignor.name", name); err != want {
				t.Errorf("the assignor %s: %v, want %v", name, err, want)
			}
		}
	})
}

// firstShareHeartbeat sends the first heartbeat of a new member of a share group. The member subscribes to a topic
// that does not exist.
func (b *broker) firstShareHeartbeat(group, member string) *kmsg.ShareGroupHeartbeatResponse {
	b.T.Helper()
	joinGroup(b) // waits for the coordinator
	req := kmsg.NewPtrShareGroupHeartbeatRequest()
	req.Version, req.GroupID, req.MemberID, req.SubscribedTopicNames = 1, group, member, []string{"absent"}
	resp, err := b.client("x").Do(b.T.Context(), req)
	if err != nil {
		b.T.Fatal(err)
	}
	return resp.(*kmsg.ShareGroupHeartbeatResponse)
}

// The response to a heartbeat tells the member when it must send the next one. If no further heartbeat
// arrives, the member is removed when the session timeout of its group has passed.
func TestHeartbeatsOfGroups(t *testing.T) {
	t.Parallel()
	for kind, join := range map[string]func(b *broker, group string) (code int16, interval int32){
		"share": func(b *broker, group string) (int16, int32) {
			r := b.firstShareHeartbeat(group, "first")
			return r.ErrorCode, r.HeartbeatIntervalMillis
		},
		"consumer": func(b *broker, group string) (int16, int32) {
			r := b.member(group, "first")
			return r.ErrorCode, r.HeartbeatIntervalMillis
		},
	} {
		t.Run(kind, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				b := startBroker(t, "offsets.topic.num.partitions=1", "gregor.group.rebalance.heartbeat.interval.ms=0",
					"group.share.min.heartbeat.interval.ms=600", "group.share.heartbeat.interval.ms=600", "group.share.min.session.timeout.ms=700", "group.share.session.timeout.ms=700",
					"group.consumer.min.heartbeat.interval.ms=600", "group.consumer.heartbeat.interval.ms=600", "group.consumer.min.session.timeout.ms=700", "group.consumer.session.timeout.ms=700")
				for key, value := range map[string]string{"share.heartbeat.interval.ms": "650", "share.session.timeout.ms": "800",
					"consumer.heartbeat.interval.ms": "650", "consumer.session.timeout.ms": "800"} {
					if err := b.groupConfig(key, value); err != nil {
						t.Fatal(err)
					}
				}
				for group, want := range map[string]int32{"g": 650, "other": 600} {
					if code, interval := join(b, group); code != 0 || interval != want {
						t.Errorf("%s: %v, the heartbeat interval is %d ms", group, kerr.ErrorForCode(code), interval)
					}
				}
				b.AwaitLine(`member first fenced: no heartbeat for 800 ms.*"group": "g"`)
				b.AwaitLine(`member first fenced: no heartbeat for 700 ms.*"group": "other"`)
			})
		})
	}
}

// If the interval between two assignments is very long, the second member of a group gets no partitions,
// until the configuration changes.
func TestAssignmentIntervals(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1", "group.share.max.assignment.interval.ms=3600000", "group.share.assignment.interval.ms=3600000",
			"group.consumer.max.assignment.interval.ms=3600000")
		if err := b.groupConfig("consumer.assignment.interval.ms", "3600000"); err != nil {
			t.Fatal(err)
		}
		shares := kmsg.NewPtrShareGroupDescribeRequest()
		shares.GroupIDs = []string{"s"}
		for kind, group := range map[string]struct {
			join     func(member string) int16
			describe func() (epoch, assigned int32)
			shorten  func() error
		}{
			"consumer": {
				func(member string) int16 { return b.member("g", member).ErrorCode },
				func() (int32, int32) {
					g := b.describe("g")
					return g.Epoch, g.AssignmentEpoch
				},
				func() error { return b.groupConfig("consumer.assignment.interval.ms", "0") },
			},
			"share": {
				func(member string) int16 { return b.firstShareHeartbeat("s", member).ErrorCode },
				func() (int32, int32) {
					g := ask[*kmsg.ShareGroupDescribeResponse](b, shares).Groups[0]
					return g.GroupEpoch, g.AssignmentEpoch
				},
				func() error { return b.alter("", "group.share.assignment.interval.ms", "0") },
			},
		} {
			t.Log(kind)
			for _, member := range []string{"a", "b"} {
				if code := group.join(member); code != 0 {
					t.Fatal(kerr.ErrorForCode(code))
				}
				time.Sleep(100 * time.Millisecond) // longer than the default interval of a small group
			}
			if epoch, assigned := group.describe(); assigned >= epoch {
				t.Errorf("group epoch %d already has an assignment", epoch)
			}
			if err := group.shorten(); err != nil {
				t.Fatal(err)
			}
			for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
				if epoch, assigned := group.describe(); assigned == epoch {
					return
				} else if time.Now().After(end) {
					t.Fatalf("group epoch %d has no assignment", epoch)
				}
			}
		}
	})
}

// joinClassicGroup joins a group with the classic protocol.
func (b *broker) joinClassicGroup(group string) *kmsg.JoinGroupResponse {
	b.T.Helper()
	req := joinGroup(b)
	req.Group = group
	r := ask[*kmsg.JoinGroupResponse](b, req)
	if r.ErrorCode != kerr.MemberIDRequired.Code {
		return r
	}
	req.MemberID = r.MemberID
	return ask[*kmsg.JoinGroupResponse](b, req)
}

// A classic group begins without a delay, accepts only one member, and cannot be converted to a consumer group.
func TestKeysOfClassicGroupsHaveAnEffect(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0", "group.max.size=1", "group.consumer.migration.policy=downgrade")
		for i, end := 0, time.Now().Add(30*time.Second); ; i++ {
			began := time.Now()
			if r := b.joinClassicGroup(strconv.Itoa(i)); r.ErrorCode != 0 {
				t.Fatal(kerr.ErrorForCode(r.ErrorCode))
			}
			if time.Since(began) < 2*time.Second { // with the default, the first member of a group always waits for three seconds
				break
			} else if time.Now().After(end) {
				t.Fatal("the first member of a group always has to wait")
			}
		}
		for i, want := range []error{nil, kerr.GroupMaxSizeReached} {
			if err := kerr.ErrorForCode(b.joinClassicGroup("g").ErrorCode); err != want {
				t.Errorf("member %d: %v, want %v", i, err, want)
			}
		}
		if r := b.member("g", "x"); r.ErrorMessage == nil || !strings.Contains(*r.ErrorMessage, "online upgrade is disabled") {
			t.Errorf("a member with the consumer protocol gets %+v", r)
		}
	})
}

// appendToOffsets appends records to __consumer_offsets, as a coordinator does. Only this client id may write to
// internal topics.
func (b *broker) appendToOffsets(build *batch.Builder) {
	b.T.Helper()
	data, err := build.Bytes()
	if err != nil {
		b.T.Fatal(err)
	}
	req := produceRequest(b.T, 1)
	req.Topics[0].Topic, req.Topics[0].Partitions[0].Records = ids.OffsetsTopic, data
	resp, err := b.client("__admin_client").Do(b.T.Context(), req)
	if err != nil {
		b.T.Fatal(err)
	}
	if code := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		b.T.Fatal(kerr.ErrorForCode(code))
	}
}

// subscribe adds a member to a consumer group, and returns its epoch. The member subscribes to a regular expression.
func (b *broker) subscribe(group, regex string) int32 {
	b.T.Helper()
	joinGroup(b) // waits for the coordinator
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.SubscribedTopicRegex = group, "a", &regex
	req.RebalanceTimeoutMillis, req.Topics = 10_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	r := ask[*kmsg.ConsumerGroupHeartbeatResponse](b, req)
	if r.ErrorCode != 0 {
		b.T.Fatal(kerr.ErrorForCode(r.ErrorCode))
	}
	return r.MemberEpoch
}

func (b *broker) describe(group string) kmsg.ConsumerGroupDescribeResponseGroup {
	b.T.Helper()
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{group}
	return ask[*kmsg.ConsumerGroupDescribeResponse](b, req).Groups[0]
}

// awaitTopics waits until the only member of group g is assigned partitions of n topics.
func (b *broker) awaitTopics(n int) {
	b.T.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		g := b.describe("g")
		if len(g.Members) == 1 && len(g.Members[0].TargetAssignment.TopicPartitions) == n {
			return
		} else if time.Now().After(end) {
			b.T.Fatalf("the member does not get partitions of %d topics: %+v", n, g)
		}
	}
}

// The test writes records to __consumer_offsets that seem to be a minute old: a committed offset, and the topics
// that match a regular expression. After a restart, the coordinator deletes the offset, and looks for matching
// topics again.
func TestOldRecordsOfGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		file := rig.Formatted(t, "offsets.topic.num.partitions=1", "offsets.topic.compression.codec=1", "offsets.retention.minutes=1", "gregor.offsets.retention.max.minutes=0",
			"offsets.retention.check.interval.ms=100", "group.consumer.regex.refresh.interval.ms=10000")
		b := &broker{rig.StartFormatted(t, file)}
		if err := b.Create("t", 2, 1); err != nil {
			t.Fatal(err)
		}
		b.subscribe("g", "t.*")
		b.awaitTopics(1)
		if err := b.Create("t2", 1, 1); err != nil { // the coordinator looks for new topics at most every ten seconds
			t.Fatal(err)
		}

		now, build := time.Now(), batch.NewBuilder(batch.Options{LeaderEpoch: ids.NoEpoch})
		put := func(key, value records.Record, version int16) {
			build.Append(now.UnixMilli(), records.AppendKey(nil, key), records.AppendValue(nil, value, version), nil)
		}
		put(&records.ConsumerGroupRegularExpressionKey{GroupID: "g", RegularExpression: "t.*"},
			&records.ConsumerGroupRegularExpressionValue{Topics: []string{"t"}, Version: 1 << 60, Timestamp: now.Add(-time.Minute).UnixMilli()}, 0)
		for partition, committed := range []time.Time{now.Add(-time.Minute), now.Add(time.Hour)} {
			put(&records.OffsetCommitKey{Group: "o", Topic: "t", Partition: int32(partition)}, &records.OffsetCommitValue{Offset: 5, CommitTimestamp: committed.UnixMilli()}, 3)
		}
		b.appendToOffsets(build)
		b.Send(syscall.SIGTERM)
		b.AwaitExit(0)

		b = &broker{rig.StartFormatted(t, file)}
		b.subscribe("g", "t.*") // the coordinator matches topics after it knows which of them the member may describe
		b.awaitTopics(2)
		adm := kadm.NewClient(b.Client)
		for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
			offsets, err := adm.FetchOffsets(t.Context(), "o")
			_, old := offsets.Lookup("t", 0)
			_, young := offsets.Lookup("t", 1)
			if err == nil && !old && young {
				break
			} else if time.Now().After(end) {
				t.Fatalf("the committed offsets are %v, %v", offsets, err)
			}
		}
		fetch := fetchRequest(0)
		fetch.Topics[0].Topic = ids.OffsetsTopic
		resp, err := b.client("x").Do(t.Context(), fetch)
		if err != nil {
			t.Fatal(err)
		}
		if first, _, err := batch.Next(resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches); err != nil || first.Codec() != batch.Gzip {
			t.Errorf("the first batch of __consumer_offsets has the codec %v, %v", first.Codec(), err)
		}
	})
}

// With one background thread, the regular expressions of different groups are matched one after another. The
// first expression here is slow: it takes milliseconds for each topic.
func TestBackgroundThreadsOfGroups(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		b := startBroker(t, "offsets.topic.num.partitions=1", "group.coordinator.background.threads=1")
		const topics = 20
		create := kmsg.NewPtrCreateTopicsRequest()
		for i := range topics {
			one := kmsg.NewCreateTopicsRequestTopic()
			one.Topic, one.NumPartitions, one.ReplicationFactor = fmt.Sprintf("%0249d", i), 1, 1
			create.Topics = append(create.Topics, one)
		}
		ask[*kmsg.CreateTopicsResponse](b, create)
		joined := b.subscribe("slow", "(.?){1000}")
		time.Sleep(50 * time.Millisecond) // the search for the first group must begin before the second group joins
		b.subscribe("g", "0.*")
		b.awaitTopics(topics)
		if epoch := b.describe("slow").Epoch; epoch == joined { // a search that finds topics begins a new epoch
			t.Error("the second group gets its topics before the first one")
		}
	})
}
