package window

import (
	"math"
	"sort"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Only fetches tell a window which records are scheduled. For an operator, the caller reads the other records from the log.

// Waiting is a record in the log that is not due.
type Waiting struct {
	Time   // of its header
	WaitMs int64
}

// Job describes the record.
func (r Waiting) Job(s *Settings) extensions.Job {
	j := (&record{scheduled: true, deadline: r.WaitMs}).job(s, 0)
	j.Offset = r.Offset
	if s.Order == ByPartition {
		j.Blocks = -1
	}
	return j
}

// Unseen has the offsets at which a window may have scheduled records that Window.Jobs does not return. It is a copy.
type Unseen struct {
	ranges []unseenRange // by offset; the last one has no end
	reading
}

type unseenRange struct {
	Range
	implied bool // the records are finished unless they are after the mark
}

// Unseen returns the offsets whose records were never delivered, and whose times the window lacks.
func (w *Window) Unseen() (u Unseen) {
	if w.parked != nil {
		u.reading = w.parked.reading
	}
	for i := range w.runs {
		r, g := &w.runs[i], Range{w.runs[i].first, w.endOf(i) - 1}
		if r.implied {
			g = Range{max(g.First, w.parked.unread.From), min(g.Last, w.parked.unread.To-1)}
		}
		if g.First <= g.Last && (r.implied || r.free() && r.deliveries == 0) {
			u.ranges = append(u.ranges, unseenRange{g, r.implied})
		}
	}
	u.ranges = append(u.ranges, unseenRange{Range: Range{w.end, math.MaxInt64}})
	return u
}

func (u *Unseen) search(off ids.Offset) unseenRange {
	return u.ranges[sort.Search(len(u.ranges), func(i int) bool { return u.ranges[i].Last >= off })]
}

// Next returns the first of the offsets that is not before `from`.
func (u *Unseen) Next(from ids.Offset) ids.Offset { return max(from, u.search(from).First) }

// Has reports whether a record is at one of the offsets, and is not finished.
func (u *Unseen) Has(r Waiting) bool {
	g := u.search(r.Offset)
	_, waits := u.waits(r.Time)
	return g.First <= r.Offset && (waits || !g.implied)
}
