package window

import (
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// runList has the states of a range of offsets.
type runList struct {
	runs  []run // sorted by offset, without gaps; the first record is not finished, or may be parked
	end   ids.Offset
	found int // the last result of find, whose callers mostly go through the offsets in order
}

// Start returns the offset of the first unfinished record.
func (l *runList) Start() ids.Offset {
	if len(l.runs) == 0 {
		return l.end
	}
	return l.runs[0].first
}

// End returns the offset after the last record of the window.
func (l *runList) End() ids.Offset { return l.end }

// endOf returns the offset after the i-th run.
func (l *runList) endOf(i int) ids.Offset {
	if i+1 < len(l.runs) {
		return l.runs[i+1].first
	}
	return l.end
}

// find returns the index of the run that contains the offset.
func (l *runList) find(off ids.Offset) int {
	for i := max(0, l.found); i < min(l.found+3, len(l.runs)) && l.runs[i].first <= off; i++ {
		if off < l.endOf(i) {
			l.found = i
			return i
		}
	}
	l.found = sort.Search(len(l.runs), func(i int) bool { return l.runs[i].first > off }) - 1
	return l.found
}

// split ensures that a run begins at the offset, and returns the index of this run. The offset must be
// in the window or at its end.
func (l *runList) split(off ids.Offset) int {
	if off == l.end {
		return len(l.runs)
	}
	i := l.find(off)
	if l.runs[i].first == off {
		return i
	}
	l.runs = slices.Insert(l.runs, i+1, run{off, l.runs[i].record})
	return i + 1
}

// runsBetween returns the runs of the offsets in [from, to). The window may contain only a part of this
// range.
func (l *runList) runsBetween(from, to ids.Offset) []run {
	from, to = max(from, l.Start()), min(to, l.end)
	if from >= to {
		return nil
	}
	i := l.split(from)
	j := l.split(to)
	return l.runs[i:j]
}

// unavailable reports whether one run that is not available has all offsets in [from, to). A caller that only changes
// available records then need not split it.
func (l *runList) unavailable(from, to ids.Offset) bool {
	i := l.find(from)
	return i >= 0 && to <= l.endOf(i) && !l.runs[i].free()
}

// extend adds records to the end of the window. All new records get the state r.
func (l *runList) extend(to ids.Offset, r record) {
	if to <= l.end {
		return
	}
	if n := len(l.runs); n == 0 || l.runs[n-1].record != r {
		l.runs = append(l.runs, run{l.end, r})
	}
	l.end = to
}
