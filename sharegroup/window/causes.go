package window

import (
	"github.com/gregorbroker/gregor/groupcoord/deliverystate"
	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/jobformat"
)

// storedCount returns the delivery count with which a change of the record to a state is stored.
func (r *record) storedCount(to state) int16 {
	if to != archiving || !r.causeStored {
		return r.deliveries
	}
	return jobformat.JoinCount(r.cause, r.deliveries)
}

// giveUp returns the next state of a record that no member shall get again.
func (r *record) giveUp(why jobformat.Cause, s *Settings) state {
	r.cause = why
	r.causeStored = s.HasOptions() || why == jobformat.Skipped // whatever can happen in Kafka is stored as in Kafka
	if !s.DeadLetters {
		return archived
	}
	return archiving
}

// GivenUp counts the records that were given up for one cause.
type GivenUp struct {
	Records int64
	// Discarded is true if the group has given up records without a dead letter, and without a member's or an
	// operator's request. First is the first of them.
	Discarded bool
	First     ids.Offset
}

// Tally has the records that were given up, by cause.
type Tally [jobformat.NumCauses]GivenUp

// givenUpRecords are the records that were given up since the caller has taken them.
type givenUpRecords struct {
	tally   Tally
	dropped failures.Spans // those without a dead letter
}

// add is called before the records of a run, which ends at the offset `end`, change to a state.
func (t *givenUpRecords) add(r *run, end ids.Offset, to state) {
	if r.cause == jobformat.Unknown || to != archived && to != archiving {
		return
	}
	if to == archived {
		t.dropped.Add(failures.Span{First: r.first, Last: end - 1, Cause: r.cause})
	}
	g := &t.tally[r.cause]
	g.Records += int64(end - r.first)
	requested := r.cause == jobformat.Rejected || r.cause == jobformat.Skipped
	if to == archived && !requested && !g.Discarded {
		g.Discarded, g.First = true, r.first
	}
}

// TakeGivenUp returns the records that were given up since the last call.
func (w *Window) TakeGivenUp() Tally {
	t := w.givenUp.tally
	w.givenUp.tally = Tally{}
	return t
}

// TakeDropped returns the records that were given up without a dead letter since the last call.
func (w *Window) TakeDropped() failures.Spans {
	dropped := w.givenUp.dropped
	w.givenUp.dropped = nil
	return dropped
}

// Dropping returns the records that TakeDropped will return when some changes are stored.
func (w *Window) Dropping(changes []deliverystate.Batch) (dropped failures.Spans) {
	for _, c := range changes {
		if c.DeliveryState != deliverystate.Archived {
			continue
		}
		for i := max(0, w.find(c.First)); i < len(w.runs) && w.runs[i].first <= c.Last; i++ {
			if r := &w.runs[i]; r.storing() && r.next == archived && r.cause != jobformat.Unknown {
				dropped.Add(failures.Span{First: r.first, Last: w.endOf(i) - 1, Cause: r.cause})
			}
		}
	}
	return dropped
}
