package integration

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

const lateOrphanAge = 10 * time.Second

// uploadLate lets a replaced leader end its upload of the first segment of "t" after the successor has deleted that copy. The upload
// waits before the object with the given suffix. The old leader fails to delete the late objects, whose keys are returned.
func uploadLate(t *testing.T, suffix string) (c *tieredCluster, late []string) {
	c = startTieredWith(t, rig.Options{Nodes: 3, Controllers: 1,
		Properties: rig.WithDefaults(nil, "gregor.remote.storage.orphan.age.ms", fmt.Sprint(lateOrphanAge.Milliseconds()))})
	c.create("first", []int32{1, 2, 3})
	c.produce("first", segmentRecords+1)
	c.awaitSegments("first", 1)
	next := c.LeaderOf(ids.RemoteMetadataTopic, 0)
	old, third := next%3+1, (next+1)%3+1
	c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: suffix, Hang: true, Times: 1})
	c.create("t", []int32{int32(old), int32(next), int32(third)})
	c.produce("t", segmentRecords+1)
	c.Until("the upload hangs", func() bool { return c.store.Hanging() == 1 })
	c.Must(c.Cut(old, 4))
	c.awaitStats(next, "t", "the successor has replaced the copy", func(s extensions.RemoteLog) bool {
		return s.Leader && s.CopiedEnd == segmentRecords && s.Records == 1
	})

	finished, deletes := c.objects("t"), c.store.Count(objectstest.Delete, "")
	c.store.Set(objectstest.Fault{Op: objectstest.Delete, Err: objectstest.ErrInjected, Times: 1})
	c.Until("the old leader tries to delete its copy", func() bool { return c.store.Count(objectstest.Delete, "") > deletes })
	late = slices.DeleteFunc(c.objects("t"), func(key string) bool { return slices.Contains(finished, key) })
	c.Must(c.Heal())
	c.Must(c.WaitInSync(c.Ctx))
	return c, late
}

func TestLateUploadWithoutRecordsIsRemoved(t *testing.T) {
	for suffix, objects := range map[string]int{".indexes": 2, ".rsm-manifest": 1} {
		for start, segments := range map[int64]int{0: 1, segmentRecords: 0} {
			t.Run(fmt.Sprintf("from %s with log start %d", suffix, start), func(t *testing.T) {
				rig.Run(t, func(t *testing.T) {
					c, late := uploadLate(t, suffix)
					if len(late) != objects {
						t.Fatalf("the late objects are %v", late)
					}
					c.deleteBefore("t", start)
					c.awaitSegments("t", segments)
					c.expectRecords("t", start)
				})
			})
		}
	}
}

// The catalog forgets a deleted copy, so a whole one looks like a segment whose record was lost.
func TestWholeLateUploadStaysUntilTheLogStartPassesIt(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, late := uploadLate(t, ".log")
		if len(late) != 3 {
			t.Fatalf("the late objects are %v", late)
		}
		c.deleteBefore("t", segmentRecords-1)
		time.Sleep(lateOrphanAge)
		sweeps := func() int { return c.store.Count(objectstest.Abort, path.Dir(late[0])) }
		before := sweeps()
		c.Until("a whole sweep has seen the old objects", func() bool { return sweeps() >= before+2 })
		if len(c.objects("t")) != 2*3 {
			t.Fatal("a copy that reaches past the log start was removed")
		}
		c.deleteBefore("t", segmentRecords)
		c.awaitSegments("t", 0)
	})
}

func TestWholeLateUploadIsDeletedWithItsTopic(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c, _ := uploadLate(t, ".log")
		_, err := c.Admin.DeleteTopic(c.Ctx, "t")
		c.Must(err)
		c.Until("the objects are deleted", func() bool {
			c.Must(c.AdvanceClock(time.Minute)) // a deleted topic waits for its purge
			return len(c.objects("t")) == 0
		})
	})
}
