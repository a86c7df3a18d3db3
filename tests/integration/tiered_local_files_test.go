package integration

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/cluster"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// removeLocal removes files of t from a broker that is down.
func (c *tieredCluster) removeLocal(node int, patterns ...string) {
	c.T.Helper()
	c.Must(c.WithFiles(cluster.Disk{Node: node, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		entries, err := fsys.ReadDir(dir + "/t-0")
		for _, pattern := range patterns {
			removed := errors.New("no file matches " + pattern)
			for _, e := range entries {
				if match, _ := filepath.Match(pattern, e.Name); match {
					removed = fsys.Remove(dir + "/t-0/" + e.Name)
				}
			}
			err = errors.Join(err, removed)
		}
		return err
	}))
}

func TestRefilledSegmentIsCopiedWhole(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1})
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".log", Hang: true})
		c.create("t", []int32{1, 2})
		c.produce("t", 3*segmentRecords+1)
		c.Stop(2)
		c.removeLocal(2, "*04.log")
		c.Must(c.Cut(1, 2))
		c.Restart(2)
		time.Sleep(time.Second) // broker 2 looks at its segments while one is missing
		c.Must(c.Heal())
		c.awaitInSync("t", 1, 2)
		c.Until("the segment is back", func() bool { return c.Logged("Missing records were copied") > 0 })
		c.moveTo("t", 2, 1)
		c.store.Set()
		c.awaitOffset("t", localStart, 12)
		c.expectRecords("t", 0)
	})
}

func TestRemovedLocalSegmentIsReadFromItsCopy(t *testing.T) {
	for file, next := range map[string]int64{"*00.log": 4, "*04.log": 8} {
		t.Run(file, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startTiered(t, 1)
				c.create("t", []int32{1}, "local.retention.bytes", "-2")
				c.produce("t", 2*segmentRecords+1)
				c.awaitStats(1, "t", "the copies", func(s extensions.RemoteLog) bool { return s.CopiedEnd == 8 })
				c.Stop(1)
				c.removeLocal(1, file)
				c.store.Set(objectstest.Fault{Op: objectstest.Any, Key: ".rsm-manifest", Hang: true, Times: 1}) // retention is faster than the look at the copy
				c.Restart(1)
				c.awaitOffset("t", localStart, next)
				c.expectRecords("t", 0)
			})
		})
	}
}

func TestAbortOfRemoteRecordsSurvivesTheRemovalOfSnapshotsAndIndexes(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 1)
		w := c.transactor()
		w.begin(2 * segmentRecords)
		w.end(kgo.TryAbort)
		c.produce("t", 1)
		c.awaitOffset("t", localStart, 8)
		c.Stop(1)
		c.removeLocal(1, "*.snapshot", "*index")
		c.Restart(1)
		c.expectCommitted(0, 10)
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 13)
		c.expectCommitted(0, 10)
	})
}

func TestCommitInARemovedSegmentStaysACommit(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "local.retention.bytes", "-2")
		w := c.transactor()
		w.begin(segmentRecords + 1)
		w.end(kgo.TryCommit)
		c.produce("t", segmentRecords)
		c.awaitStats(1, "t", "the copies", func(s extensions.RemoteLog) bool { return s.CopiedEnd == 9 })
		c.Stop(1)
		c.removeLocal(1, "*04.log", "*.snapshot")
		c.Restart(1)
		c.expectCommitted(0, 1, 2, 3, 4, 6, 7, 8, 9)
		c.produce("t", 1) // no marker has taken its offset
	})
}

func TestRefillHidesTheTransactionThatItFindsOpen(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1})
		c.create("t", []int32{1, 2})
		c.produce("t", 1)
		w := c.transactor()
		w.begin(1)
		c.produce("t", 2*segmentRecords)
		time.Sleep(time.Second) // broker 2 learns the high watermark
		c.Stop(2)
		c.removeLocal(2, "*00.log", "*.snapshot")
		c.Restart(2)
		c.Until("the segment is back", func() bool { return c.Logged("Missing records were copied") > 0 })
		c.awaitInSync("t", 1, 2)
		c.moveTo("t", 2, 1)
		ends, err := c.Admin.ListCommittedOffsets(c.Ctx, "t")
		if c.Must(err); ends["t"][0].Offset != 1 {
			t.Errorf("the last stable offset is %+v", ends["t"][0])
		}
		w.end(kgo.TryCommit)
		c.expectCommitted(0, 1, 2)
	})
}

// The reference has this fix.
func TestCopyIsFoundAfterItsSegmentAndTheEpochsWereRemoved(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1}, "local.retention.bytes", "-2")
		c.produce("t", segmentRecords+1)
		c.Restart(1)
		c.produce("t", segmentRecords)
		c.awaitStats(1, "t", "the copies", func(s extensions.RemoteLog) bool { return s.CopiedEnd == 8 })
		for _, segment := range []string{"*04.log", "*00.log"} {
			c.Stop(1)
			c.removeLocal(1, segment, "leader-epoch-checkpoint")
			c.Restart(1)
			c.produce("t", 1)
		}
		c.awaitOffset("t", localStart, 8)
		c.expectRecords("t", 0)
	})
}

func TestIdleReplicasAgreeThatNoneHasTheFirstSegment(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1})
		c.create("t", []int32{1, 2}, "remote.storage.enable", "false")
		c.produce("t", 2*segmentRecords+1)
		c.Kill(1, 2) // no checkpoint says that the records are committed, so the follower fetches before it asks for them
		c.removeLocal(1, "*00.log")
		c.removeLocal(2, "*00.log")
		c.Restart(1, 2)
		c.awaitOffset("t", -2, segmentRecords)
	})
}
