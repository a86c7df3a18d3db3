package integration

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tests/rig"
)

// hourMs is a delay that outlasts every test.
const hourMs = "3600000"

func (c *orderCluster) deleteBefore(offset int64) {
	c.T.Helper()
	var before kadm.Offsets
	before.AddOffset("jobs", 0, offset, -1)
	deleted, err := kadm.NewClient(c.Client).DeleteRecords(c.Ctx, before)
	c.Must(err)
	c.Must(deleted.Error())
}

func TestDeletedRecordDoesNotHoldItsKey(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"key", "partition"} {
		t.Run(order, func(t *testing.T) {
			rig.Run(t, func(t *testing.T) {
				c := startOrder(t, rig.Options{}, orderSetting, order, maxDelaySetting, hourMs, delaySetting, hourMs, "share.record.lock.duration.ms", "60000")
				c.produce("aaa")
				c.take("x", 0)
				c.deleteBefore(1)
				c.nothing("y") // x still works on the deleted record
				c.ack("x", kgo.AckRelease, 0)
				c.take("y", 1)
			})
		})
	}
}

func TestDeletedRecordsDoNotFillTheWindow(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		const unfinished = 20_000
		c := startOrder(t, rig.Options{}, maxDelaySetting, hourMs, delaySetting, hourMs)
		c.produce(strings.Repeat("-", unfinished+1))
		for first := int64(0); first < unfinished; first += 2000 {
			offsets := make([]int64, 2000)
			for i := range offsets {
				offsets[i] = first + int64(i)
			}
			c.take("x", offsets...)
			c.ack("x", kgo.AckRelease, offsets...)
		}
		c.awaitStats(func(s extensions.ShareStats) bool { return s.Delayed == unfinished })
		c.nothing("x")
		c.deleteBefore(unfinished)
		c.take("x", unfinished)
	})
}
