package window

import (
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// retriedJobs are the available records that an operator has retried. The maximum age does not apply to their next delivery.
type retriedJobs struct{ failures.Spans }

func (l *retriedJobs) add(off ids.Offset) { l.Add(failures.Span{First: off, Last: off}) }

// prune removes the records that are no longer available.
func (l *retriedJobs) prune(runs *runList) {
	var kept failures.Spans
	for _, g := range l.Spans {
		for i := max(0, runs.find(g.First)); i < len(runs.runs) && runs.runs[i].first <= g.Last; i++ {
			if first, last := max(g.First, runs.runs[i].first), min(g.Last, runs.endOf(i)-1); runs.runs[i].free() && first <= last {
				kept = append(kept, failures.Span{First: first, Last: last})
			}
		}
	}
	l.Spans = kept
}

// Exempt returns the batches with parts of their own for those of some jobs that are too old. These parts are not given up.
func Exempt(batches []Batch, jobs failures.Spans) (out []Batch) {
	if len(jobs) == 0 {
		return batches
	}
	for _, b := range batches {
		if b.GiveUp != jobformat.TooOld {
			out = append(out, b)
			continue
		}
		for _, g := range jobs.Within(b.First, b.Last) {
			if b.First < g.First {
				out = append(out, Batch{First: b.First, Last: g.First - 1, GiveUp: jobformat.TooOld})
			}
			out = append(out, Batch{First: g.First, Last: g.Last})
			b.First = g.Last + 1
		}
		if b.First <= b.Last {
			out = append(out, b)
		}
	}
	return out
}
