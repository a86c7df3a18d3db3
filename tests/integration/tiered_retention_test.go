package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

func (c *tieredCluster) deleteBefore(topic string, offset int64) {
	c.T.Helper()
	var before kadm.Offsets
	before.AddOffset(topic, 0, offset, -1)
	c.Until("DeleteRecords succeeds", func() bool {
		deleted, err := c.Admin.DeleteRecords(c.Ctx, before)
		return err == nil && deleted.Error() == nil
	})
}

func TestSegmentsAreCopiedAndExpire(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTiered(t, 1)
		c.create("t", []int32{1})
		c.produce("t", 6*segmentRecords+1)
		c.awaitOffset("t", localStart, 24)
		c.awaitStats(1, "t", "six segments are copied", func(s extensions.RemoteLog) bool {
			return s.Segments == 6 && s.CopiedEnd == 24 && s.Bytes > 24*recordBytes && s.CopyLagSegments == 0
		})
		c.expectRecords("t", 0)

		c.deleteBefore("t", 5)
		c.awaitSegments("t", 5)
		c.expectRecords("t", 5)

		c.Must(c.alter("t", "retention.bytes", "12000")) // two segments and the active one are less
		c.awaitSegments("t", 3)
		c.Kill(1)
		c.Restart(1)
		c.expectRecords("t", 12)

		c.Must(c.AdvanceClock(8 * 24 * time.Hour))
		c.awaitOffset("t", logStart, 25)
		c.awaitSegments("t", 0)
	})
}
