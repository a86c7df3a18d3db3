package deliverystate

import (
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/staterecords"
)

// StateTag carries a state to a copy of its queue, as a ShareSnapshotValue without epochs. The tools treat the value
// as bytes. A decoded state comes from a client, and is not validated.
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
