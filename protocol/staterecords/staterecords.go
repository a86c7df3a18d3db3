// Package staterecords has the records of __transaction_state and of __share_group_state, generated
// from staterecords.txt. Keys and values are encoded like those of group records:
//
//	key:   int16 record type    | fields, version 0
//	value: int16 record version | fields; a null value deletes the state of the key
package staterecords

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

//go:generate go run ../msgspec/gen -in staterecords.txt -package staterecords -single records.go

// ErrUnknown means that the type or the version of a record is unknown.
var ErrUnknown = errors.New("unknown record of coordinator state")

// Record is a key or a value: a pointer to one of the structs of this package.
type Record interface {
	Versions() (lowest, highest int16)
	ReadFrom(version int16, src []byte) error
}

// RecordType describes the records of one log. Its element i returns an empty key and an empty value for
// records of type i.
type RecordType []func() (key, value Record)

// The records of __transaction_state and of __share_group_state.
var (
	Transactions = RecordType{func() (Record, Record) { return new(TransactionLogKey), new(TransactionLogValue) }}
	Shares       = RecordType{
		func() (Record, Record) { return new(ShareSnapshotKey), new(ShareSnapshotValue) },
		func() (Record, Record) { return new(ShareUpdateKey), new(ShareUpdateValue) },
	}
)

// Parse decodes the key and the value of a record. For a tombstone, `value` and `val` are nil. The
// result `version` is the version of the record's value. Byte slices in the results alias the
// arguments.
func (k RecordType) Parse(key, value []byte) (rec, val Record, version int16, err error) {
	r := wire.NewReader(key)
	t := r.Int16()
	if err := r.Err(); err != nil {
		return nil, nil, 0, fmt.Errorf("key: %w", err)
	}
	if t < 0 || int(t) >= len(k) {
		return nil, nil, 0, fmt.Errorf("%w: type %d", ErrUnknown, t)
	}
	rec, val = k[t]()
	if err := rec.ReadFrom(0, r.Rest()); err != nil {
		return nil, nil, 0, err
	}
	if value == nil {
		return rec, nil, 0, nil
	}
	r = wire.NewReader(value)
	version = r.Int16()
	if err := r.Err(); err != nil {
		return rec, nil, 0, fmt.Errorf("value: %w", err)
	}
	if lowest, highest := val.Versions(); version < lowest || version > highest {
		return rec, nil, 0, fmt.Errorf("%w: %T version %d", ErrUnknown, val, version)
	}
	return rec, val, version, val.ReadFrom(version, r.Rest())
}

// IsUnknown reports whether err means that the type or the version of a record is unknown.
func IsUnknown(err error) bool { return errors.Is(err, ErrUnknown) }

// The values of TransactionLogValue.TransactionStatus.
const (
	Empty = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead              // never written by gregor
	PrepareEpochFence // never written by gregor or Kafka
)
