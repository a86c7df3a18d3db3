package window

import "github.com/gregorbroker/gregor/protocol/ids"

// Cause is the reason why a record is no longer delivered. Its numbers are stored.
type Cause uint8

// The causes.
const (
	Unknown Cause = iota // an earlier leader has not stored the cause
	Rejected
	Undeliverable // the record was delivered as often as the group allows
	TooOld        // the record has reached the maximum age
	Skipped       // by an operator
	BadTime       // the header with its scheduled time cannot be read
	// NumCauses is the length of an array with an element for each cause.
	NumCauses
)

// causeWords has the words for each cause. Programs select by the names, and 'gregor share redrive' finds the cause of
// older letters in their messages, so neither may change. The first two messages are Kafka's.
var causeWords = [NumCauses]struct{ name, message string }{
	Unknown:       {"unknown", ""},
	Rejected:      {"rejected", "Offset rejected by client."},
	Undeliverable: {"failed", "Offset delivery count exceeded the threshold."},
	TooOld:        {"too-old", "The record is older than gregor.share.max.age.ms."},
	Skipped:       {"skipped", "An operator has skipped the record."},
	BadTime:       {"bad-time", "The header gregor-deliver-at is neither a number since 1970, nor a date with an offset from UTC."},
}

// String returns the name of the cause in dead letters, metrics and commands.
func (c Cause) String() string { return causeWords[c].name }

// Message returns the value of the header __dlq.errors.message. It is empty for Unknown.
func (c Cause) Message() string { return causeWords[c].message }

// Kafka's format has no place for a cause, so it is a part of the delivery count of a record that waits for its dead
// letter: 24002 means Skipped after two deliveries. Every coordinator keeps this count, because it is the higher one.
const (
	causeBase = 20_000
	causeStep = 1000
)

// SplitCount returns the cause and the deliveries in the stored count of a record that waits for its dead letter.
func SplitCount(count int16) (Cause, int16) {
	if n := (count - causeBase) / causeStep; count > causeBase && n > 0 && n < int16(NumCauses) {
		return Cause(n), count % causeStep
	}
	return Unknown, count
}

// storedCount returns the delivery count with which a change of the record to a state is stored.
func (r *record) storedCount(to state) int16 {
	if to != archiving || !r.causeStored {
		return r.deliveries
	}
	return causeBase + int16(r.cause)*causeStep + min(r.deliveries, causeStep-1)
}

// giveUp returns the next state of a record that no member shall get again.
func (r *record) giveUp(why Cause, s *Settings) state {
	r.cause = why
	r.causeStored = s.HasOptions() || why == Skipped // whatever can happen in Kafka is stored as in Kafka
	if !s.DeadLetters {
		return archived
	}
	return archiving
}

// GivenUp counts the records that were given up for one cause.
type GivenUp struct {
	Records int64
	// Discarded is true if an option of the group has given up records without a dead letter, and without a member's or an
	// operator's request. First is the first of them.
	Discarded bool
	First     ids.Offset
}

// Tally has the records that were given up, by cause.
type Tally [NumCauses]GivenUp

// add is called before the records of a run, which ends at the offset `end`, change to a state.
func (t *Tally) add(r *run, end ids.Offset, to state) {
	if r.cause == Unknown || to != archived && to != archiving {
		return
	}
	g := &t[r.cause]
	g.Records += int64(end - r.first)
	requested := r.cause == Rejected || r.cause == Skipped
	if to == archived && r.causeStored && !requested && !g.Discarded {
		g.Discarded, g.First = true, r.first
	}
}

// TakeGivenUp returns the records that were given up since the last call.
func (w *Window) TakeGivenUp() Tally {
	t := w.givenUp
	w.givenUp = Tally{}
	return t
}
