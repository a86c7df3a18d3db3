package backlog

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// maxSpans is the number of spans above which neighbouring spans are joined.
const maxSpans = 128

// span says that the offsets in [from, to) have at most this many records.
type span struct {
	from, to ids.Offset
	records  int64
}

func (s span) size() int64 { return int64(s.to - s.from) }
func (s span) empty() bool { return s.records == 0 }
func (s span) full() bool  { return s.records == s.size() }

// within returns the part of s in [from, to).
func (s span) within(from, to ids.Offset) span {
	s.from, s.to = max(s.from, from), min(s.to, to)
	s.records = min(s.records, s.size())
	return s
}

// spans are the counted parts of a log, ordered by offset.
type spans []span

// add appends s, and joins it with the last span if that loses no information.
func (list *spans) add(s span) {
	if s.size() <= 0 {
		return
	}
	if n := len(*list); n > 0 {
		if last := &(*list)[n-1]; last.to == s.from && (last.empty() && s.empty() || last.full() && s.full()) {
			last.to, last.records = s.to, last.records+s.records
			return
		}
	}
	*list = append(*list, s)
}

// scanFunc calls yield with a span for each batch that overlaps [from, to), in order. It may stop early.
type scanFunc func(from, to ids.Offset, yield func(batch span))

// count returns an upper bound for the records in the ranges, and the spans for the next call. It scans only the
// offsets that the known spans do not cover. An offset that was never scanned counts as a record.
func count(known spans, ranges []deliverystate.Range, scan scanFunc) (records int64, next spans) {
	for _, r := range ranges {
		at := r.From
		scanUpTo := func(to ids.Offset) {
			if at >= to {
				return
			}
			scan(at, to, func(batch span) {
				next.add(span{from: at, to: min(batch.from, to)}) // removed by compaction
				next.add(batch.within(at, to))
				at = min(batch.to, to)
			})
			records += int64(to - at)
		}
		for ; len(known) > 0 && known[0].from < r.To; known = known[1:] {
			s := known[0]
			part := s.within(at, r.To)
			// A part of a span with gaps is scanned again, because the span does not say where its records are.
			if part.size() > 0 && (part == s || s.empty() || s.full()) {
				scanUpTo(part.from)
				next.add(part)
				at = part.to
			}
			if s.to > r.To {
				break
			}
		}
		scanUpTo(r.To)
	}
	for _, s := range next {
		records += s.records
	}
	return records, next.shortened()
}

// shortened joins neighbouring spans if there are more than maxSpans. The joined spans have similar sizes, so that
// little is scanned again when the group finishes a part of one.
func (list spans) shortened() (out spans) {
	if len(list) <= maxSpans {
		return list
	}
	total := int64(0)
	for _, s := range list {
		total += s.size()
	}
	limit := 4*total/maxSpans + 1 // any two neighbours in the result are larger
	for _, s := range list {
		if n := len(out); n > 0 && out[n-1].to == s.from && out[n-1].size()+s.size() <= limit {
			out[n-1].to, out[n-1].records = s.to, out[n-1].records+s.records
		} else {
			out = append(out, s)
		}
	}
	return out
}
