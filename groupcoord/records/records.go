// Package records contains the records of __consumer_offsets, generated from groups.txt: committed
// offsets and groups of all types. Key and value of a log record begin with a number of two bytes:
//
//	key:   int16 record type    | fields of the key, version 0
//	value: int16 record version | fields of the value; a null value is a tombstone
//
// One struct represents all versions of a value. The version is chosen when the value is written.
package records

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

//go:generate go run ../../protocol/msgspec/gen -in groups.txt -package records

// ErrUnknown is returned for an unknown record type or version. When the coordinator loads a
// partition, it skips records of unknown types, so that downgrades work. A record with an unknown
// version is an error. Kafka does the same.
var ErrUnknown = errors.New("unknown group record")

// Record is a key or a value: a pointer to a struct of this package.
type Record interface {
	// ApiKey returns the number of the record type, which a key and its value share.
	ApiKey() int16
	// Versions returns the lowest and the highest version.
	Versions() (lowest, highest int16)
	// AppendTo appends the fields, without the leading number.
	AppendTo(dst []byte, version int16) []byte
	// ReadFrom reads all fields from src, which must contain only this record.
	ReadFrom(version int16, src []byte) error
}

// AppendKey appends a key with its record type.
func AppendKey(dst []byte, key Record) []byte {
	return key.AppendTo(wire.AppendInt16(dst, key.ApiKey()), 0)
}

// AppendValue appends a value with its version. An unsupported version is a bug and
// panics.
func AppendValue(dst []byte, value Record, version int16) []byte {
	if lowest, highest := value.Versions(); version < lowest || version > highest {
		panic(fmt.Sprintf("records: %T has no version %d", value, version))
	}
	return value.AppendTo(wire.AppendInt16(dst, version), version)
}

// ParseKey decodes a key with its record type.
func ParseKey(b []byte) (Record, error) {
	r := wire.NewReader(b)
	t := r.Int16()
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("group record key: %w", err)
	}
	key := newKey(t)
	if key == nil {
		return nil, fmt.Errorf("%w: type %d", ErrUnknown, t)
	}
	return key, key.ReadFrom(0, r.Rest())
}

// ParseValue decodes the value that belongs to the given key, and also returns the version of the
// value. Byte slices in the value share memory with b. If b is nil, the record is a tombstone, and the
// returned value is nil.
func ParseValue(key Record, b []byte) (value Record, version int16, err error) {
	if b == nil {
		return nil, 0, nil
	}
	r := wire.NewReader(b)
	version = r.Int16()
	if err := r.Err(); err != nil {
		return nil, 0, fmt.Errorf("group record value: %w", err)
	}
	if value = newValue(key.ApiKey()); value == nil {
		return nil, 0, fmt.Errorf("%w: type %d", ErrUnknown, key.ApiKey())
	}
	if lowest, highest := value.Versions(); version < lowest || version > highest {
		return nil, 0, fmt.Errorf("%w: %T version %d", ErrUnknown, value, version)
	}
	return value, version, value.ReadFrom(version, r.Rest())
}
