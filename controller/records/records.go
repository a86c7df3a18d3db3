// Package records contains the records of the cluster metadata log, generated from
// metadata.txt. The value of a log record has this format:
//
//	uvarint frame version (1) | uvarint record type | uvarint record version | fields
//
// One struct holds all versions of a record. The cluster's metadata.version determines the
// version to write. Fields that this version lacks are not written, so the writer must not set
// them.
package records

import (
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

//go:generate go run ../../protocol/msgspec/gen -in metadata.txt -package records

// frameVersion is the only version of the frame.
const frameVersion = 1

// ErrUnknown is returned for an unknown frame version, record type or record version. A node
// must not skip such a record: it has to stop following the log.
var ErrUnknown = errors.New("unknown metadata record")

// Record is a pointer to one of the record structs of this package.
type Record interface {
	// ApiKey returns the number of the record type.
	ApiKey() int16
	// Versions returns the lowest and the highest version.
	Versions() (lowest, highest int16)
	// AppendTo appends the fields, without the frame.
	AppendTo(dst []byte, version int16) []byte
	// ReadFrom reads all fields from src. It returns an error if src contains more bytes than the record.
	ReadFrom(version int16, src []byte) error
}

// Versioned is a record and the version in which to write it.
type Versioned struct {
	Record  Record
	Version int16
}

// Append appends rec with its frame. It panics if the record has no such version.
func Append(dst []byte, rec Record, version int16) []byte {
	if lowest, highest := rec.Versions(); version < lowest || version > highest {
		panic(fmt.Sprintf("records: %T has no version %d", rec, version))
	}
	dst = wire.AppendUvarint(dst, frameVersion)
	dst = wire.AppendUvarint(dst, uint32(rec.ApiKey()))
	dst = wire.AppendUvarint(dst, uint32(version))
	return rec.AppendTo(dst, version)
}

// Append appends the record with its frame.
func (v Versioned) Append(dst []byte) []byte { return Append(dst, v.Record, v.Version) }

// Parse parses a record with its frame. Byte slices in the record share memory with b.
func Parse(b []byte) (rec Record, version int16, err error) {
	r := wire.NewReader(b)
	frame, key, v := r.Uvarint(), r.Uvarint(), r.Uvarint()
	if err := r.Err(); err != nil {
		return nil, 0, fmt.Errorf("metadata record frame: %w", err)
	}
	if frame != frameVersion {
		return nil, 0, unknownf("frame version %d", frame)
	}
	if key <= maxKey {
		rec = newMetadata(int16(key))
	}
	if rec == nil {
		return nil, 0, unknownf("type %d", key)
	}
	if _, highest := rec.Versions(); v > uint32(highest) {
		return nil, 0, unknownf("%T version %d", rec, v)
	}
	return rec, int16(v), rec.ReadFrom(int16(v), r.Rest())
}

func unknownf(format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	return fmt.Errorf("%w: %s: use a newer gregor, or the release that has written it", ErrUnknown, what)
}

// maxKey is the largest type number that fits into an int16.
const maxKey = 1<<15 - 1
