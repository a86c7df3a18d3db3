package offsets

import (
	"encoding/binary"

	"github.com/gregorbroker/gregor/groupcoord/records"
	"github.com/gregorbroker/gregor/groupcoord/runtime"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
)

// Most records of a coordinator are offset commits, and loading a partition reads millions of them.
// Their current format is therefore read and written here without intermediate values. Package records
// handles older formats. The current format:
//
//	key:   int16 1 | int16 length, group | int16 length, topic | int32 partition
//	value: int16 4 | int64 offset | int32 leader epoch | uvarint length+1, metadata |
//	       int64 commit time | tagged fields
//	tagged fields, without topic id: uvarint 0
//	tagged fields, with topic id:    uvarint 1 | uvarint 0 | uvarint 16 | topic id
const (
	keyType     = 1
	valueLatest = 4
	keyFixed    = 2 + 2 + 2 + 4
	valueFixed  = 2 + 8 + 4 + 5 + 8 + 3 + 16 // largest size of a value without its metadata
)

// recordSize returns an upper bound of the bytes of an offset commit record.
func recordSize(group, topic string, metadata *string) int {
	n := keyFixed + len(group) + len(topic) + valueFixed
	if metadata != nil {
		n += len(*metadata)
	}
	return n
}

func appendKey(dst []byte, p offsetKey) []byte {
	dst = wire.AppendInt16(dst, keyType)
	dst = wire.AppendString(dst, p.group)
	dst = wire.AppendString(dst, p.topic)
	return wire.AppendInt32(dst, p.partition)
}

// appendValue appends the value in the latest version that has its fields.
func appendValue(dst []byte, v *records.OffsetCommitValue) []byte {
	if v.ExpireTimestamp != -1 {
		expiring := *v // only the copy moves to the heap
		return records.AppendValue(dst, &expiring, valueVersionExpiry)
	}
	dst = wire.AppendInt16(dst, valueLatest)
	dst = wire.AppendInt64(dst, int64(v.Offset))
	dst = wire.AppendInt32(dst, int32(v.LeaderEpoch))
	dst = wire.AppendCompactString(dst, v.Metadata)
	dst = wire.AppendInt64(dst, v.CommitTimestamp)
	if v.TopicID.IsZero() {
		return append(dst, 0)
	}
	return append(append(dst, 1, 0, byte(len(v.TopicID))), v.TopicID[:]...)
}

// rawKey is a decoded key. Its names share memory with the record.
type rawKey struct {
	group, topic []byte
	partition    int32
}

// parseKey decodes a key; false if it has another type or is malformed.
func parseKey(b []byte) (k rawKey, ok bool) {
	r := wire.NewReader(b)
	if r.Int16() != keyType {
		return k, false
	}
	k.group = r.Take(int(r.Int16()))
	k.topic = r.Take(int(r.Int16()))
	k.partition = r.Int32()
	return k, r.Finish() == nil
}

// parseValue decodes a value of the latest version; false for other versions and unknown
// tags. It copies the metadata.
func parseValue(b []byte, c *Committed) bool {
	r := wire.NewReader(b)
	if r.Int16() != valueLatest {
		return false
	}
	c.Offset, c.LeaderEpoch = ids.Offset(r.Int64()), ids.LeaderEpoch(r.Int32())
	c.Metadata = string(r.Take(int(r.Uvarint()) - 1))
	c.CommitTime, c.ExpireTime = r.Int64(), -1
	switch tags := r.Rest(); {
	case r.Err() != nil:
		return false
	case len(tags) == 1 && tags[0] == 0:
		return true
	case len(tags) == 3+len(c.TopicID) && tags[0] == 1 && tags[1] == 0 && int(tags[2]) == len(c.TopicID):
		c.TopicID = ids.TopicID(tags[3:])
		return true
	default:
		return false
	}
}

// ReplayRecord applies a record directly from the log. It accepts only non-transactional offsets in
// the latest format. For any other record it changes nothing and returns false. The caller must then
// decode the record with package records and call Replay. If ReplayRecord accepts the record, it first
// calls ensure() with the id of the group.
func (s *Store) ReplayRecord(e *runtime.Entry, ensure func(group []byte)) bool {
	if e.ProducerID != batch.NoProducerID || e.Value == nil || len(e.Key) < 2 || binary.BigEndian.Uint16(e.Key) != keyType {
		return false
	}
	var c Committed
	k, ok := parseKey(e.Key)
	if !ok || !parseValue(e.Value, &c) {
		return false
	}
	c.LogOffset = e.Offset
	ensure(k.group)
	parts := s.partitionsOf(k.group, k.topic)
	s.set(parts, s.last.topic, k.partition, c)
	return true
}

// partitionsOf returns the offsets of a group's topic. It caches the last result, because
// records of the same group and topic mostly follow each other.
func (s *Store) partitionsOf(group, topic []byte) partitions {
	if s.last.parts != nil && s.last.group == string(group) && s.last.topic == string(topic) {
		return s.last.parts
	}
	topics, ok := s.groups[string(group)]
	if !ok {
		topics = map[string]partitions{}
		s.groups[string(group)] = topics
	}
	parts, ok := topics[string(topic)]
	if !ok {
		parts = partitions{}
		topics[string(topic)] = parts
	}
	if s.last = (lastUsed{string(group), string(topic), parts}); !ok {
		s.byTopic.Add(s.last.topic, s.last.group)
	}
	return parts
}

// lastUsed is the last result of partitionsOf. It is cleared whenever an offset is removed.
type lastUsed struct {
	group, topic string
	parts        partitions
}
