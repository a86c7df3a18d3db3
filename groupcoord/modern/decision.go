package modern

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// DecisionContext is the time and the metadata image that a decision is based on.
type DecisionContext struct {
	Now   int64 // ms
	Image Image
}

// Decision is the result of a call. The caller must append its Records and log its Events. If the
// append fails, the caller must pass the decision to the method Failed of the groups.
type Decision struct {
	Group   string // "" if the decision changes nothing
	Records []runtime.Record
	// Split allows the records to be appended in several batches. The group is valid after each batch. If
	// a batch fails, the next decision writes the missing records.
	Split bool
	// Together is the number of leading records that must be in one batch: a member's change and the group epoch that
	// it causes. No later decision could see that the epoch is missing, so the old target assignment would stay.
	Together int
	Events   []LogEvent
	Job      *Job     // nil, or an assignment that the caller must compute
	Left     *Member  // the member whose request to leave has caused this decision
	fired    []*Timer // timers of members that have caused this decision
}

// LogEvent is an event for the broker's log.
type LogEvent struct {
	Group     string
	Epoch     int32 // the group epoch after the decision; 0: not given
	Text      string
	Warning   bool                  // somebody should act
	Rebalance *extensions.Rebalance // the rebalance that ended with the event, or nil
}

// Reply is the part of the answer to a heartbeat that all kinds have.
type Reply struct {
	MemberID   string
	Epoch      int32
	Interval   int32 // ms until the next heartbeat; 0 for a member that left
	Assignment bool  // the answer includes the member's assignment
	// FixedInterval says that the interval must not be shortened.
	FixedInterval bool
}

// Refusal is an error with the message that Kafka sends. The message is "" if Kafka sends no message.
type Refusal struct {
	*kerr.Error
	Message string
}

// Refuse returns a Refusal with a formatted message.
func Refuse(code *kerr.Error, format string, args ...any) *Refusal {
	return &Refusal{Error: code, Message: fmt.Sprintf(format, args...)}
}

// Put encodes a record. The values of these groups have only version 0.
func Put(key, value records.Record) runtime.Record {
	return runtime.Record{Key: records.AppendKey(nil, key), Value: records.AppendValue(nil, value, 0)}
}

// Tombstone encodes a record that deletes a key.
func Tombstone(key records.Record) runtime.Record {
	return runtime.Record{Key: records.AppendKey(nil, key)}
}

// Blank reports whether a text is empty after Java's String.trim.
func Blank(s string) bool {
	for i := range len(s) {
		if s[i] > ' ' {
			return false
		}
	}
	return true
}

// Same reports whether two optional values are equal.
func Same[T comparable](a, b *T) bool { return a == b || a != nil && b != nil && *a == *b }
