package lastuse

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
)

const version = 1

// notFinal equals no Run.PreviousEpoch.
const notFinal = -2

// Snapshot is a copy of a table. Its file has the JSON of the snapshot, and then the CRC-32 of that in four bytes.
type Snapshot struct {
	Version int `json:"version"`
	// FinalEpoch is the broker's epoch if it has served no client after the snapshot, and else notFinal.
	FinalEpoch int64 `json:"finalEpoch"`
	state
	Topics []topic `json:"topics"`
}

// HasChanged reports whether the table has uses or replicas that the last snapshot lacks.
func (t *Table) HasChanged() bool { return t.changed }

// Snapshot returns a copy that shares no memory with the table. Its topics have no order.
func (t *Table) Snapshot() *Snapshot {
	s := &Snapshot{Version: version, FinalEpoch: notFinal, state: t.state}
	for _, known := range t.topics {
		clone := *known
		clone.Hosts, clone.Clients = slices.Clone(known.Hosts), slices.Clone(known.Clients)
		s.Topics = append(s.Topics, clone)
	}
	t.changed = false
	return s
}

// Encode returns the content of the file.
func (s *Snapshot) Encode() []byte {
	data, _ := json.Marshal(s) // numbers and texts cannot fail
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// Decode reverses Encode.
func Decode(data []byte) (*Snapshot, error) {
	end := len(data) - crc32.Size
	if end < 0 || binary.BigEndian.Uint32(data[end:]) != crc32.ChecksumIEEE(data[:end]) {
		return nil, errors.New("the checksum is wrong")
	}
	s := new(Snapshot)
	if err := json.Unmarshal(data[:end], s); err != nil {
		return nil, err
	}
	if s.Version != version {
		return nil, fmt.Errorf("the version %d is unknown", s.Version)
	}
	return s, nil
}
