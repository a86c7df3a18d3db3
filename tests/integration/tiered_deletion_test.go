package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tests/rig"
	"github.com/gregorbroker/gregor/tools/admin/topic"
)

func (c *tieredCluster) deleteTopic(name string) {
	c.T.Helper()
	c.Must(topic.Purge(c.Ctx, c.Client, name))
}

func TestDeletionOfATopicIsFinishedAfterACrash(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		c.store.Set(objectstest.Fault{Op: objectstest.Delete, Hang: true})
		c.deleteTopic("t")
		c.Until("the deletion has begun", func() bool { return c.store.Hanging() > 0 })
		c.Kill(1)
		c.Until("the deletion has ended with the node", func() bool { return c.store.Hanging() == 0 })
		c.store.Set()
		c.awaitSegments("t", 2)
		c.Restart(1)
		c.awaitSegments("t", 0)
	})
}

func TestTopicIsPurgedWhileItsReplicasAreDown(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1, "rlmm.config.remote.log.metadata.topic.num.partitions", "3")
		c.Until("the metadata topic exists", func() bool { _, err := c.Leader(ids.RemoteMetadataTopic, 0); return err == nil })
		node, err := c.AddBroker()
		c.Must(err)
		c.create("t", []int32{int32(node)})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.Stop(node)
		c.deleteTopic("t")
		c.awaitSegments("t", 0)
	})
}

// A restore writes the records of a topic before it creates the topic.
func TestSegmentsOfATopicThatIsYetToBeCreatedAreKept(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		seg := &catalog.Segment{Partition: catalog.Partition{TopicID: ids.TopicID{9}, TopicPartition: ids.TopicPartition{Topic: "restored"}}, ID: ids.UUID{1}, Epochs: []epochs.Entry{{}}}
		for _, r := range []catalog.Record{catalog.Started(seg), catalog.Updated(seg, catalog.CopyFinished, 1, 0)} {
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: ids.RemoteMetadataTopic, Value: r.AppendTo(nil)}).FirstErr())
		}
		c.Stop(1)
		c.Restart(1)
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 4)
		c.deleteTopic("t")
		c.awaitSegments("t", 0)
		c.Stop(1)
		if n := c.store.Count(objectstest.Delete, "restored"); n > 0 {
			t.Errorf("%d deletions", n)
		}
	})
}

func TestRemoteStorageIsTurnedOffAndOn(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 8)

		c.Must(c.alter("t", "remote.log.copy.disable", "true", "local.retention.bytes", "-2"))
		c.produce("t", 2*segmentRecords)
		c.expectRecords("t", 0)
		c.awaitSegments("t", 2)

		c.Must(c.alter("t", "remote.storage.enable", "false", "remote.log.delete.on.disable", "true"))
		c.awaitSegments("t", 0)
		c.awaitOffset("t", logStart, 8)

		c.Must(c.alter("t", "remote.storage.enable", "true", "remote.log.copy.disable", "false", "local.retention.bytes", "1"))
		c.awaitOffset("t", localStart, 16)
		c.awaitStats(1, "t", "two segments are copied", func(s extensions.RemoteLog) bool { return s.Segments == 2 })
		c.expectRecords("t", 8)

		c.Must(c.alter("t", "remote.log.copy.disable", "true", "local.retention.bytes", "-2"))
		c.produce("t", 2*segmentRecords)
		c.Must(c.alter("t", "retention.bytes", "2000")) // it also deletes a segment that was never copied
		c.awaitOffset("t", logStart, 20)
		c.awaitSegments("t", 0)
	})
}
