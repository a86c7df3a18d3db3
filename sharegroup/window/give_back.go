package window

import (
	"maps"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Clients fetch in advance, so a member that closes often has records that its application has never seen. Such a record
// is given back: it is available at once, and its next delivery has the same number. The number does not decrease, because
// the coordinator keeps the state with the higher one.
//
// A job that ends its worker with an exception causes the same requests. So each record is given back only a few times,
// unless the member knows that it is unread.
//
// A group with an order or long jobs has stored the delivery, so it does count if an election comes before the next
// one, except during a pause (pause.go).

// maxGiveBacks is above 1, because the next member may be closing too.
const maxGiveBacks = 3

// giveBacks counts how often each record was given back. It is not stored.
type giveBacks map[ids.Offset]uint8

// counted returns the number of deliveries that count for the limit.
func (r *record) counted() int16 {
	if r.free() && r.unconfirmed {
		return r.deliveries - 1
	}
	return r.deliveries
}

// giveBack makes a delivered record available, and its last delivery does not count.
func (r *record) giveBack() {
	r.setState(available)
	r.unconfirmed = true
}

// GiveBack gives back a member's locked records within some ranges, and reports whether there were any. Nothing must be
// stored. Unless they are unread, records that were given back too often stay locked, as do all in a group without options.
func (w *Window) GiveBack(member string, areUnread bool, within []Range, s *Settings) (found bool) {
	if !areUnread && !s.HasOptions() {
		return false
	}
	maps.DeleteFunc(w.givenBack, func(off ids.Offset, _ uint8) bool { return off < w.Start() || w.runs[w.find(off)].finished() })
	if w.givenBack == nil {
		w.givenBack = giveBacks{}
	}
	for _, g := range within {
		for off := max(g.First, w.Start()); off <= g.Last && off < w.end; {
			i := w.find(off)
			if r := &w.runs[i]; !r.locked() || r.member != member {
				off = w.endOf(i)
				continue
			}
			if areUnread || w.givenBack[off] < maxGiveBacks {
				if !areUnread {
					w.givenBack[off]++
				}
				w.runsBetween(off, off+1)[0].giveBack()
				found = true
			}
			off++
		}
	}
	w.settle()
	return found
}

// HasGiveBacks reports whether a record that was given back may wait. A new Window would forget how often that happened.
func (w *Window) HasGiveBacks() bool { return len(w.givenBack) > 0 && w.HasRetries() }

// WithoutReleases returns the parts of valid acknowledgements that have another type than Release.
func WithoutReleases(acks []Ack) (rest []Ack) {
	for _, a := range acks {
		if a.Last == math.MaxInt64 { // the end of its last part would overflow; Acknowledge refuses it
			return acks
		}
		for p := range a.parts(a.First) {
			if p.kind != Release {
				rest = append(rest, Ack{p.from, p.to - 1, []int8{p.kind}})
			}
		}
	}
	return rest
}
