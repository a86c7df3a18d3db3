package integration

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/share"
)

// tailCluster has three brokers. Broker 1 coordinates all groups.
type tailCluster struct{ undeleteCluster }

func startTailCluster(t *testing.T) tailCluster {
	c := startUndelete(t, rig.Options{Nodes: 3}, "group.initial.rebalance.delay.ms", "0",
		"offsets.topic.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1")
	c.CreateTopic(ids.OffsetsTopic, map[string]string{"cleanup.policy": "compact"}, []int32{1, 2, 3})
	c.CreateTopic("t", nil, []int32{3})
	return tailCluster{c}
}

// send writes a record with a client that has no old metadata.
func (c tailCluster) send(topic string, partition int32, value string) {
	c.T.Helper()
	c.Await(func() error {
		cl := c.NewClient()
		defer cl.Close()
		return cl.ProduceSync(c.Ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}).FirstErr()
	})
}

// first returns the first record that a client gets from a partition. It writes records until one arrives.
func (c tailCluster) first(cl *kgo.Client, topic string, partition int32) (value string) {
	c.T.Helper()
	c.Until("a record arrives", func() bool {
		c.send(topic, partition, "late")
		ctx, cancel := context.WithTimeout(c.Ctx, time.Second)
		defer cancel()
		for _, r := range cl.PollFetches(ctx).Records() {
			if value == "" && r.Topic == topic && r.Partition == partition {
				value = string(r.Value)
			}
		}
		return value != ""
	})
	return value
}

func (c tailCluster) wantFirst(cl *kgo.Client, topic string, partition int32, want string) {
	c.T.Helper()
	cl.ForceMetadataRefresh()
	if got := c.first(cl, topic, partition); got != want {
		c.T.Fatalf("%s-%d begins with %q, want %q", topic, partition, got, want)
	}
}

func TestGroupReadsNewPartitionsFromTheirFirstRecord(t *testing.T) {
	t.Parallel()
	for name, protocol := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startTailCluster(t)
				start := func() *kgo.Client {
					return c.NewClient(append(protocol, kgo.ConsumerGroup("g"), kgo.ConsumeRegex(), kgo.ConsumeTopics("^t.*"),
						kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())...)
				}
				c.send("t", 0, "old")
				cl := start()
				c.wantFirst(cl, "t", 0, "late")
				c.Must(cl.CommitUncommittedOffsets(c.Ctx))

				c.CreateTopic("t-new", nil, []int32{3})
				c.send("t-new", 0, "first")
				c.Kill(1)
				c.Restart(1)
				c.wantFirst(cl, "t-new", 0, "first")

				cl.Close()
				grow := kmsg.NewPtrCreatePartitionsRequest()
				grow.TimeoutMillis = 30_000
				grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2,
					Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{3}}}}}
				_, err := grow.RequestWith(c.Ctx, c.Client)
				c.Must(err)
				c.send("t", 1, "deleted")
				c.send("t", 1, "first")
				c.Await(func() error {
					deleted, err := kadm.NewClient(c.NewClient()).DeleteRecords(c.Ctx, kadm.Offsets{"t": {1: {Topic: "t", Partition: 1, At: 1}}})
					return errors.Join(err, deleted.Error())
				})
				c.wantFirst(start(), "t", 1, "first")
			})
		})
	}
}

// The coordinator has no replica of the partition, so it must ask the leader before the member asks for its offset.
func TestGroupContinuesAfterItsNextRecordWasDeleted(t *testing.T) {
	t.Parallel()
	for name, protocol := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startTailCluster(t)
				brokers := c.NewClient(kgo.DefaultProduceTopic("t"))
				c.Must(brokers.ProduceSync(c.Ctx, &kgo.Record{}, &kgo.Record{}, kgo.StringRecord("first")).FirstErr())
				c.ConfigureGroup("kafka", "gregor.group.start.policy", "kafka")
				admin := kadm.NewClient(brokers)
				for _, group := range []string{"default", "kafka"} {
					c.Await(func() error {
						return admin.CommitAllOffsets(c.Ctx, group, kadm.Offsets{"t": {0: {Topic: "t", At: 1, LeaderEpoch: -1}}})
					})
				}
				deleted, err := admin.DeleteRecords(c.Ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
				c.Must(errors.Join(err, deleted.Error()))
				for group, want := range map[string]string{"default": "first", "kafka": "late"} {
					c.wantFirst(c.NewClient(append(protocol, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"),
						kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())...), "t", 0, want)
				}
			})
		})
	}
}

func TestCopyIsNotNewToASubscriber(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTailCluster(t)
		c.send("t", 0, "old")
		cl := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		c.wantFirst(cl, "t", 0, "late")
		c.send("t", 0, "late")
		c.run("copy t t-copy --execute", "")
		cl.AddConsumeTopics("t-copy") // a pattern could find the copy while it is empty, and would then read all of it
		c.wantFirst(cl, "t-copy", 0, "late")
	})
}

func TestShareGroupReadsANewTopicUnlessItHasKafkasPolicy(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTailCluster(t)
		c.ConfigureGroup("default", "share.auto.offset.reset", "latest")
		c.ConfigureGroup("latest", "gregor.group.start.policy", "kafka")
		for _, group := range []string{"default", "latest"} {
			join := kmsg.NewPtrShareGroupHeartbeatRequest() // this member fetches nothing
			join.GroupID, join.MemberID, join.SubscribedTopicNames = group, "idle", []string{"jobs"}
			c.Await(func() error {
				resp, err := join.RequestWith(c.Ctx, c.Client.Broker(1))
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.ErrorCode)
			})
		}
		c.CreateTopic("jobs", nil, []int32{3})
		c.send("jobs", 0, "first")
		c.wantFirst(c.NewClient(kgo.ShareGroup("default"), kgo.ConsumeTopics("jobs")), "jobs", 0, "first")
		c.wantFirst(c.NewClient(kgo.ShareGroup("latest"), kgo.ConsumeTopics("jobs")), "jobs", 0, "late")
	})
}

// The answer has the offsets of healthy partitions too, so it must not wait for the leader.
func TestNewPartitionWithoutALeaderStartsAtZero(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTailCluster(t)
		cl := c.NewClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t", "offline"), kgo.ServerSideBalancer(), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		c.wantFirst(cl, "t", 0, "late")
		c.CreateTopic("offline", nil, []int32{2})
		c.Kill(2)
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Group, fetch.Topics = "g", []kmsg.OffsetFetchRequestTopic{{Topic: "offline", Partitions: []int32{0}}}
		c.Await(func() error {
			resp, err := fetch.RequestWith(c.Ctx, c.NewClient(kgo.MaxVersions(kversion.V2_8_0())).Broker(1))
			if err != nil {
				return err
			}
			return unless(resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].Offset == 0, "%+v", resp)
		})
	})
}

func TestQueueWithoutWorkersHasALagInARecreatedTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTailCluster(t)
		c.ConfigureGroup("q", "gregor.share.retry.backoff.ms", "1000", "share.auto.offset.reset", "earliest")
		c.Await(func() error { return share.SetStarts(c.Ctx, c.Client, "q", []share.Start{{Topic: "t"}}) })
		c.run("delete t --execute", "")
		c.Kill(1)
		c.Restart(1)
		c.CreateTopic("t", nil, []int32{3})
		c.send("t", 0, "job")
		c.Await(func() error {
			p := share.AskOffsets(c.Ctx, c.Client, "q")["q"].ByPartition()[ids.TopicPartition{Topic: "t"}]
			return unless(p != nil && p.StartOffset == 0 && p.Lag == 1, "%+v", p)
		})
	})
}
