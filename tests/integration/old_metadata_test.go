package integration

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// returnToOldMetadata writes 5 records in later leader epochs than a copy of the metadata has, puts that copy back on all nodes, and
// writes 5 more. Each record has its own segment, and so needs its own fetch.
func returnToOldMetadata(t *testing.T, replicas ...int32) *rig.Rig {
	c := rig.Start(t, rig.Options{Nodes: 3})
	c.CreateTopic("t", map[string]string{"internal.segment.bytes": "100"}, replicas)
	write := func() {
		writer := c.NewClient()
		for range 5 {
			c.Must(writer.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).FirstErr())
		}
	}
	editMetadata := func(edit func(fsys vfs.FS, dir string) error) {
		c.Kill(1, 2, 3)
		for _, id := range c.IDs() {
			c.Must(c.WithFiles(rig.Disk{Node: id, LogDir: -1}, func(fsys vfs.FS, dir string) error { return edit(fsys, dir+"/__cluster_metadata-0/") }))
		}
		c.Restart(1, 2, 3)
		c.Must(c.WaitInSync(c.Ctx))
	}
	saved := map[string][]byte{}
	editMetadata(func(fsys vfs.FS, dir string) error {
		entries, err := fsys.ReadDir(dir)
		for i := 0; i < len(entries) && err == nil; i++ {
			saved[dir+entries[i].Name], err = vfs.ReadFile(fsys, dir+entries[i].Name, 1<<30)
		}
		return err
	})
	for range 4 {
		c.Restart(c.LeaderOf("t", 0))
		c.Must(c.WaitInSync(c.Ctx))
	}
	write()
	editMetadata(func(fsys vfs.FS, dir string) error {
		err := errors.Join(fsys.RemoveAll(dir), fsys.MkdirAll(dir))
		for name, data := range saved {
			if strings.HasPrefix(name, dir) {
				err = errors.Join(err, partlog.ReplaceFile(fsys, name, data))
			}
		}
		return err
	})
	write()
	return c
}

func moveTopicT(c *rig.Rig, replicas ...int32) {
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign("t", 0, replicas)
	resp, err := c.Admin.AlterPartitionAssignments(c.Ctx, req)
	c.Must(errors.Join(err, resp.Error()))
}

func TestRecordsAreNotDroppedAsRetriesAfterTheMetadataWentBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := returnToOldMetadata(t, 1, 2, 3)
		ends, err := c.Admin.ListEndOffsets(c.Ctx, "t")
		if c.Must(errors.Join(err, ends.Error())); ends["t"][0].Offset != 10 {
			t.Errorf("the log has %d of 10 acknowledged records", ends["t"][0].Offset)
		}
	})
}

func TestLeaderEpochsPassThoseOfLogsThatAreNewerThanTheMetadata(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := returnToOldMetadata(t, 1, 2)
		moveTopicT(c, 3)
		c.Until("the new replica leads", func() bool { return c.LeaderOf("t", 0) == 3 })
		var epochs []int32
		for reader := c.NewClient(kgo.ConsumeTopics("t")); len(epochs) < 10; c.Must(c.Ctx.Err()) {
			reader.PollFetches(c.Ctx).EachRecord(func(r *kgo.Record) { epochs = append(epochs, r.LeaderEpoch) })
		}
		if !slices.IsSorted(epochs) || c.Logged("Leader epochs are raised") == 0 {
			t.Errorf("the epochs of the records are %v, or the warning is missing", epochs)
		}
	})
}

// A broker does not report the log of a partition without other replicas, so its epochs may go back, as in Kafka.
func TestFollowerDoesNotFillItsDiskWhenTheEpochsOfItsLeaderGoBack(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := returnToOldMetadata(t, 1)
		for range 5 { // followers accept no batch from a later epoch than the present one
			c.Restart(1)
		}
		moveTopicT(c, 1, 2)
		c.Until("the follower reports the cause", func() bool {
			return strings.Contains(c.LogText(), "epochs in its log decrease") || c.Logged("was set aside") > 1
		})
		if n := c.Logged("was set aside"); n > 1 {
			t.Errorf("the same records were set aside %d times", n)
		}
	})
}
