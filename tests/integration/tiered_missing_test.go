package integration

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

const damageLine = "an object is damaged or missing"

// fetchFirst asks one broker for the first record of a topic.
func (c *tieredCluster) fetchFirst(node int, topic string) (bytes int, _ error) {
	return c.fetch(node, topic, func(*kmsg.FetchRequest) {})
}

// fetch is fetchFirst with a changed request.
func (c *tieredCluster) fetch(node int, topic string, change func(*kmsg.FetchRequest)) (bytes int, _ error) {
	topics, err := c.Admin.ListTopics(c.Ctx, topic)
	c.Must(err)
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes, req.MinBytes, req.MaxWaitMillis = 1<<20, 1, 30_000
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topics[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	change(req)
	resp, err := req.RequestWith(c.Ctx, c.Client.Broker(node))
	c.Must(err)
	got := resp.Topics[0].Partitions[0]
	return len(got.RecordBatches), kerr.ErrorForCode(got.ErrorCode)
}

// startWithFollower starts a cluster in which broker 1 leads the topic t, broker 2 follows, and broker 3 has the remote
// metadata. Three segments are only in the store.
func startWithFollower(t *testing.T) *tieredCluster {
	c := startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1,
		Properties: map[string]string{"replica.socket.timeout.ms": "600000"}}) // a fetch that waits for a cut link fails the test
	c.create("t", []int32{1, 2})
	c.produce("t", 3*segmentRecords+1)
	c.awaitOffset("t", localStart, 12)
	c.startMove(ids.RemoteMetadataTopic, 3)
	c.awaitInSync(ids.RemoteMetadataTopic, 3)
	c.Until("the follower has deleted its copied segments", func() bool {
		stats, bytes := c.replica(2, "t")
		return stats.Segments == 3 && bytes > 0 && bytes < 2*recordBytes
	})
	return c
}

func TestSegmentThatExpiresDuringAReadIsNoDamage(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 3*segmentRecords+1)
		c.awaitOffset("t", localStart, 12)
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Key: "/0/", Hang: true})
		found, searcher := make(chan int64), *c
		searcher.Client = c.NewClient() // the search delays all later requests of its connection
		defer searcher.Client.Close()
		go func() { found <- searcher.offset("t", 1) }()
		c.Until("the search asks the store", func() bool { return c.store.Hanging() > 0 })
		c.Must(c.alter("t", "retention.bytes", "9000"))
		c.awaitSegments("t", 2)
		c.store.Set()
		if offset := <-found; offset != -1 && offset != segmentRecords {
			t.Errorf("the search finds offset %d", offset)
		}
		if stats, _ := c.replica(1, "t"); stats.Error != "" || c.Logged(damageLine) > 0 {
			t.Errorf("damage is reported: %q", stats.Error)
		}
		c.expectRecords("t", segmentRecords)
	})
}

func TestFollowerThatLacksADeletionReportsNoDamage(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		c.Must(errors.Join(c.Cut(1, 2), c.Cut(3, 2)))
		c.Must(c.alter("t", "retention.bytes", "9000"))
		c.awaitSegments("t", 2)
		if bytes, err := c.fetchFirst(2, "t"); bytes > 0 || !kerr.IsRetriable(err) {
			t.Errorf("the fetch of a deleted offset gets %d bytes and %v", bytes, err)
		}
		c.Must(c.Heal())
		c.awaitStats(2, "t", "the follower knows the deletion", func(s extensions.RemoteLog) bool { return s.Segments == 2 })
		if c.Logged(damageLine) > 0 {
			t.Error("damage is reported")
		}
	})
}

func TestLostObjectIsReported(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, segmentRecords)
		c.Must(c.bucket.Delete(c.Ctx, c.objects("t")...))
		if bytes, err := c.fetchFirst(1, "t"); bytes > 0 || !kerr.IsRetriable(err) {
			t.Errorf("the fetch gets %d bytes and %v", bytes, err)
		}
		c.awaitStats(1, "t", "the loss is reported", func(s extensions.RemoteLog) bool { return strings.Contains(s.Error, damageLine) })
		if n := c.Logged(damageLine); n != 1 {
			t.Errorf("the log has %d lines about the loss", n)
		}
	})
}

func TestLocalSegmentWhoseCopyWasRemovedIsCopiedAgain(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 2)
		c.create("t", []int32{1, 2}, "local.retention.bytes", "-2")
		c.produce("t", 4*segmentRecords+1)
		c.awaitStats(2, "t", "all is copied", func(s extensions.RemoteLog) bool { return s.Segments == 4 })
		c.remove(0, ".log")
		c.remove(8, ".rsm-manifest")
		c.Must(c.alter("t", "local.retention.bytes", "1"))
		c.awaitOffset("t", localStart, 16)
		if n := len(c.objects("t")); n < 12 {
			t.Fatalf("the disk has lost its segments, and the store has only %d objects", n)
		}
		if n := c.Logged("Segments were deleted from remote storage"); n > 2 {
			t.Errorf("%d deletions, but only two copies were incomplete", n)
		}
		c.expectRecords("t", 0)
		c.awaitSegments("t", 4)
		c.Until("the follower has deleted its segments", func() bool {
			s, bytes := c.replica(2, "t")
			return s.Error == "" && bytes < 2*recordBytes
		})
	})
}

func TestMountThatVanishesWhileTheBrokerRunsLosesNothing(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "local.retention.bytes", "-2")
		c.produce("t", 2*segmentRecords+1)
		c.awaitStats(1, "t", "all is copied", func(s extensions.RemoteLog) bool { return s.Segments == 2 })
		mount := c.unmount(c.bucket.Keys())
		c.Must(c.alter("t", "local.retention.bytes", "1"))
		c.produce("t", segmentRecords)
		c.awaitStats(1, "t", "the cause is shown", func(s extensions.RemoteLog) bool { return strings.Contains(s.Error, "not the store") })
		if first, keys := c.offset("t", localStart), c.objects("t"); first != 0 || len(keys) > 0 {
			t.Fatalf("the disk begins at offset %d, and the mount point has %v", first, keys)
		}
		mount()
		c.awaitOffset("t", localStart, 12)
		c.expectRecords("t", 0)
	})
}

// Each start replays the metadata from the time when the topic was not tiered.
func TestTopicThatWasTieredLaterKeepsItsLogStart(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 2, Controllers: 1})
		c.create("t", []int32{1, 2}, "remote.storage.enable", "false")
		c.produce("t", segmentRecords)
		c.Must(c.alter("t", "remote.storage.enable", "true"))
		c.Must(c.alter("t", "remote.storage.enable", "false", "remote.log.delete.on.disable", "true"))
		c.Must(c.alter("t", "remote.storage.enable", "true"))
		c.produce("t", segmentRecords+1)
		c.awaitOffset("t", localStart, 8)
		first := c.offset("t", logStart)
		for node, end := range []func(...int){c.Kill, c.Stop} {
			end(node + 1)
			c.Restart(node + 1)
			c.awaitInSync("t", 1, 2)
			c.expectRecords("t", first)
		}
	})
}
