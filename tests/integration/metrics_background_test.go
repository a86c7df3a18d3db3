package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/node/faultdisk"
	"github.com/gregorbroker/gregor/tests/rig"
)

// A full disk does not fail its log directory, so the checkpoints fail in each round until there is space again.
func TestFailingCheckpointsAreVisible(t *testing.T) {
	const failures = `gregor_background_failures_total{work="checkpoint"}`
	const overdue = `gregor_background_overdue_seconds{work="checkpoint"}`
	rig.Run(t, func(t *testing.T) {
		c := startMonitored(t, rig.Options{Nodes: 1, Properties: map[string]string{
			"replica.high.watermark.checkpoint.interval.ms": "2000", "log.flush.offset.checkpoint.interval.ms": "2000",
		}})
		c.CreateTopic("orders", nil, []int32{1})
		c.Must(c.NewClient().ProduceSync(c.Ctx, &kgo.Record{}).FirstErr())
		wantSeries(c, series{failures: 0, overdue: 0}, 1)

		c.Must(c.SetDiskFault(rig.Disk{Node: 1}, faultdisk.Fault{Full: true}))
		c.Await(func() error {
			if got := scrape(c, 1); got[failures] < 3 || got[overdue] < 4 {
				return fmt.Errorf("%v failures, and overdue for %v s", got[failures], got[overdue])
			}
			return nil
		})

		c.Must(c.SetDiskFault(rig.Disk{Node: 1}, faultdisk.Fault{}))
		failed := wantSeries(c, series{overdue: 0}, 1)[failures]
		time.Sleep(5 * time.Second)
		wantSeries(c, series{failures: max(failed, 3), overdue: 0}, 1)
	})
}
