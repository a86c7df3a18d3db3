package deliverystate

import (
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// StateTag carries a state to a copy of its queue, as a ShareSnapshotValue without epochs. The tools treat the value
// as bytes. A decoded state is not validated; InitialState does that.
var StateTag = extensions.Bind(extensions.ShareStateTag, encodeState, decodeState)

func encodeState(s State) []byte {
	s.StateEpoch, s.LeaderEpoch, s.Epochs, s.Checkpoint.Sequence = 0, 0, nil, 0 // they belong to this cluster
	v := s.snapshotValue()
	return v.AppendTo(nil, 0)
}

func decodeState(data []byte) (State, error) {
	var v staterecords.ShareSnapshotValue
	if err := v.ReadFrom(0, data); err != nil {
		return State{}, err
	}
	return stateOf(&v), nil
}

// maxCopiedBytes lets a snapshot with its key fit into a batch of 1 MiB. A snapshot that cannot be written again would
// prevent the deletion of old records for all keys.
const maxCopiedBytes = 1_040_000

// InitialState returns the argument of Persister.Initialize for a start offset, and for the tags of its partition in a
// request. The error is INVALID_REQUEST if extensions.CopiedStateTag is malformed.
func InitialState(start ids.Offset, tags *kmsg.Tags) (State, *kerr.Error) {
	copied, found, err := extensions.CopiedStateTag.Read(tags)
	if !found {
		return State{StartOffset: start}, nil
	}
	var s State
	if err == nil {
		s, err = decodeCopied(copied)
	}
	if err == nil && (start < 0 || start > copied.End) {
		err = errors.New("its start offset is outside the log")
	}
	if err != nil {
		return State{}, invalid("The copied state is invalid: " + err.Error() + ".").Err
	}
	s.truncate(copied.End)
	s.moveStart(start)
	s.retryArchiving()
	return s, nil
}

// SetInitialState is the inverse of InitialState, for a request to another broker.
func SetInitialState(tags *kmsg.Tags, s State) {
	if s.Replaces {
		extensions.CopiedStateTag.Set(tags, extensions.CopiedState{End: noDivergence, State: encodeState(s)})
	}
}

func decodeCopied(copied extensions.CopiedState) (State, error) {
	if len(copied.State) > maxCopiedBytes {
		return State{}, errors.New("it is too large")
	}
	s, err := decodeState(copied.State)
	if err != nil {
		return State{}, err
	}
	s.StateEpoch, s.LeaderEpoch, s.Epochs, s.Checkpoint.Sequence, s.Replaces = 0, 0, nil, 0, true
	if c := s.Checkpoint; s.StartOffset < ids.NoOffset || c.End < 0 || c.FullEnd != 0 && c.FullEnd <= c.End {
		return State{}, errors.New("its offsets are negative or out of order")
	}
	last := ids.NoOffset
	for _, b := range s.Batches {
		isKnown := b.DeliveryState == Available || b.DeliveryState >= Acknowledged && b.DeliveryState <= Archived
		if !b.isRange() || b.First <= last || !isKnown || b.DeliveryState == Available && b.DeliveryCount < 0 {
			return State{}, errors.New("its batches are malformed or out of order")
		}
		last = b.Last
	}
	return s, nil
}

// moveStart sets the start offset. A later one has passed finished or deleted records.
func (s *State) moveStart(start ids.Offset) {
	finished := ids.Offset(s.DeliveryCompleteCount) - max(0, start-max(0, s.StartOffset))
	s.StartOffset = start
	s.Batches = removeBefore(s.Batches, start)
	var listed ids.Offset
	for _, b := range s.Batches {
		if b.DeliveryState == Acknowledged || b.DeliveryState == Archived {
			listed += b.Last + 1 - b.First
		}
	}
	if s.Checkpoint.Limit() <= start { // only a checkpoint implies further finished records
		finished = 0
	}
	s.DeliveryCompleteCount = int32(min(max(finished, listed), s.End()-start, math.MaxInt32))
}

// retryArchiving makes the records unfinished that wait for their dead letters. Otherwise the coordinator would write
// these letters at once, although the copy of the dead-letter topic may be closed, or may get them from its source.
func (s *State) retryArchiving() {
	var list []Batch
	for _, b := range s.Batches {
		if b.DeliveryState == Archiving {
			b.DeliveryState, b.DeliveryCount = Available, 0
		}
		list = appendBatch(list, b)
	}
	s.Batches = list
}
