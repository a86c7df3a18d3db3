package sharestate

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/schema/wire"
)

// Due is a record with the time in its header gregor-deliver-at.
type Due struct {
	Ms     int64 // since 1970
	Offset ids.Offset
}

// After orders records by their times, and then by their offsets.
func (d Due) After(other Due) bool {
	return d.Ms > other.Ms || d.Ms == other.Ms && d.Offset > other.Offset
}

// Checkpoint describes any number of scheduled records, and the finished ones between them, because the log has their
// times. A record before End that no batch contains is unfinished if its Due is after Mark, and finished otherwise. A
// reader that ignores the checkpoint takes all these records as unfinished, so it loses none.
//
// A write with an End replaces the stored batches. Groups that never had scheduled records have the zero value.
type Checkpoint struct {
	// Sequence increases with each write. Such writes must not change their order, because they are not only merged.
	Sequence int64
	End      ids.Offset
	Mark     Due
}

// Encode returns the value for a tagged field, or nil for the zero value.
func (c Checkpoint) Encode() (out []byte) {
	if c == (Checkpoint{}) {
		return nil
	}
	for _, n := range [...]int64{c.Sequence, int64(c.End), c.Mark.Ms, int64(c.Mark.Offset)} {
		out = wire.AppendInt64(out, n)
	}
	return out
}

// DecodeCheckpoint is the inverse of Encode. It returns the zero value for any other input.
func DecodeCheckpoint(value []byte) Checkpoint {
	if len(value) != 4*8 {
		return Checkpoint{}
	}
	r := wire.NewReader(value)
	return Checkpoint{r.Int64(), ids.Offset(r.Int64()), Due{r.Int64(), ids.Offset(r.Int64())}}
}
