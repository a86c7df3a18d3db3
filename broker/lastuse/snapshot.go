package lastuse

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

const version = 2

// notFinal equals no epoch of a previous run.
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

// Snapshot returns a copy that later changes of the table do not affect. Its topics have no order.
func (t *Table) Snapshot() *Snapshot {
	s := &Snapshot{Version: version, FinalEpoch: notFinal, state: t.state}
	for _, known := range t.topics {
		clone := *known
		clone.Clients = slices.Clone(known.Clients)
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
	if s.Version == 1 {
		return upgradeV1(s, data[:end])
	}
	if s.Version != version {
		return nil, fmt.Errorf("the version %d is unknown", s.Version)
	}
	return s, nil
}

// upgradeV1 completes a snapshot that was read from the JSON of version 1. That version has one time for the broker's
// last gap, and lists each topic's present and former brokers.
func upgradeV1(s *Snapshot, text []byte) (*Snapshot, error) {
	var old struct {
		ObservedAt int64
		Topics     []struct {
			KnownAt int64
			Hosts   []struct {
				Broker ids.NodeID
				From   ids.Offset // NoOffset unless the broker has seen the replica appear
				LeftAt int64
			}
		}
	}
	if err := json.Unmarshal(text, &old); err != nil {
		return nil, err
	}
	for i, stored := range old.Topics {
		t := &s.Topics[i]
		t.ObservedAt = max(old.ObservedAt, stored.KnownAt)
		for _, h := range stored.Hosts {
			t.ObservedAt = max(t.ObservedAt, h.LeftAt)
			if h.LeftAt == never {
				t.Brokers = append(t.Brokers, h.Broker)
			}
		}
		slices.Sort(t.Brokers)
		t.IsWhole = t.ObservedAt == stored.KnownAt && len(stored.Hosts) > 0 && stored.Hosts[0].From != ids.NoOffset
	}
	return s, nil
}
