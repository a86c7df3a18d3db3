package integration

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tests/rig"
)

// startWithTwoReplicas returns a cluster in which broker 1 leads t, and 2 follows. Node 3 is the controller.
func startWithTwoReplicas(t *testing.T) *backedUp {
	c := startBackedUp(t, "", rig.Options{Nodes: 2, Controllers: 1})
	c.CreateTopic("t", map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}, []int32{1, 2})
	return c
}

func (c *backedUp) awaitLeader(id int) {
	c.T.Helper()
	c.Until(fmt.Sprint("broker ", id, " leads"), func() bool {
		leader, err := c.Leader("t", 0)
		return err == nil && leader == id
	})
}

// handBack lets broker 1 catch up, and lead again.
func (c *backedUp) handBack() {
	c.T.Helper()
	c.Must(c.WaitInSync(c.Ctx))
	c.Stop(2)
	c.awaitLeader(1)
	c.Restart(2)
	c.Must(c.WaitInSync(c.Ctx))
}

// fetchFrom returns the error of a consumer that reads t from one replica.
func (c *backedUp) fetchFrom(broker int, offset int64) error {
	topics, err := c.Admin.ListTopics(c.Ctx, "t")
	c.Must(err)
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: topics["t"].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(broker))
	c.Must(err)
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// As in Apache Kafka, a follower never lowers its log start to the leader's. So a DeleteRecords that has failed may take
// effect much later.
func TestFormerLeaderKeepsAnUnconfirmedLogStart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithTwoReplicas(t)
		c.write(c.Client, "a b c")
		c.Must(c.Isolate(1))
		req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 100, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t",
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}}
		resp, err := req.RequestWith(c.Ctx, c.Client.Broker(1))
		if err := cmp.Or(err, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)); err != kerr.RequestTimedOut {
			t.Fatal("DeleteRecords without the follower:", err)
		}
		time.Sleep(time.Minute)
		c.Must(c.Heal())
		c.awaitLeader(2)
		c.write(c.NewClient(), "d")
		c.Must(c.WaitInSync(c.Ctx))
		c.want("t", "0 0:a 1:b 2:c 3:d 4")
		if before, at := c.fetchFrom(1, 1), c.fetchFrom(1, 2); before != kerr.OffsetOutOfRange || at != nil {
			t.Errorf("the former leader answers %v before its log start, and %v at it", before, at)
		}
		c.handBack()
		c.want("t", "2 2:c 3:d 4")
	})
}

// After an unclean election, new records get offsets before the former leader's log start. Nobody has deleted them.
func TestLogStartOfALostHistoryDeletesNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		before  int64
		isOlder bool // the records that win have an earlier leader epoch than the deleted ones
	}{"some records are left": {3, false}, "no record is left": {4, false}, "no common epoch is left": {3, true}} {
		t.Run(name, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startWithTwoReplicas(t)
				leadAlone := func(id int) {
					c.Stop(3 - id)
					c.Restart(id)
					c.awaitLeader(id)
				}
				c.write(c.Client, "a")
				c.Stop(2)
				if tc.isOlder {
					leadAlone(2)
					c.write(c.NewClient(), "v w x y z")
					leadAlone(1)
				}
				c.write(c.NewClient(), "b c d")
				c.deleteBefore(tc.before)
				leadAlone(2)
				if !tc.isOlder {
					c.write(c.NewClient(), "v w x y z")
				}
				c.Restart(1)
				c.handBack()
				const rest = "1:v 2:w 3:x 4:y 5:z 6"
				if got := c.content("t"); got != "1 "+rest && got != "0 0:a "+rest { // only "a" was deleted
					t.Errorf("t has %q", got)
				}
				if tc.before == 4 && c.Logged("Committed records were truncated") > 0 {
					t.Error("an empty log has reported a loss")
				}
			})
		})
	}
}
