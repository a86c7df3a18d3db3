package integration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tests/rig"
)

// startWithCoordinator starts three brokers, of which the given one coordinates all groups. Their log is compacted at once.
func startWithCoordinator(t *testing.T, coordinator int32) undeleteCluster {
	c := startUndelete(t, rig.Options{Nodes: 3}, "offsets.topic.num.partitions", "1", "log.cleaner.backoff.ms", "100",
		"gregor.offsets.retention.max.minutes", "0", "offsets.retention.check.interval.ms", "1000", "group.streams.initial.rebalance.delay.ms", "0")
	c.CreateTopic(ids.OffsetsTopic,
		map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "1"},
		[]int32{coordinator, coordinator%3 + 1, (coordinator+1)%3 + 1})
	c.CreateTopic("other", nil, []int32{1, 3})
	return c
}

// commit sets the offset of a group without members in partition 0.
func (c undeleteCluster) commit(group, topic string, offset int64) {
	c.T.Helper()
	c.Await(func() error {
		c.Client.PurgeTopicsFromClient(topic) // its id may have changed
		return c.Admin.CommitAllOffsets(c.Ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1, Metadata: "m"}}})
	})
}

// committed returns a group's offsets in the form "t=2m", with their metadata. Like Kafka's tools, it asks for all of them,
// in a version that does not leave out unknown topics.
func (c undeleteCluster) committed(group string) string {
	c.T.Helper()
	cl := c.NewClient(kgo.MaxVersions(kversion.V3_7_0()))
	defer cl.Close()
	var found []string
	c.Await(func() error {
		all, err := kadm.NewClient(cl).FetchOffsets(c.Ctx, group)
		found = nil
		for _, o := range all.Sorted() {
			found = append(found, fmt.Sprintf("%s=%d%.1s", o.Topic, o.At, o.Metadata))
		}
		return errors.Join(err, all.Error())
	})
	return strings.Join(found, " ")
}

func (c undeleteCluster) wantCommitted(group, want string) {
	c.T.Helper()
	if got := c.committed(group); got != want {
		c.T.Fatalf("group %s has the offsets %q, want %q", group, got, want)
	}
}

func (c undeleteCluster) awaitCommitted(group, want string) {
	c.T.Helper()
	c.Await(func() error {
		got := c.committed(group)
		return unless(got == want, "group %s has the offsets %q, want %q", group, got, want)
	})
}

// awaitCompacted waits until compaction has left no record in the coordinator's log whose key has a text and a type.
func (c undeleteCluster) awaitCompacted(text string, kind int16) {
	c.T.Helper()
	c.Await(func() error {
		c.commit("filler", "other", 0) // rolls the segment
		ends, err := c.Admin.ListEndOffsets(c.Ctx, ids.OffsetsTopic)
		if err = errors.Join(err, ends.Error()); err != nil {
			return err
		}
		cl := c.NewClient(kgo.ConsumeTopics(ids.OffsetsTopic), kgo.KeepControlRecords())
		defer cl.Close()
		for next := int64(0); next < ends[ids.OffsetsTopic][0].Offset && c.Ctx.Err() == nil; {
			for _, r := range cl.PollFetches(c.Ctx).Records() {
				key, err := records.ParseKey(r.Key)
				if err == nil && key.ApiKey() == kind && strings.Contains(string(r.Key), text) {
					time.Sleep(time.Second)
					return fmt.Errorf("offset %d still has %+v", r.Offset, key)
				}
				next = r.Offset + 1
			}
		}
		return nil
	})
}

const offsetRecord, keptOffsetRecord = 1, 10001

// readAs reads n records as a member of a group, commits, and leaves.
func (c undeleteCluster) readAs(group, topic string, n int, more ...kgo.Opt) (values string) {
	c.T.Helper()
	cl := c.NewClient(append(more, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
	defer cl.Close()
	for len(values) < n {
		fetches := cl.PollRecords(c.Ctx, 1)
		c.Must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values += string(r.Value) })
	}
	c.Must(cl.CommitUncommittedOffsets(c.Ctx))
	return values
}

func TestUndeleteBringsTheOffsetsOfGroupsBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithCoordinator(t, 1)
		c.CreateTopic("in", nil, []int32{1, 2, 3})
		c.write("in", "abcde")
		c.readAs("classic", "in", 2)
		c.readAs("consumer", "in", 3, kgo.ServerSideBalancer())
		c.commit("simple", "in", 4)
		c.commit("simple", "other", 0)
		c.commit("deleted", "in", 1)
		c.commit("deleted", "other", 0)
		m := newStreamsClient(c.Rig).member("streams", "m", kmsg.TopicInfo{Topic: "counts"})
		m.await("active=1")
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.MemberID, commit.Generation = "streams", "m", m.next.MemberEpoch
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "in", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
		_, err := commit.RequestWith(c.Ctx, c.NewClient(kgo.MaxVersions(kversion.V3_7_0())))
		c.Must(err)
		c.wantCommitted("streams", "in=1")

		c.run("delete in", "")
		for _, group := range []string{"classic", "consumer", "streams"} {
			c.awaitCommitted(group, "")
		}
		c.wantCommitted("simple", "other=0m")
		_, err = c.Admin.DeleteGroup(c.Ctx, "deleted")
		c.Must(err)
		c.Until("empty groups without offsets expire, as in Kafka", func() bool {
			listed, err := c.Admin.ListGroups(c.Ctx)
			return err == nil && slices.Equal(listed.Groups(), []string{"simple", "streams"})
		})
		c.awaitCompacted("\x02in", offsetRecord)
		c.Restart(1) // another broker coordinates now
		c.run("undelete in --execute", "undeleted")

		c.wantCommitted("simple", "in=4m other=0m")
		c.wantCommitted("streams", "in=1")
		c.wantCommitted("deleted", "")
		if got := c.readAs("classic", "in", 1) + c.readAs("consumer", "in", 1, kgo.ServerSideBalancer()); got != "cd" {
			t.Errorf("the groups go on with %q, want c and d", got)
		}
		c.commit("simple", "in", 5)
		c.Kill(1, 2, 3)
		c.Restart(1, 2, 3)
		c.wantCommitted("simple", "in=5m other=0m")
		c.awaitCompacted("", keptOffsetRecord)
	})
}

func TestOffsetsBelongToOneOfTheTopicsWithAName(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithCoordinator(t, 2)
		c.CreateTopic("t", nil, []int32{1})
		c.commit("g", "t", 7)
		c.commit("first", "t", 8)
		c.run("delete t", "")
		c.CreateTopic("t", nil, []int32{1})
		c.write("t", "xy")
		c.wantCommitted("g", "")
		if got := c.readAs("first", "t", 1, kgo.ClientID("reader")); got != "x" {
			t.Errorf("the group begins the new topic with %q", got)
		}
		c.commit("g", "t", 2)
		c.commit("second", "t", 1)

		c.run("undelete t --replace --execute", "undeleted")
		c.awaitCommitted("g", "t=7m") // the command waits for the metadata of the leaders, but not of the coordinator
		c.wantCommitted("first", "t=8m")
		c.wantCommitted("second", "")
		c.run("undelete t --as new --execute", "undeleted")
		c.awaitCommitted("g", "new=2m t=7m")
		c.wantCommitted("second", "new=1m")

		c.run("delete t", "")
		c.awaitCommitted("g", "new=2m")
		c.run("delete t --purge --execute", "")
		c.awaitCompacted("", keptOffsetRecord)
	})
}

func TestUndeleteWhenTheCoordinatorHasMissedTheDeletion(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startUndelete(t, rig.Options{Nodes: 3}, "offsets.topic.num.partitions", "1")
		c.CreateTopic(ids.OffsetsTopic, map[string]string{"cleanup.policy": "compact"}, []int32{3})
		for i, name := range []string{"renamed", "t"} {
			c.CreateTopic(name, nil, []int32{1})
			c.commit("g", name, int64(1+i))
		}
		c.Stop(3)
		c.run("delete renamed t", "")
		c.run("undelete renamed --as new --execute", "undeleted")
		c.CreateTopic("t", nil, []int32{1})
		c.Restart(3)
		c.wantCommitted("g", "new=1m")
		c.commit("g", "t", 9)
		c.run("undelete t --replace --execute", "undeleted")
		c.wantCommitted("g", "new=1m t=2m")
	})
}

// The transaction's results are in another topic, so its offsets must count if and only if it commits.
//
// The group's consumers wait until that transaction ends.
func TestUndeleteKeepsOffsetsThatWereInATransaction(t *testing.T) {
	for want, commits := range map[string]bool{"t=5": true, "t=1m": false} {
		for _, endsAfterReturn := range []bool{false, true} {
			t.Run(fmt.Sprint("commits=", commits, ",afterReturn=", endsAfterReturn), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c := startWithCoordinator(t, 2)
					c.CreateTopic(ids.TransactionsTopic, map[string]string{"cleanup.policy": "compact"}, []int32{1, 3})
					c.CreateTopic("t", nil, []int32{1})
					c.commit("g", "t", 1)
					cl := c.NewClient(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute))
					c.Must(cl.BeginTransaction())
					c.Must(cl.ProduceSync(c.Ctx, &kgo.Record{Topic: "other"}).FirstErr())
					c.commitInTransaction(cl, 5)

					c.run("delete t", "")
					c.awaitCommitted("g", "")
					c.Restart(2)
					if endsAfterReturn {
						c.run("undelete t --execute", "undeleted")
						time.Sleep(2 * time.Second)
					}
					c.Must(cl.EndTransaction(c.Ctx, kgo.TransactionEndTry(commits)))
					if !endsAfterReturn {
						c.wantCommitted("g", "")
						c.awaitCompacted("\x01t", offsetRecord)
						c.Restart(3)
						c.run("undelete t --execute", "undeleted")
					}
					c.wantCommitted("g", want)
					c.awaitCompacted("", keptOffsetRecord)
				})
			})
		}
	}
}

// commitInTransaction adds an offset of group g in topic t to the open transaction of the producer x.
func (c undeleteCluster) commitInTransaction(producer *kgo.Client, offset int64) {
	c.T.Helper()
	id, epoch, err := producer.ProducerID(c.Ctx)
	c.Must(err)
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = "x", "g", id, epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}}
	byName := kversion.Stable()
	byName.SetMaxKeyVersion(req.Key(), 5)
	resp, err := req.RequestWith(c.Ctx, c.NewClient(kgo.MaxVersions(byName)))
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}
