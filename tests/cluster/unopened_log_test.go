package cluster

import (
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A power cut has emptied a sealed segment and has kept the next one. No client uses the partition before the next clean stop.
// The log must end before the lost records, because consumers would skip a gap without a notice, or wait at it for ever.
func TestUnusedLogEndsAtTheGapOfAPowerCut(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := rig.Start(t, rig.Options{Nodes: 1, LogDirs: 1}, kgo.ProducerBatchCompression(kgo.NoCompression()))
		c.CreateTopic("t", map[string]string{"segment.bytes": "1048576"}, []int32{1})
		for range 2 {
			c.Must(c.Client.ProduceSync(c.Ctx, &kgo.Record{Topic: "t", Value: make([]byte, 600_000)}).FirstErr())
		}
		c.Kill(1)
		c.Must(c.WithFiles(rig.Disk{Node: 1, LogDir: 1}, func(fsys vfs.FS, dir string) (err error) {
			for _, name := range []string{segment.FileName(0, segment.LogSuffix), partlog.SegmentListFile} {
				f, openErr := fsys.OpenFile(dir+"/t-0/"+name, os.O_RDWR)
				if openErr != nil {
					return openErr
				}
				err = errors.Join(err, f.Truncate(0), f.Sync(), f.Close())
			}
			return err
		}))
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
