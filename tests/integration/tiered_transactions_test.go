package integration

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// transactor returns a view of the cluster that produces with a new transactional client.
func (c *tieredCluster) transactor() *tieredCluster {
	w := *c
	w.Client = c.NewClient(kgo.TransactionalID("x"))
	return &w
}

// begin begins a transaction with some records of t.
func (c *tieredCluster) begin(records int) {
	c.T.Helper()
	c.Must(c.Client.BeginTransaction())
	c.produce("t", records)
}

func (c *tieredCluster) end(how kgo.TransactionEndTry) {
	c.T.Helper()
	c.Must(c.Client.EndTransaction(c.Ctx, how))
	c.next["t"]++
	c.Until("the marker is written", func() bool { return c.offset("t", -1) == c.next["t"] })
}

// expectCommitted checks the first records that a consumer with read_committed gets from t.
func (c *tieredCluster) expectCommitted(want ...int64) {
	c.T.Helper()
	reader := c.NewClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	var got []int64
	for len(got) < len(want) && c.Ctx.Err() == nil {
		reader.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if len(got) < len(want) || !slices.Equal(got[:len(want)], want) {
		c.T.Fatalf("the offsets %v are committed, want %v", got, want)
	}
}

// remove deletes the objects of t's segment at an offset that have a suffix.
func (c *tieredCluster) remove(start int64, suffix string) {
	c.T.Helper()
	i := slices.IndexFunc(c.objects("t"), func(key string) bool {
		return strings.Contains(key, "/"+valueAt(start)[recordBytes-20:]) && strings.HasSuffix(key, suffix)
	})
	c.Must(c.bucket.Delete(c.Ctx, c.objects("t")[i]))
}

// backUp copies the folder of a cluster with one node. The result stops the node, and puts the copy in its place.
func (c *tieredCluster) backUp(dir string) (goBack func()) {
	backup := c.T.TempDir()
	c.Stop(1)
	c.Must(os.CopyFS(backup, os.DirFS(dir)))
	c.Restart(1)
	return func() {
		c.Stop(1)
		c.Must(os.RemoveAll(dir))
		c.Must(os.CopyFS(dir, os.DirFS(backup)))
	}
}

func TestTransactionWhoseMarkerIsLostIsAborted(t *testing.T) {
	t.Parallel()
	for _, lost := range []string{"nothing", "the last snapshot", "all snapshots"} {
		t.Run(lost, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1})
				c.create("t", []int32{1})
				w := c.transactor()
				w.begin(1)
				w.end(kgo.TryCommit)
				w.begin(4)
				w.end(kgo.TryAbort) // at offset 6, in the second segment
				w.begin(4)
				w.end(kgo.TryAbort)
				c.awaitOffset("t", localStart, 10)
				if lost != "nothing" {
					c.remove(5, ".indexes")
				}
				if lost == "all snapshots" {
					c.remove(0, ".indexes")
				}
				c.wipe()
				c.next["t"] = 11 // after the new marker
				c.produce("t", 1)
				c.expectCommitted(0, 11)
			})
		})
	}
}

func TestBackupAbortsTheOpenTransactionsOfLaterSegments(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		c := startTieredWith(t, rig.Options{Nodes: 1, Dir: dir})
		c.create("t", []int32{1})
		c.produce("t", 1)
		goBack := c.backUp(dir)
		w := c.transactor()
		w.begin(1)
		w.end(kgo.TryCommit) // raises the producer's epoch
		w.begin(3)
		w.end(kgo.TryAbort)
		c.awaitOffset("t", localStart, 5)
		goBack()
		c.Restart(1)
		c.next["t"] = 6
		w = c.transactor() // gets the same producer id again
		w.begin(1)
		w.end(kgo.TryCommit)
		c.expectCommitted(0, 1, 6)
	})
}

func TestUncleanLeaderEndsATransactionThatTheStoreShowsToHaveEnded(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		w := c.transactor()
		w.begin(segmentRecords)
		c.Must(c.alter("t", "min.insync.replicas", "1"))
		c.Stop(2)
		w.end(kgo.TryAbort)
		c.awaitOffset("t", localStart, 16)
		c.electUnclean(1, 2)
		c.produce("t", 1)
		c.deleteBefore("t", 12)
		c.expectCommitted(12, 18)
	})
}

func TestNewFollowerRebuildsALostSnapshot(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 2, Controllers: 1})
		c.create("t", []int32{1})
		c.produce("t", 1)
		w := c.transactor()
		w.begin(2 * segmentRecords)
		w.end(kgo.TryAbort)
		c.produce("t", 1)
		c.awaitOffset("t", localStart, 8)
		c.remove(4, ".indexes")
		c.startMove("t", 2)
		c.awaitInSync("t", 2)
		c.expectCommitted(0, 10)
	})
}

func TestTransactionThatMayHaveEndedInAGapIsNotRead(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 1, Controllers: 1})
		c.create("t", []int32{1})
		c.produce("t", 1)
		w := c.transactor()
		w.begin(segmentRecords)
		w.end(kgo.TryAbort)
		c.produce("t", 2*segmentRecords)
		c.awaitOffset("t", localStart, 13)
		c.remove(4, ".rsm-manifest")
		c.wipe()
		c.awaitStats(1, "t", "the gap is counted", func(s extensions.RemoteLog) bool { return s.MissingOffsets > 0 })
		c.expectCommitted(0)
		if bytes, err := c.fetch(1, "t", func(req *kmsg.FetchRequest) {
			req.IsolationLevel, req.Topics[0].Partitions[0].FetchOffset = 1, 1
		}); bytes > 0 || !kerr.IsRetriable(err) {
			t.Errorf("the fetch of the transaction gets %d bytes and %v", bytes, err)
		}
	})
}

func TestFollowerThatTruncatesBelowItsLocalStartKnowsTheOpenTransactions(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startWithFollower(t)
		w := c.transactor()
		w.begin(segmentRecords)
		c.Must(c.alter("t", "min.insync.replicas", "1"))
		c.Stop(2)
		c.produce("t", 3*segmentRecords)
		c.electUnclean(1, 2)
		c.next["t"] = 17
		w.end(kgo.TryAbort)
		c.transactor().begin(0) // waits until the coordinator has ended the transaction
		c.Client = c.NewClient()
		defer c.Client.Close()
		c.produce("t", segmentRecords)
		c.awaitOffset("t", localStart, 21)
		c.Must(c.alter("t", "local.retention.bytes", "-2"))
		c.electUnclean(2, 1)
		c.Restart(2)
		c.awaitInSync("t", 1, 2)
		c.startMove("t", 2)
		c.awaitInSync("t", 2)
		c.deleteBefore("t", 12)
		c.expectCommitted(12, 17)
	})
}
