package window

import (
	"errors"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// A redrive makes finished records available again, with no deliveries. The window then begins at the first of them, so
// the order of their keys, the lag and the holds need no further rule.

// Errors of CheckReopen. Both pass by themselves.
var (
	ErrLetterPending = errors.New("a job is still being given up")
	ErrNoRoom        = errors.New("20,000 jobs of the partition are waiting or running; the members must finish some of them first")
)

// CheckReopen returns an error unless Reopen may be called.
func (w *Window) CheckReopen(jobs failures.Spans) error {
	for _, g := range jobs {
		for i := max(0, w.find(g.First)); i < len(w.runs) && w.runs[i].first <= g.Last && g.First < w.end; i++ {
			if r := &w.runs[i]; r.state == archiving || r.storing() {
				return ErrLetterPending
			}
		}
	}
	if len(jobs) > 0 && w.weight()+ids.Offset(len(jobs)) > maxUnfinished {
		return ErrNoRoom
	}
	return nil
}

// Cover returns few spans that contain the jobs, and no other unfinished record of the window.
func (w *Window) Cover(jobs failures.Spans, atMs int64) (cover failures.Spans) {
	for _, g := range jobs {
		if n := len(cover); n > 0 && g.First <= w.end && len(w.Unfinished(cover[n-1].Last+1, g.First)) == 0 {
			cover[n-1].Last = g.Last
		} else {
			cover = append(cover, failures.Span{First: g.First, Last: g.Last, AtMs: atMs})
		}
	}
	return cover
}

// Unfinished returns the records of the window in [from, to) that may still be delivered, except for parked ones.
func (w *Window) Unfinished(from, to ids.Offset) (out []Range) {
	for i := max(0, w.find(from)); i < len(w.runs) && w.runs[i].first < to; i++ {
		if g := (Range{max(from, w.runs[i].first), min(to, w.endOf(i)) - 1}); w.runs[i].state < archiving && g.First <= g.Last {
			out = append(out, g)
		}
	}
	return out
}

// Reopen makes the finished ones of some records available. The next write must be a Replacement.
func (w *Window) Reopen(jobs failures.Spans) {
	if len(jobs) == 0 {
		return
	}
	if first, start := jobs[0].First, w.Start(); first < start {
		w.runs = slices.Insert(w.runs, 0, run{first, record{state: acknowledged, next: acknowledged, merged: true}})
		w.parked.keepListed(Range{first, start - 1})
	}
	for _, g := range jobs {
		if w.parked != nil && w.parked.remove(g.First, g.Last+1) > 0 {
			w.parked.keepListed(Range{g.First, g.Last})
		}
		runs := w.runsBetween(g.First, g.Last+1)
		for i := range runs {
			if runs[i].finished() {
				runs[i].record = record{}
			}
		}
	}
	w.merged, w.overtaken = min(w.merged, jobs[0].First), true
	w.ForgetKeys()
	w.settle()
}

// keepListed keeps a checkpoint from implying records whose times are not known. p may be nil.
func (p *parking) keepListed(g Range) {
	if p != nil {
		p.exceptions = append(p.exceptions, exception{g, deliverystate.Due{Ms: math.MaxInt64}})
	}
}
