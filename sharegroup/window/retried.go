package window

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// retriedJobs are the sorted offsets of the available records that an operator has retried. The maximum age does not
// apply to their next delivery.
type retriedJobs []ids.Offset

func (l *retriedJobs) add(off ids.Offset) {
	if i, found := slices.BinarySearch(*l, off); !found {
		*l = slices.Insert(*l, i, off)
	}
}

// prune removes the records that are no longer available.
func (l *retriedJobs) prune(runs *runList) {
	*l = slices.DeleteFunc(*l, func(off ids.Offset) bool { return off < runs.Start() || !runs.runs[runs.find(off)].free() })
}

// exempt returns the batches with a part of its own for each retried record that is too old.
func (l retriedJobs) exempt(batches []Batch) (out []Batch) {
	if len(l) == 0 {
		return batches
	}
	for _, b := range batches {
		i, _ := slices.BinarySearch(l, b.First)
		for ; b.GiveUp == jobformat.TooOld && i < len(l) && l[i] <= b.Last; i++ {
			if b.First < l[i] {
				out = append(out, Batch{First: b.First, Last: l[i] - 1, GiveUp: jobformat.TooOld})
			}
			out = append(out, Batch{First: l[i], Last: l[i]})
			b.First = l[i] + 1
		}
		if b.First <= b.Last {
			out = append(out, b)
		}
	}
	return out
}
