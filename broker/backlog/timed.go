package backlog

import (
	"math"
	"slices"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
)

const (
	// maxTimed leaves room for the finished records that timed.pruned keeps.
	maxTimed  = window.MaxParked * 5 / 4
	timedPage = 4096
)

// timed has the records with a time in their header that may be unfinished, by offset. Concurrent counts share its
// pages, so only the last one of a result of pruned may be changed.
type timed struct {
	pages [][]deliverystate.Due
	count int
}

// rangeCursor searches sorted ranges for increasing offsets.
type rangeCursor []deliverystate.Range

func (c *rangeCursor) contains(off ids.Offset) bool {
	for len(*c) > 0 && (*c)[0].To <= off {
		*c = (*c)[1:]
	}
	return len(*c) > 0 && (*c)[0].From <= off
}

// needsTime reports whether this count or a later one may depend on the time of a record.
func (q *Query) needsTime(d deliverystate.Due, ranges *rangeCursor) bool {
	return (d.Ms > q.NowMs || d.After(q.Implied.Mark)) && ranges.contains(d.Offset)
}

// pruned returns a copy without most of the records that are no longer needed.
func (t timed) pruned(q *Query, ranges rangeCursor) (out timed) {
	var kept []deliverystate.Due
	for i, page := range t.pages {
		kept = kept[:0]
		for _, d := range page {
			if q.needsTime(d, &ranges) {
				kept = append(kept, d)
			}
		}
		if n := len(out.pages); n > 0 && len(out.pages[n-1])+len(kept) <= timedPage {
			out.pages[n-1], out.count = slices.Concat(out.pages[n-1], kept), out.count+len(kept)
			continue
		}
		if len(kept) < len(page)*7/8 || i == len(t.pages)-1 {
			page = slices.Clone(kept)
		}
		out.pages, out.count = append(out.pages, page), out.count+len(page)
	}
	return out
}

func (t *timed) add(d deliverystate.Due) {
	if n := len(t.pages); n == 0 || len(t.pages[n-1]) == timedPage {
		t.pages = append(t.pages, nil)
	}
	last := &t.pages[len(t.pages)-1]
	if *last, t.count = append(*last, d), t.count+1; len(*last) == timedPage {
		*last = slices.Clone(*last) // without the reserve of append
	}
}

// timedCount counts the unfinished records of a timed.
type timedCount struct {
	waiting        int64 // not due
	waitingCounted int64 // those of them in the counted ranges
	dueImplied     int64 // due, and outside the counted ranges
	first          ids.Offset
}

// tally counts the records that are in `counted`, which is a part of `ranges`, and those in the other ranges that are
// unfinished because of the checkpoint.
func (t timed) tally(q *Query, ranges, counted rangeCursor) timedCount {
	c := timedCount{first: math.MaxInt64}
	for _, page := range t.pages {
		for _, d := range page {
			in := counted.contains(d.Offset)
			if !in && !(d.After(q.Implied.Mark) && ranges.contains(d.Offset)) {
				continue
			}
			c.first = min(c.first, d.Offset)
			switch waits := q.Schedule.ByHeader && d.Ms > q.NowMs; {
			case waits && in:
				c.waiting++
				c.waitingCounted++
			case waits:
				c.waiting++
			case !in:
				c.dueImplied++
			}
		}
	}
	return c
}
