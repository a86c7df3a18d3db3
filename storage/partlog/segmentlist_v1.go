package partlog

import (
	"encoding/binary"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
)

const entrySizeV1 = 32

// parseEntryV1 reads an entry of privatefile.SegmentListV1, which earlier releases wrote. The signs show its kind.
//
//	segment: int64 base offset | int64 next base offset, or 0 | int64 bytes, negative for a hole | uint32 flags | CRC-32
//	newest:  int64 -1 - base offset | int64 last offset of the batch | int64 bytes | uint32 0 | CRC-32
//	epoch:   int64 math.MinInt64 | int64 first offset in the segment | int64 leader epoch | uint32 0 | CRC-32
//
// Bit 0 of the flags means at least one abort, and bit 1 flushed. The bits from 6 on count the aborts, or are 0.
func parseEntryV1(b []byte) storedEntry {
	first, second := ids.Offset(binary.BigEndian.Uint64(b)), ids.Offset(binary.BigEndian.Uint64(b[8:]))
	number, flags := int64(binary.BigEndian.Uint64(b[16:])), binary.BigEndian.Uint32(b[24:])
	e := storedEntry{sealedEntry, flags&2 != 0, first, second, number, int32(max(flags&1, flags>>6))}
	switch {
	case first == math.MinInt64:
		return storedEntry{kind: epochEntry, offset: second, number: number}
	case first < 0:
		e.kind, e.offset = newestEntry, -1-first
	case number < 0:
		e.kind, e.number = holeEntry, -number
	case second == 0:
		e.kind = activeEntry
	}
	return e
}
