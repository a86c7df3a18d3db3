package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/storage/objects/objectstest"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A log without leader epochs is cut at its saved high watermark, which lies in the removed segment here. The leader has all records.
func TestTruncationOfARemovedSegmentIsNoLoss(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startTieredWith(t, rig.Options{Nodes: 2, Controllers: 1}, kgo.DisableIdempotentWrite())
		c.store.Set(objectstest.Fault{Op: objectstest.Put, Key: ".log", Hang: true})
		c.create("t", []int32{1, 2}, "local.retention.bytes", "-2", "flush.messages", "1")
		c.produce("t", 2)
		time.Sleep(6 * time.Second) // the high watermark is saved
		c.produce("t", 1)
		c.Must(c.alter("t", "local.retention.ms", "1"))
		time.Sleep(2 * time.Second) // the segment is sealed
		c.Kill(2)
		c.removeLocal(2, "*00.log", "leader-epoch-checkpoint")
		c.Restart(2)
		c.produce("t", 1)
		c.awaitInSync("t", 1, 2)
		c.moveTo("t", 2, 1)
		c.expectRecords("t", 0)
		c.Stop(2)
		if n := c.Logged("Committed records were truncated") + c.Logged("they may have been acknowledged"); n > 0 {
			t.Errorf("%d lines report removed records", n)
		}
	})
}
