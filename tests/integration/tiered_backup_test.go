package integration

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorbroker/gregor/tests/rig"
)

func TestSegmentsOfATopicThatTheControllersHaveLostAreKept(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		dir, backup := t.TempDir(), t.TempDir()
		c := startTieredWith(t, rig.Options{Nodes: 1, Dir: dir})
		fill := func(topic string) {
			c.create(topic, []int32{1})
			c.produce(topic, segmentRecords+1)
			c.awaitOffset(topic, localStart, segmentRecords)
		}
		fill("old")
		c.Stop(1)
		metadata, err := filepath.Glob(filepath.Join(dir, "*1", "*", "__cluster_metadata-0"))
		c.Must(err)
		c.Must(os.CopyFS(backup, os.DirFS(metadata[0])))
		c.Restart(1)
		fill("lost")
		c.Stop(1)
		c.Must(os.RemoveAll(metadata[0]))
		c.Must(os.CopyFS(metadata[0], os.DirFS(backup)))
		c.Restart(1)
		_, err = c.Admin.CreateTopic(c.Ctx, 50, 1, nil, "filler") // the new history passes the end of the lost one
		c.Must(err)
		c.Until("the broker has decided", func() bool { return c.Logged("segments of a topic are kept") > 0 || len(c.objects("lost")) == 0 })
		c.deleteTopic("old")
		c.awaitSegments("old", 0)
		if left := c.objects("lost"); len(left) != 3 {
			t.Errorf("the store has only %v of a topic that nobody has deleted", left)
		}
	})
}
