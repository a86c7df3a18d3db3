// Package deliverystate stores the progress of share groups (KIP-932): which records of a partition a
// group has finished, and how often the other records were delivered. The state of a key is stored in
// one partition of __share_group_state. The leader of this partition is the share-state coordinator of
// the key.
package deliverystate

import (
	"strconv"

	"github.com/gregorbroker/gregor/protocol/failures"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Key identifies the state that one share group has for one partition.
type Key struct {
	Group     string
	TopicID   ids.TopicID
	Partition int32
}

// DeliveryState is the stored state of records. Acquired records are stored with the state that they
// had before a member acquired them, because all locks end when the leader of the partition changes.
type DeliveryState int8

// The delivery states, with Kafka's numbers.
const (
	Available    DeliveryState = 0
	Acknowledged DeliveryState = 2
	// Archiving means that the records are being written to the dead-letter topic of the group. Afterwards
	// they are archived (KIP-1191). Apache Kafka has this state since version 4.4.
	Archiving DeliveryState = 3
	Archived  DeliveryState = 4
)

// Batch is a range of offsets that have the same delivery state and count.
type Batch struct {
	First, Last   ids.Offset // inclusive
	DeliveryState DeliveryState
	DeliveryCount int16
}

// State is the stored state of a share partition.
type State struct {
	StateEpoch  int32           // raised by Initialize
	LeaderEpoch ids.LeaderEpoch // epoch of the partition leader that has read the state last
	StartOffset ids.Offset      // all records before this offset are finished; -1 = not known
	// DeliveryCompleteCount is the number of finished records from StartOffset on, or -1 if it is not
	// known. The lag of a group is the log end minus StartOffset minus this number.
	DeliveryCompleteCount int32
	Batches               []Batch // ordered by offset, without overlaps
	Checkpoint            Checkpoint
	// Epochs identify the log to which the offsets refer (epochs.go). They are empty if that is not known, and in writes.
	Epochs Epochs
	// Failures has only the changes in a write, unless that write has Replaces.
	Failures failures.State
	// Replaces is true in a write that contains the whole state, and may thus make finished records unfinished. Such a
	// write needs a Checkpoint.Sequence, as do all later ones.
	Replaces bool
}

// Unread returns the state of a partition for which a leader has chosen the start offset, and from which
// the group has read nothing.
func Unread(start ids.Offset) State {
	if start == 0 {
		return State{DeliveryCompleteCount: -1} // differs from an offset 0 that an administrator has set
	}
	return State{StartOffset: start}
}

// IsUnreadFromZero reports whether s has the offset and the count of Unread(0).
func (s *State) IsUnreadFromZero() bool { return s.StartOffset == 0 && s.DeliveryCompleteCount == -1 }

// HasLag reports whether the lag can be computed. This is possible only after the group has fetched from
// the partition, or has got a start offset.
func (s *State) HasLag() bool {
	return s.StartOffset != ids.NoOffset && s.DeliveryCompleteCount >= 0 || s.IsUnreadFromZero()
}

// Lag returns the number of unfinished records in a log with this end offset. HasLag must be true.
func (s *State) Lag(end ids.Offset) int64 {
	return int64(end-s.StartOffset) - int64(max(0, s.DeliveryCompleteCount))
}

// CoordinatorKey returns the key as text, as in FindCoordinator requests. The hash of this text
// selects the partition of __share_group_state.
func (k Key) CoordinatorKey() string {
	return k.Group + ":" + k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition))
}
