package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// maxSkew is the maximum difference between two clocks. A larger difference is reported.
const maxSkew = 5 * time.Second

const clocksFix = "Synchronize the clocks with NTP"

// ownClock compares the time of the active controller with the clock of this machine. The request was sent at the local time
// `began`, and the response has just arrived.
func (r *Report) ownClock(controller int32, theirs, began time.Time) {
	skew := max(began.Sub(theirs), time.Until(theirs))
	if skew > maxSkew {
		problem := fmt.Sprintf("its clock differs from this machine's by %v", skew.Round(time.Second))
		r.addAt(ClocksDiffer, atNode("controller", controller), problem, clocksFix)
	}
}

// nodeClocks reports the nodes whose clocks the active controller has found to differ.
func (r *Report) nodeClocks(controller int32, d extensions.ClockDifferences) {
	reference := "most nodes, so the node uses their time"
	if !d.Agreed {
		reference = fmt.Sprintf("controller %d. No majority agrees on the time, so data expires by the earliest clock", controller)
	}
	for _, id := range slices.Sorted(maps.Keys(d.AheadMs)) {
		ahead := time.Duration(d.AheadMs[id]) * time.Millisecond
		direction := "ahead of"
		if ahead < 0 {
			direction = "behind"
		}
		problem := fmt.Sprintf("its clock is %v %s that of %s", ahead.Abs().Round(time.Second), direction, reference)
		r.addAt(ClocksDiffer, atNode("node", id), problem, clocksFix)
	}
}
