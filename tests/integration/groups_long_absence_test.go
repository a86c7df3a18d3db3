//go:build synctests

package integration

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorbroker/gregor/tests/rig"
)

// The group has read everything when it stops, and the next records arrive on day 8.
func TestGroupThatReturnsAfterEightDaysSkipsNoRecord(t *testing.T) {
	rig.Run(t, func(t *testing.T) {
		for _, isSet := range []bool{false, true} {
			settings := map[string]string{"offsets.retention.check.interval.ms": "1000", "offsets.topic.num.partitions": "1"}
			if isSet {
				settings["offsets.retention.minutes"] = "10080"
			}
			c := startOrder(t, rig.Options{Properties: settings})
			c.produce("ab")
			c.wantConsumed("abandoned", 1, "-n", "1")
			c.wantConsumed("returns", 2)
			c.deleteBefore(2)
			c.Must(c.AdvanceClock(eightDays))
			c.Until("the expiry of the offset before the log's start", func() bool {
				groups, err := kadm.NewClient(c.Client).ListGroups(c.Ctx)
				_, exists := groups["abandoned"]
				return err == nil && !exists
			})
			c.produce("cde")
			c.wantConsumed("returns", map[bool]int{false: 3, true: 0}[isSet], "--from", "end")
		}
	})
}
