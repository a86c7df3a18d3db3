package extensions

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorbroker/gregor/protocol/ids"
)

var (
	// StreamTag in a follower's Fetch asks for a stream of responses.
	StreamTag = Tag[Flow]{1_000_023, encodeFlow, decodeFlow}
	// ReadOffsetsTag of a response in a stream has the offset at which each of its partitions was read (int64).
	ReadOffsetsTag = Tag[[]ids.Offset]{StreamTag.number, encodeOffsets, decodeOffsets}
	// ProbesTag in a follower's Fetch has the positions of the probes among all its partitions, during and after a stream.
	ProbesTag = Tag[[]uint32]{1_000_024, encodeProbes, decodeProbes}
)

// Flow is the part of a request that continues a stream.
type Flow struct {
	Handled int // responses since the previous request. The offsets of this request include their records
	// AheadBytes is the amount of unconfirmed records from which each partition waits for the confirmation of its last ones.
	AheadBytes int
	Gap        time.Duration // between small responses
}

func encodeFlow(f Flow) []byte {
	b := kbin.AppendInt32(make([]byte, 0, 12), int32(f.Handled))
	b = kbin.AppendInt32(b, int32(f.AheadBytes))
	return kbin.AppendInt32(b, int32(f.Gap.Microseconds()))
}

func decodeFlow(data []byte) (Flow, error) {
	if len(data) < 12 {
		return Flow{}, errLength
	}
	at := func(i int) int { return max(int(int32(binary.BigEndian.Uint32(data[i:]))), 0) }
	return Flow{at(0), at(4), time.Duration(at(8)) * time.Microsecond}, nil
}

func encodeOffsets(list []ids.Offset) (b []byte) {
	for _, offset := range list {
		b = kbin.AppendInt64(b, int64(offset))
	}
	return b
}

func decodeOffsets(data []byte) ([]ids.Offset, error) {
	if len(data)%8 != 0 {
		return nil, errLength
	}
	list := make([]ids.Offset, len(data)/8)
	for i := range list {
		list[i] = ids.Offset(binary.BigEndian.Uint64(data[8*i:]))
	}
	return list, nil
}

func encodeProbes(list []uint32) (b []byte) {
	for _, position := range list {
		b = binary.BigEndian.AppendUint32(b, position)
	}
	return b
}

func decodeProbes(data []byte) ([]uint32, error) {
	list := make([]uint32, len(data)/4)
	for i := range list {
		list[i] = binary.BigEndian.Uint32(data[4*i:])
	}
	return list, nil
}
