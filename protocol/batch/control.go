package batch

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

//go:generate go run ../msgspec/gen -in control.txt -package batch -single control_generated.go

// ControlType is the type of a control record, which is the second number in its key:
//
//	key: int16 version (0) | int16 type        value: int16 version | fields
type ControlType int16

// The types of control records. The first two end transactions. The others are in the metadata log and its snapshots.
const (
	ControlAbort          ControlType = 0
	ControlCommit         ControlType = 1
	ControlLeaderChange   ControlType = 2
	ControlSnapshotHeader ControlType = 3
	ControlSnapshotFooter ControlType = 4
	ControlKRaftVersion   ControlType = 5
	ControlKRaftVoters    ControlType = 6
)

const (
	controlKeyVersion   = 0
	endTxnMarkerVersion = 0
)

// ControlTypeOf returns the type in the key of a control record. Readers must skip records whose type
// they do not know.
func ControlTypeOf(key []byte) (ControlType, error) {
	r := wire.NewReader(key)
	version, t := r.Int16(), r.Int16()
	if err := r.Err(); err != nil {
		return 0, fmt.Errorf("%w: control record key: %w", ErrInvalid, err)
	}
	if version < 0 {
		return 0, fmt.Errorf("%w: control record key version %d", ErrInvalid, version)
	}
	return ControlType(t), nil
}

// AppendControl adds a control record to a batch of control records. The bytes in `value` must begin
// with the version of the value, an int16.
func (b *Builder) AppendControl(timestamp int64, t ControlType, value []byte) {
	key := wire.AppendInt16(wire.AppendInt16(make([]byte, 0, 4), controlKeyVersion), int16(t))
	b.Append(timestamp, key, value, nil)
}

// EndTxnMarker is a control record that ends the transaction of a producer in a partition.
type EndTxnMarker struct {
	Commit           bool
	CoordinatorEpoch int32 // epoch of the transaction coordinator that wrote the marker
}

// Type returns the type of the control record.
func (m EndTxnMarker) Type() ControlType {
	if m.Commit {
		return ControlCommit
	}
	return ControlAbort
}

// AppendTo appends the value of the control record.
func (m EndTxnMarker) AppendTo(dst []byte) []byte {
	return wire.AppendInt32(wire.AppendInt16(dst, endTxnMarkerVersion), m.CoordinatorEpoch)
}

// ParseEndTxnMarker parses the value of a control record. Later versions of the value have at least
// the same fields.
func ParseEndTxnMarker(t ControlType, value []byte) (EndTxnMarker, error) {
	if t != ControlAbort && t != ControlCommit {
		return EndTxnMarker{}, fmt.Errorf("%w: control type %d ends no transaction", ErrInvalid, t)
	}
	r := wire.NewReader(value)
	version, epoch := r.Int16(), r.Int32()
	if r.Err() != nil || version < endTxnMarkerVersion {
		return EndTxnMarker{}, fmt.Errorf("%w: end transaction marker of %d bytes, version %d", ErrInvalid, len(value), version)
	}
	return EndTxnMarker{t == ControlCommit, epoch}, nil
}

// ControlMessage is the value of a control record in the metadata log: *LeaderChange, *SnapshotHeader, *SnapshotFooter,
// *KRaftVersion or *Voters.
type ControlMessage interface {
	AppendTo(dst []byte, version int16) []byte
	ReadFrom(version int16, src []byte) error
	Versions() (lowest, highest int16)
}

// NewControlMessage returns an empty message for a record of type t, or nil if such a record has no
// ControlMessage.
func NewControlMessage(t ControlType) ControlMessage {
	switch t {
	case ControlLeaderChange:
		return new(LeaderChange)
	case ControlSnapshotHeader:
		return new(SnapshotHeader)
	case ControlSnapshotFooter:
		return new(SnapshotFooter)
	case ControlKRaftVersion:
		return new(KRaftVersion)
	case ControlKRaftVoters:
		return new(Voters)
	}
	return nil
}

// ParseControlMessage parses the value of a control record in the metadata log. Its first field, an int16, is its version.
func ParseControlMessage(t ControlType, value []byte) (ControlMessage, error) {
	m := NewControlMessage(t)
	if m == nil {
		return nil, fmt.Errorf("%w: control type %d has no message", ErrInvalid, t)
	}
	r := wire.NewReader(value)
	version := r.Int16()
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("%w: control record: %w", ErrInvalid, err)
	}
	if err := m.ReadFrom(version, value); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return m, nil
}
