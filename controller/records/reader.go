package records

import (
	"fmt"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// Reader parses many records. It reuses one struct and its slices for all partition records,
// of which a snapshot may have millions.
type Reader struct{ partition PartitionRecord }

// Parse does the same as the function Parse of this package, but a returned *PartitionRecord is valid
// only until the next call.
func (s *Reader) Parse(b []byte) (rec Record, version int16, err error) {
	const key = 3 // type of PartitionRecord
	if len(b) < 3 || b[0] != frameVersion || b[1] != key || b[2] > 2 {
		return Parse(b)
	}
	version = int16(b[2])
	if err := s.read(version, b[3:]); err != nil {
		return nil, 0, fmt.Errorf("PartitionRecord version %d: %w", version, err)
	}
	return &s.partition, version, nil
}

// read does the same as PartitionRecord.ReadFrom, but does not allocate memory.
func (s *Reader) read(version int16, src []byte) error {
	v, r := &s.partition, wire.NewReader(src)
	v.LeaderRecoveryState, v.EligibleLeaderReplicas, v.LastKnownELR, v.AddedAt = 0, nil, nil, 0
	v.PartitionID = r.Int32()
	v.TopicID = ids.TopicID(r.UUID())
	v.Replicas = wire.ReadInt32sInto(&r, v.Replicas, true, false)
	v.ISR = wire.ReadInt32sInto(&r, v.ISR, true, false)
	v.RemovingReplicas = wire.ReadInt32sInto(&r, v.RemovingReplicas, true, false)
	v.AddingReplicas = wire.ReadInt32sInto(&r, v.AddingReplicas, true, false)
	v.Leader = ids.NodeID(r.Int32())
	v.LeaderEpoch = ids.LeaderEpoch(r.Int32())
	v.PartitionEpoch = r.Int32()
	v.Directories = v.Directories[:0]
	if version >= 1 {
		v.Directories = wire.ReadUUIDsInto(&r, v.Directories, true, false)
	}
	if rest := r.Rest(); len(rest) == 1 && rest[0] == 0 {
		return nil // no tagged fields, the usual case
	}
	r.Tags(func(tag uint32, r *wire.Reader) bool {
		switch {
		case tag == 0:
			v.LeaderRecoveryState = r.Int8()
		case tag == 1 && version >= 2:
			v.EligibleLeaderReplicas = wire.ReadInt32s[ids.NodeID](r, true, true)
		case tag == 2 && version >= 2:
			v.LastKnownELR = wire.ReadInt32s[ids.NodeID](r, true, true)
		case tag == 10000:
			v.AddedAt = ids.Offset(r.Int64())
		default:
			return false
		}
		return true
	})
	return r.Finish()
}

// Headers remembers which types and versions are known, so that it can skip most records without parsing them.
type Headers struct{ known [128][8]bool } // by type and version, if each takes one byte

// ParseFeatureLevel returns a FeatureLevelRecord, or nil for another record. It finds each ErrUnknown, but not all damage.
func (h *Headers) ParseFeatureLevel(b []byte) (*FeatureLevelRecord, error) {
	short := len(b) >= 3 && b[0] == frameVersion && int(b[1]) < len(h.known) && int(b[2]) < len(h.known[0])
	if short && h.known[b[1]][b[2]] {
		return nil, nil
	}
	rec, _, err := Parse(b)
	if err != nil {
		return nil, err
	}
	level, isLevel := rec.(*FeatureLevelRecord)
	if short && !isLevel {
		h.known[b[1]][b[2]] = true
	}
	return level, nil
}
