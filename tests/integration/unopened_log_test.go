package integration

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A power cut has emptied a sealed segment and has kept the next one. No client uses the partition before the next clean stop.
// The log must end before the lost records, because consumers would skip the gap silently, or wait at the gap indefinitely.
func TestUnusedLogEndsAtTheGapOfAPowerCut(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, LogDirs: 1}, kgo.ProducerBatchCompression(kgo.NoCompression()))
		writeTwoSegments(c)
		c.Kill(1)
		emptyFirstSegment(c)
		c.Restart(1)
		c.Stop(1)
		c.Restart(1)
		record, err := c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t"}).First()
		c.Must(err)
		if record.Offset != 0 {
			t.Errorf("a new record has offset %d, want 0: the log must end before the record that the power cut has taken", record.Offset)
		}
	})
}

// The deletion of a topic flushes nothing. The log still has its last record, so its end alone does not show the loss.
func TestUndeleteNoticesTheGapOfAPowerCut(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := undeleteCluster{rig.Start(t, rig.Options{Nodes: 1, LogDirs: 1}, kgo.ProducerBatchCompression(kgo.NoCompression()))}
		writeTwoSegments(c.Rig)
		c.run("delete t", "")
		c.awaitFolders(1, "-delete", 1)
		c.Kill(1)
		emptyFirstSegment(c.Rig)
		c.Restart(1)
		c.refused("undelete t --execute", "broker 1 has lost a part")
	})
}

// writeTwoSegments creates the topic t on broker 1.
func writeTwoSegments(c *rig.Rig) {
	c.CreateTopic("t", map[string]string{"segment.bytes": "1048576"}, []int32{1})
	for range 2 {
		c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
	}
}

// emptyFirstSegment does to the folder of t-0 what a power cut can do.
func emptyFirstSegment(c *rig.Rig) {
	c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) error {
		entries, err := fsys.ReadDir(dir)
		i := slices.IndexFunc(entries, func(e vfs.Entry) bool { return strings.HasPrefix(e.Name, "t-0") })
		if i < 0 {
			return errors.Join(err, errors.New("t-0 has no directory"))
		}
		for _, name := range []string{segment.FileName(0, segment.LogSuffix), partlog.SegmentListFile} {
			f, openErr := fsys.OpenFile(dir+"/"+entries[i].Name+"/"+name, os.O_RDWR)
			if openErr != nil {
				return openErr
			}
			err = errors.Join(err, f.Truncate(0), f.Sync(), f.Close())
		}
		return err
	}))
}
