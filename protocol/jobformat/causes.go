// Package jobformat has what brokers and clients read in the records of queues: the time in the header
// gregor-deliver-at of a job, and the cause in a dead letter.
package jobformat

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

// JoinCount is the inverse of SplitCount.
func JoinCount(why Cause, deliveries int16) int16 {
	return causeBase + int16(why)*causeStep + min(deliveries, causeStep-1)
}

// SplitCount returns the cause and the deliveries in the stored count of a record that waits for its dead letter.
func SplitCount(count int16) (Cause, int16) {
	if n := (count - causeBase) / causeStep; count > causeBase && n > 0 && n < int16(NumCauses) {
		return Cause(n), count % causeStep
	}
	return Unknown, count
}
