package deliverystate

import (
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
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
// times. A record before Limit that no batch contains is unfinished if its Due is after Mark, and finished otherwise. A
// reader that ignores the checkpoint takes all these records as unfinished, so it loses none.
//
// A write with a Limit replaces the stored batches. Groups that never had scheduled records or a redrive have the zero value.
type Checkpoint struct {
	// Sequence increases with each write. Such writes must not change their order, because they are not only merged.
	Sequence int64
	// End is the offset before which only whole milliseconds and RFC 3339 count as times.
	End  ids.Offset
	Mark Due
	// FullEnd is 0 or after End. For the records in [End, FullEnd), all spellings count.
	FullEnd ids.Offset `json:",omitempty"`
}

// Limit returns the offset after the records that the checkpoint describes.
func (c Checkpoint) Limit() ids.Offset { return max(c.End, c.FullEnd) }

// truncate returns the checkpoint for the records before an offset.
func (c Checkpoint) truncate(end ids.Offset) Checkpoint {
	c.End, c.FullEnd = min(c.End, end), min(c.FullEnd, end)
	if c.FullEnd <= c.End {
		c.FullEnd = 0
	}
	return c
}

// The sizes of an encoded Checkpoint in bytes. Only the long form has FullEnd.
const (
	shortCheckpoint = 4 * 8
	longCheckpoint  = 5 * 8
)

// CheckpointTag carries a checkpoint in requests. Senders leave it out for the zero value.
var CheckpointTag = extensions.Bind(extensions.CheckpointTag, Checkpoint.Encode,
	func(value []byte) (Checkpoint, error) { return DecodeCheckpoint(value), nil })

// Encode returns the value for a tagged field, or nil for the zero value.
//
//	int64 Sequence | int64 End | int64 Mark.Ms | int64 Mark.Offset | int64 FullEnd, unless it is 0
func (c Checkpoint) Encode() (out []byte) {
	if c == (Checkpoint{}) {
		return nil
	}
	for _, n := range [...]int64{c.Sequence, int64(c.End), c.Mark.Ms, int64(c.Mark.Offset)} {
		out = wire.AppendInt64(out, n)
	}
	if c.FullEnd != 0 {
		out = wire.AppendInt64(out, int64(c.FullEnd))
	}
	return out
}

// DecodeCheckpoint is the inverse of Encode. It returns the zero value for any other input.
func DecodeCheckpoint(value []byte) Checkpoint {
	if len(value) != shortCheckpoint && len(value) != longCheckpoint {
		return Checkpoint{}
	}
	r := wire.NewReader(value)
	c := Checkpoint{Sequence: r.Int64(), End: ids.Offset(r.Int64()), Mark: Due{r.Int64(), ids.Offset(r.Int64())}}
	if len(value) == longCheckpoint {
		c.FullEnd = ids.Offset(r.Int64())
	}
	return c
}
