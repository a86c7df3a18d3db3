package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorbroker/gregor/tests/rig"
)

func (c undeleteCluster) passDays(days int) {
	c.T.Helper()
	c.Must(c.AdvanceClock(time.Duration(days) * 24 * time.Hour))
}

// memberRecord is the type of the record with the metadata of a consumer group's member.
const memberRecord = 5

// joinAndCommit returns a member that has read the only record of the topic "in", and has committed.
func (c undeleteCluster) joinAndCommit(group string, more ...kgo.Opt) *kgo.Client {
	c.T.Helper()
	cl := c.NewClient(append(more, kgo.ConsumerGroup(group), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())...)
	c.Must(cl.PollRecords(c.Ctx, 1).Err())
	c.Must(cl.CommitUncommittedOffsets(c.Ctx))
	return cl
}

// The groups commit on day 0, and stop reading on day 8. The retention time is seven days. The expiry of the groups day-0 and
// day-6, which never have members, shows that the coordinator has searched for expired offsets.
func TestEveryKindOfGroupKeepsItsOffsetsForTheRetentionTime(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithCoordinator(t, 1)
		c.CreateTopic("in", map[string]string{"retention.ms": "-1"}, []int32{1, 2, 3})
		c.write("in", "a")
		leaving := []*kgo.Client{c.joinAndCommit("classic"), c.joinAndCommit("consumer", kgo.ServerSideBalancer()),
			c.joinAndCommit("to-consumer"), c.joinAndCommit("to-classic", kgo.ServerSideBalancer())}
		resubscribed := c.joinAndCommit("resubscribed")
		streams := newStreamsClient(c.Rig).member("streams", "m", kmsg.TopicInfo{Topic: "counts"})
		streams.await("active=1")
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.MemberID, commit.Generation = "streams", "m", streams.next.MemberEpoch
		commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "in", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
		_, err := commit.RequestWith(c.Ctx, c.NewClient(kgo.MaxVersions(kversion.V3_7_0())))
		c.Must(err)
		c.commit("day-0", "other", 0)
		c.passDays(6)
		c.commit("day-6", "other", 0)
		c.passDays(2)
		c.awaitCommitted("day-0", "")

		for _, member := range append(leaving, resubscribed) {
			member.Close()
		}
		streams.next.MemberEpoch = -1
		c.Must(kerr.ErrorForCode(streams.beat()))
		c.write("other", "b")
		c.readAs("to-consumer", "other", 1, kgo.ServerSideBalancer())
		c.readAs("to-classic", "other", 1)
		staying := c.NewClient(kgo.ConsumerGroup("resubscribed"), kgo.ConsumeTopics("other"), kgo.DisableAutoCommit())
		c.Must(staying.PollRecords(c.Ctx, 1).Err())
		c.passDays(3)
		c.awaitCompacted("consumer", memberRecord)
		c.Restart(1) // another broker coordinates now
		c.passDays(3)
		c.awaitCommitted("day-6", "")

		groups := []string{"classic", "consumer", "streams", "to-consumer", "to-classic", "resubscribed"}
		for _, group := range groups {
			if got := c.committed(group); !strings.HasPrefix(got, "in=1") {
				t.Errorf("six days after it has stopped reading, group %s has the offsets %q, want in=1", group, got)
			}
		}
		c.passDays(2)
		for _, group := range groups[:5] {
			c.awaitCommitted(group, "")
		}
	})
}
