package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// threeDisks is a cluster in which broker 1 leads the topic t and the internal topics. One of them is alone on its first disk.
type threeDisks struct{ *rig.Rig }

func startThreeDisks(t *testing.T, onFirst string) threeDisks {
	c := threeDisks{rig.Start(t, rig.Options{Nodes: 2, Controllers: 1, LogDirs: 3})}
	for _, topic := range []string{"t", ids.OffsetsTopic, ids.TransactionsTopic, ids.ShareStateTopic} {
		c.CreateTopic(topic, map[string]string{"min.insync.replicas": "1"}, []int32{1, 2})
		c.Must(c.WaitInSync(c.Ctx))
		c.Until("the first move", c.move(topic, 2))
	}
	c.Until("the second move", c.move(onFirst, 1))
	return c
}

func (c threeDisks) move(topic string, logDir int) (ended func() bool) {
	var path string
	c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: logDir}, func(_ vfs.FS, dir string) error { path = dir; return nil }))
	_, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, 1, kadm.AlterReplicaLogDirsReq{path: {topic: {0: {}}}})
	c.Must(err)
	return func() bool {
		dirs, _ := c.Admin.DescribeBrokerLogDirs(c.Ctx, 1, nil)
		p, found := dirs.Lookup(path, topic, 0)
		return found && !p.IsFuture
	}
}

func (c threeDisks) hangFirst() {
	c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 1}, faultdisk.Fault{Hangs: true}))
	c.T.Cleanup(func() { c.Kill(1) })
}

func TestMarkerReachesTheNewLeaderOfAPartitionWhoseDiskHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startThreeDisks(t, "t")
		writer := c.NewClient(kgo.TransactionalID("x"))
		c.Must(writer.BeginTransaction())
		c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		c.hangFirst()
		c.Must(writer.EndTransaction(c.Ctx, kgo.TryCommit))
		c.Until("broker 2 leads", func() bool { return c.LeaderOf("t", 0) == 2 })
		c.Must(c.NewClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(c.Ctx).Err())
	})
}

func TestQueueGoesOnAfterTheDiskOfItsStateHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startThreeDisks(t, ids.ShareStateTopic)
		c.ConfigureGroup("g", "share.auto.offset.reset", "earliest")
		c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		worker := c.NewClient(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
		jobs := worker.PollFetches(c.Ctx)
		c.Must(jobs.Err())
		c.hangFirst()
		jobs.Records()[0].Ack(kgo.AckAccept)
		_ = worker.FlushAcks(c.Ctx) // the client may give up before the directory fails
		c.Until("broker 2 leads", func() bool { return c.LeaderOf(ids.ShareStateTopic, 0) == 2 })
		c.Await(func() error {
			req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}}
			resp, err := req.RequestWith(c.Ctx, c.Client)
			if err == nil && (len(resp.Groups[0].Topics) != 1 || resp.Groups[0].Topics[0].Partitions[0].Lag != 0) {
				err = fmt.Errorf("the acknowledgement is not stored: %+v", resp.Groups)
			}
			return err
		})
	})
}

func TestReplicasMoveBetweenHealthyDisksWhileAnotherHangs(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startThreeDisks(t, "t")
		c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		c.Must(c.SetDiskFault(rig.Disk{Node: 1, LogDir: 3}, faultdisk.Fault{Delay: 10 * time.Millisecond})) // the move outlasts its request
		c.move("t", 3)
		c.hangFirst()
		c.Until("the move ends", c.move(ids.OffsetsTopic, 3))
	})
}
