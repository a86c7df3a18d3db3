package segment

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// ErrCorrupt is the error that every CorruptError wraps.
var ErrCorrupt = errors.New("corrupt log data")

// CorruptError names the file, the position of the damage in bytes, and the reason why the log is
// considered damaged.
type CorruptError struct {
	Path   string
	Pos    int64
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("%s: corrupt at byte %d: %s", e.Path, e.Pos, e.Reason)
}

// Unwrap lets errors.Is find ErrCorrupt.
func (e *CorruptError) Unwrap() error { return ErrCorrupt }

// Header holds the fields of a batch's 61-byte header that the log needs.
type Header struct {
	Base, Last    ids.Offset
	Size          int // of the whole batch, in bytes
	Epoch         ids.LeaderEpoch
	Attributes    int16
	Legacy        bool // a message of format 0 or 1; see legacy.go
	BaseTimestamp int64
	MaxTimestamp  int64
	ProducerID    int64
	ProducerEpoch int16
	BaseSequence  int32
	Count         int32
}

const (
	attrTransactional = 0x10
	attrControl       = 0x20
)

// Next returns the offset after the batch.
func (h *Header) Next() ids.Offset { return h.Last + 1 }

// Transactional reports whether the batch belongs to a transaction.
func (h *Header) Transactional() bool { return h.Attributes&attrTransactional != 0 }

// Control reports whether the batch holds a control record.
func (h *Header) Control() bool { return h.Attributes&attrControl != 0 }

// Contradicts reports whether the batch has another leader epoch than e. Messages of the old formats have none, also after
// the cleaner has made batches of them.
func (h *Header) Contradicts(e ids.LeaderEpoch) bool { return h.Epoch != e && h.Epoch != ids.NoEpoch }

// ParseHeader decodes the first 61 bytes of b and checks the size, the magic and the offsets. If the
// header is invalid, ParseHeader also returns the reason. For a valid header the reason is empty. b may be
// shorter only at the end of a file.
func ParseHeader(b []byte) (h Header, reason string) {
	if len(b) < batch.HeaderSize || b[16] != batch.Magic {
		return parseOtherHeader(b)
	}
	h.Base = ids.Offset(binary.BigEndian.Uint64(b))
	size := int32(binary.BigEndian.Uint32(b[8:]))
	if size < batch.HeaderSize-batch.LogOverhead {
		return h, fmt.Sprintf("batch length %d is less than a header", size)
	}
	h.Size = int(size) + batch.LogOverhead
	h.Epoch = ids.LeaderEpoch(binary.BigEndian.Uint32(b[12:]))
	h.Attributes = int16(binary.BigEndian.Uint16(b[21:]))
	delta := int32(binary.BigEndian.Uint32(b[23:]))
	if h.Base < 0 || delta < 0 {
		return h, fmt.Sprintf("base offset %d with last offset delta %d", h.Base, delta)
	}
	h.Last = h.Base + ids.Offset(delta)
	h.BaseTimestamp = int64(binary.BigEndian.Uint64(b[27:]))
	h.MaxTimestamp = int64(binary.BigEndian.Uint64(b[35:]))
	h.ProducerID = int64(binary.BigEndian.Uint64(b[43:]))
	h.ProducerEpoch = int16(binary.BigEndian.Uint16(b[51:]))
	h.BaseSequence = int32(binary.BigEndian.Uint32(b[53:]))
	h.Count = int32(binary.BigEndian.Uint32(b[57:]))
	return h, ""
}

// LastSequence returns the sequence number of the batch's last record. Sequences wrap
// from 2^31−1 to 0.
func (h *Header) LastSequence() int32 {
	if h.BaseSequence < 0 {
		return h.BaseSequence
	}
	return int32((int64(h.BaseSequence) + int64(h.Last-h.Base)) & 0x7fffffff)
}
