package window

import (
	"errors"

	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Errors of Claim and Preceding, besides ErrNotDelivered.
var (
	ErrFinished  = errors.New("a record is already finished")
	ErrClaimed   = errors.New("another transaction has claimed a record")
	ErrOvertakes = errors.New("an earlier record with the same key is not finished")
)

// Range is the offsets from First to Last.
type Range struct{ First, Last ids.Offset }

// Claim is the records that one transaction accepts if it commits.
type Claim struct {
	ID     string
	Ranges []Range // by offset
}

// Claim reserves records for a transaction until Commit or Abort. It does not matter which member has the records, or whether
// their locks have expired: the first claim wins. A claim may be repeated and extended. After an error nothing has
// changed. The window does not store claims. No range may have First > Last.
func (w *Window) Claim(id string, ranges []Range) error {
	for _, g := range ranges {
		if g.Last >= w.end || g.First < 0 {
			return ErrNotDelivered
		}
		if g.First < w.Start() {
			return ErrFinished
		}
		for i := w.find(g.First); i < len(w.runs) && w.runs[i].first <= g.Last; i++ {
			switch r := &w.runs[i]; {
			case r.next >= archiving:
				return ErrFinished
			case r.state == claimed && (r.member != id || r.storing()):
				return ErrClaimed
			case r.deliveries == 0:
				return ErrNotDelivered
			}
		}
	}
	w.Restore(id, ranges)
	return nil
}

// Restore repeats a claim that an earlier leader has granted. It leaves out the records that are finished or claimed.
func (w *Window) Restore(id string, ranges []Range) {
	for _, g := range ranges {
		w.extend(g.Last+1, record{})
		runs := w.runsBetween(g.First, g.Last+1)
		for i := range runs {
			if r := &runs[i]; r.next < archiving && r.state != claimed {
				r.record = record{member: id, batch: r.batch, deliveries: max(1, r.deliveries), state: claimed, next: claimed, wasClaimed: true}
			}
		}
	}
	w.settle()
}

// Abort releases the records of a claim. The caller stores the changes and then calls Stored. The records stay claimed
// until then, and also if the changes could not be stored. The result does not contain records whose changes are already
// being stored.
func (w *Window) Abort(id string, s *Settings) []deliverystate.Batch {
	var out changes
	for i := range w.runs {
		r := &w.runs[i]
		if r.state != claimed || r.member != id || r.storing() {
			continue
		}
		var count int16
		r.next, count = w.afterRelease(r, w.endOf(i), s)
		out.add(r.first, w.endOf(i), r.next, count)
	}
	return out
}

// Claims returns the claims in the order of their first offsets, including those whose abort is being stored.
func (w *Window) Claims() (out []Claim) {
	at := map[string]int{}
	for i := range w.runs {
		r := &w.runs[i]
		if r.state != claimed {
			continue
		}
		j, known := at[r.member]
		if !known {
			j, at[r.member], out = len(out), len(out), append(out, Claim{ID: r.member})
		}
		c := &out[j]
		if n := len(c.Ranges); n > 0 && c.Ranges[n-1].Last+1 == r.first {
			c.Ranges[n-1].Last = w.endOf(i) - 1
		} else {
			c.Ranges = append(c.Ranges, Range{r.first, w.endOf(i) - 1})
		}
	}
	return out
}

// ignores reports whether an acknowledgement of the record succeeds without an effect, because a transaction decides
// or has decided about the record, or because it is released already.
func (r *record) ignores(member string, kind int8, s *Settings) bool {
	switch {
	case r.state == claimed:
		return true
	case r.state == acknowledged:
		return s.Transactions
	}
	// The abort or the end of its lock has released it.
	return kind == Release && (r.wasClaimed && !r.lockedBy(member) || r.lostBy(member))
}
