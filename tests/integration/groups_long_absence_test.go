//go:build synctests

package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The group has read everything when it stops, and the next records arrive on day 8. The first of them is deleted.
func TestGroupThatReturnsAfterEightDaysSkipsNoRecord(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		c := startOrder(t, rig.Options{Properties: map[string]string{"offsets.retention.minutes": "10080",
			"offsets.retention.check.interval.ms": "1000", "offsets.topic.num.partitions": "1"}})
		c.ConfigureGroup("abandoned", "gregor.offsets.retention.max.minutes", "11000")
		c.produce("ab")
		c.wantConsumed("abandoned", 1, "-n", "1")
		c.wantConsumed("returns", 2)
		c.Must(c.AdvanceClock(eightDays))
		c.Until("the expiry of the offset with a short life", func() bool {
			groups, err := kadm.NewClient(c.Client).ListGroups(c.Ctx)
			_, exists := groups["abandoned"]
			return err == nil && !exists
		})
		c.produce("cde")
		c.deleteBefore(3)
		c.wantConsumed("returns", 2, "--from", "end")
	})
}
