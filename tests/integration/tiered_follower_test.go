package integration

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// startMove begins to move the partition of a topic to other brokers.
func (c *tieredCluster) startMove(topic string, to ...int32) {
	c.T.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, 0, to)
	c.Until("the move begins", func() bool {
		resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
		return err == nil && resp.Error() == nil
	})
}

// awaitInSync waits until exactly these brokers are in the ISR, in ascending order, and one of them leads.
func (c *tieredCluster) awaitInSync(topic string, want ...int32) {
	c.T.Helper()
	c.Until("the replicas are in sync", func() bool {
		resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(c.Ctx, c.Client)
		if err != nil || len(resp.Topics[0].Partitions) == 0 {
			return false
		}
		p := resp.Topics[0].Partitions[0]
		return slices.Equal(slices.Sorted(slices.Values(p.ISR)), want) && slices.Contains(want, p.Leader)
	})
}

func TestNewReplicaSkipsRemoteRecordsAndThenLeads(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3)
		c.create("t", []int32{1})
		for _, next := range []int32{2, 3, 1} { // each leader adds an epoch
			c.produce("t", 2*segmentRecords)
			c.awaitOffset("t", localStart, c.next["t"]-segmentRecords)
			c.startMove("t", next)
			c.awaitInSync("t", next)
			c.expectRecords("t", 0)
		}
		if _, bytes := c.replica(1, "t"); bytes > 2*segmentRecords*recordBytes {
			t.Fatalf("the replica has copied %d bytes", bytes)
		}
		c.PowerOff(1)
		c.Restart(1)
		c.awaitOffset("t", logStart, 0)
		c.next["t"] -= segmentRecords // the power cut may have taken the active segment
		c.expectRecords("t", 0)
	})
}

func TestFollowerThatWaitsForTheStoreCopiesOtherPartitions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3)
		c.create("t", []int32{1})
		c.create("other", []int32{1, 2})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 2*segmentRecords)
		c.store.Set(objectstest.Fault{Op: objectstest.Get, Key: "/0/", Hang: true})
		c.startMove("t", 1, 2)
		c.Until("the follower asks the store", func() bool { return c.store.Hanging() > 0 })
		c.produce("other", 3)
		c.awaitInSync("other", 1, 2)
		c.awaitInSync("t", 1)
		c.store.Set()
		c.awaitInSync("t", 1, 2)
	})
}

func TestEmptyFollowerStartsAfterAllThatIsCopied(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 3, "follower.fetch.last.tiered.offset.enable", "true")
		c.create("t", []int32{1}, "local.retention.bytes", "12000")
		c.produce("t", 6*segmentRecords+1)
		c.awaitOffset("t", firstUncopied, 24)
		c.awaitOffset("t", localStart, 12)
		c.startMove("t", 2)
		c.awaitInSync("t", 2)
		c.awaitOffset("t", localStart, 24)
		c.expectRecords("t", 0)
	})
}

func TestMoveToAnotherLogDirectoryKeepsTheRemoteRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, LogDirs: 2})
		c.create("t", []int32{1})
		c.produce("t", 2*segmentRecords+1)
		c.awaitOffset("t", localStart, 2*segmentRecords)
		has := func() (with, without string) {
			dirs, err := c.Admin.DescribeBrokerLogDirs(c.Ctx, 1, nil)
			c.Must(err)
			for _, d := range dirs {
				if p, ok := d.Topics.Lookup("t", 0); ok && !p.IsFuture {
					with = d.Dir
				} else {
					without = d.Dir
				}
			}
			return with, without
		}
		_, to := has()
		var req kadm.AlterReplicaLogDirsReq
		req.Add(to, kadm.TopicsSet{"t": {0: {}}})
		_, err := c.Admin.AlterBrokerReplicaLogDirs(c.Ctx, 1, req)
		c.Must(err)
		c.Until("the log has moved", func() bool { with, _ := has(); return with == to })
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 3*segmentRecords)
		c.awaitSegments("t", 3)
		c.Kill(1)
		c.Restart(1)
		c.expectRecords("t", 0)
	})
}

// The follower reads the deletion of a segment from a third broker, while it cannot get the new log start from its leader.
func TestFollowerWithAStaleLogStartSkipsNoRecords(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		c.Until("the follower serves the first record", func() bool { bytes, _ := c.fetchFirst(2, "t"); return bytes > 0 })

		c.Must(c.Cut(1, 2))
		c.Must(c.alter("t", "retention.bytes", "9000"))
		c.awaitStats(2, "t", "the follower knows the deletion", func(s extensions.RemoteLog) bool { return s.Segments == 2 })
		if bytes, err := c.fetchFirst(2, "t"); bytes > 0 || !kerr.IsRetriable(err) {
			t.Errorf("the fetch of a deleted offset gets %d bytes and %v", bytes, err)
		}
		c.Must(c.Heal())
		c.Until("the offset is out of range", func() bool { _, err := c.fetchFirst(2, "t"); return errors.Is(err, kerr.OffsetOutOfRange) })
	})
}
