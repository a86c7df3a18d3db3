package failures

import (
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// maxOffset keeps sums of offsets from overflowing.
const maxOffset = 1 << 62

// Span is the offsets from First to Last. The list that contains the span says what its time and its cause mean.
type Span struct {
	First ids.Offset      `json:"first"`
	Last  ids.Offset      `json:"last"`
	AtMs  int64           `json:"atMs,omitempty"` // since 1970
	Cause jobformat.Cause `json:"cause,omitempty"`
}

// Spans are sorted by offset, and do not overlap. The methods that change them reuse their memory.
type Spans []Span

// search returns the index of the first span that ends at or after an offset.
func (l Spans) search(off ids.Offset) int {
	return sort.Search(len(l), func(i int) bool { return l[i].Last >= off })
}

// Find returns the span that contains an offset.
func (l Spans) Find(off ids.Offset) (_ Span, found bool) {
	if i := l.search(off); i < len(l) && l[i].First <= off {
		return l[i], true
	}
	return Span{}, false
}

// Within returns a copy of the parts that lie between two offsets, which are inclusive.
func (l Spans) Within(first, last ids.Offset) (parts Spans) {
	for i := l.search(first); i < len(l) && l[i].First <= last; i++ {
		s := l[i]
		s.First, s.Last = max(s.First, first), min(s.Last, last)
		parts = append(parts, s)
	}
	return parts
}

// From returns a copy of the parts from an offset on.
func (l Spans) From(first ids.Offset) Spans { return l.Within(first, maxOffset) }

// Size returns the number of offsets.
func (l Spans) Size() (n int64) {
	for _, s := range l {
		n += int64(s.Last - s.First + 1)
	}
	return n
}

// Remove removes the offsets from `first` to `last`.
func (l *Spans) Remove(first, last ids.Offset) {
	from := l.search(first)
	to := from
	for to < len(*l) && (*l)[to].First <= last {
		to++
	}
	if from == to || first > last {
		return
	}
	rest := make([]Span, 0, 2)
	if head := (*l)[from]; head.First < first {
		head.Last = first - 1
		rest = append(rest, head)
	}
	if tail := (*l)[to-1]; tail.Last > last {
		tail.First = last + 1
		rest = append(rest, tail)
	}
	*l = slices.Replace(*l, from, to, rest...)
}

// Add replaces what the list says about the offsets of a span. It joins neighbours with the same time and cause.
func (l *Spans) Add(s Span) {
	l.Remove(s.First, s.Last)
	from := l.search(s.First)
	to := from
	if from > 0 && (*l)[from-1].continuesWith(s) {
		from--
		s.First = (*l)[from].First
	}
	if to < len(*l) && s.continuesWith((*l)[to]) {
		s.Last = (*l)[to].Last
		to++
	}
	*l = slices.Replace(*l, from, to, s)
}

func (s Span) continuesWith(next Span) bool {
	return s.Last+1 == next.First && s.AtMs == next.AtMs && s.Cause == next.Cause
}

// IsValid reports whether the spans are sorted, do not overlap, and have possible offsets and causes.
func (l Spans) IsValid() bool {
	next := ids.Offset(0)
	for _, s := range l {
		if s.First < next || s.Last < s.First || s.Last >= maxOffset || s.Cause >= jobformat.NumCauses {
			return false
		}
		next = s.Last + 1
	}
	return true
}
