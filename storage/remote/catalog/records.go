package catalog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// State is the stage in the life of a remote segment, with its number in the records.
type State int8

// The states of a segment. A copy that has failed goes from CopyStarted to DeleteStarted.
const (
	CopyStarted State = iota
	CopyFinished
	DeleteStarted
	DeleteFinished
)

// String returns Kafka's name of the state.
func (s State) String() string {
	if s < CopyStarted || s > DeleteFinished {
		return fmt.Sprintf("state %d", int8(s))
	}
	return [...]string{"COPY_SEGMENT_STARTED", "COPY_SEGMENT_FINISHED", "DELETE_SEGMENT_STARTED", "DELETE_SEGMENT_FINISHED"}[s]
}

// Kind is the type of a record of __remote_log_metadata.
type Kind uint8

// The kinds of records. Apache Kafka's brokers and gregor write only the first two.
const (
	SegmentRecord         Kind = iota // describes a segment
	UpdateRecord                      // changes its state; it has only Partition, ID, Broker, EventTime and Custom
	PartitionDeleteRecord             // has only Partition, Broker and EventTime; the states are 0 marked, 1 started, 2 finished
	SnapshotRecord                    // is like SegmentRecord, but names no partition
)

// partitionDeleted is the last state of a PartitionDeleteRecord.
const partitionDeleted State = 2

// Record is the value of a record of __remote_log_metadata. The key is null.
type Record struct {
	Kind  Kind
	State State
	Segment
}

// Started returns the record that is written before a segment is uploaded.
func Started(s *Segment) Record { return Record{Kind: SegmentRecord, State: CopyStarted, Segment: *s} }

// RestoreEpochMargin keeps the leader epochs of a restored topic above those that the old cluster has reached after its last segment.
const RestoreEpochMargin = 1000

// Recovered returns the records of a segment that was found in the store. Unless its producer ids are this cluster's own, they
// name no broker. That keeps replicas from loading the segment's producers, whose ids the cluster gives to others.
func Recovered(s *Segment, ownProducers bool, nowMs int64) []Record {
	started := Started(s)
	if started.Broker = ids.NoNode; ownProducers {
		started.Broker = max(s.Broker, 0) // LocalTieredStorage does not store the broker
	}
	return []Record{started, Updated(s, CopyFinished, ids.NoNode, nowMs)}
}

// Updated returns the record with which a broker changes the state of a segment at the time nowMs.
func Updated(s *Segment, to State, broker ids.NodeID, nowMs int64) Record {
	return Record{Kind: UpdateRecord, State: to, Segment: Segment{Partition: s.Partition, ID: s.ID, Broker: broker, EventTime: nowMs, Custom: s.Custom}}
}

const (
	frameVersion = 1
	noAbortsTag  = 0 // KIP-1058
)

// AppendTo appends the encoded record.
func (r *Record) AppendTo(b []byte) []byte {
	b = append(b, frameVersion, byte(r.Kind), 0)
	if r.Kind != SnapshotRecord {
		b = append(wire.AppendCompactString(b, r.Partition.Topic), r.Partition.TopicID[:]...)
		b = append(wire.AppendInt32(b, r.Partition.Partition), 0)
	}
	switch r.Kind {
	case SegmentRecord, UpdateRecord:
		b = append(append(b, r.ID[:]...), 0)
	case SnapshotRecord:
		b = append(b, r.ID[:]...)
	}
	if r.describesSegment() {
		b = wire.AppendInt64(wire.AppendInt64(b, int64(r.Start)), int64(r.Last))
		b = wire.AppendInt64(wire.AppendInt32(b, int32(r.Broker)), r.MaxTimestamp)
		b = wire.AppendCount(wire.AppendInt64(b, r.EventTime), len(r.Epochs), true)
		for _, e := range r.Epochs {
			b = append(wire.AppendInt64(wire.AppendInt32(b, int32(e.Epoch)), int64(e.Start)), 0)
		}
		b = wire.AppendInt32(b, int32(r.Size))
	} else {
		b = wire.AppendInt64(wire.AppendInt32(b, int32(r.Broker)), r.EventTime)
	}
	switch {
	case r.Kind == PartitionDeleteRecord:
	case r.Custom == nil:
		b = wire.AppendNull(b, true)
	default:
		b = wire.AppendCompactBytes(b, r.Custom)
	}
	b = append(b, byte(r.State))
	if r.describesSegment() && r.NoAborts {
		return append(b, 1, noAbortsTag, 1, 1)
	}
	return append(b, 0)
}

func (r *Record) describesSegment() bool { return r.Kind == SegmentRecord || r.Kind == SnapshotRecord }

// Decode decodes the value of a record. The result shares no memory with it.
func Decode(value []byte) (Record, error) {
	in := wire.NewReader(value)
	frame, kind, version := in.Uvarint(), in.Uvarint(), in.Uvarint()
	if in.Err() == nil && (frame != frameVersion || kind > uint32(SnapshotRecord) || version != 0) {
		return Record{}, fmt.Errorf("unknown record of remote log metadata: frame %d, type %d, version %d", frame, kind, version)
	}
	r := Record{Kind: Kind(kind)}
	if r.Kind != SnapshotRecord {
		r.Partition.Topic, r.Partition.TopicID, r.Partition.Partition = in.String(true), in.UUID(), in.Int32()
		in.Tags(nil)
	}
	if r.Kind != PartitionDeleteRecord {
		if r.ID = in.UUID(); r.Kind != SnapshotRecord {
			in.Tags(nil)
		}
	}
	if r.describesSegment() {
		r.readDescription(&in)
	} else {
		r.Broker, r.EventTime = ids.NodeID(in.Int32()), in.Int64()
	}
	if r.Kind != PartitionDeleteRecord {
		r.Custom = slices.Clone(in.NullableBytes(true))
	}
	r.State = State(in.Int8())
	in.Tags(func(tag uint32, in *wire.Reader) bool {
		if tag != noAbortsTag || !r.describesSegment() {
			return false
		}
		r.NoAborts = in.Bool()
		return true
	})
	if err := in.Finish(); err != nil {
		return Record{}, fmt.Errorf("record of remote log metadata: %w", err)
	}
	if r.describesSegment() && !r.plausible() {
		return Record{}, errors.New("record of remote log metadata: the segment has impossible offsets, no epoch, or a negative size")
	}
	return r, nil
}

func (s *Segment) readDescription(in *wire.Reader) {
	s.Start, s.Last = ids.Offset(in.Int64()), ids.Offset(in.Int64())
	s.Broker, s.MaxTimestamp, s.EventTime = ids.NodeID(in.Int32()), in.Int64(), in.Int64()
	s.Epochs = make([]epochs.Entry, in.Count(true, 13))
	for i := range s.Epochs {
		s.Epochs[i] = epochs.Entry{Epoch: ids.LeaderEpoch(in.Int32()), Start: ids.Offset(in.Int64())}
		in.Tags(nil)
	}
	slices.SortFunc(s.Epochs, func(a, b epochs.Entry) int { return cmp.Compare(a.Epoch, b.Epoch) })
	s.Size = int64(in.Int32())
}

func (s *Segment) plausible() bool {
	return s.Start >= 0 && s.Last >= s.Start && s.Last < maxOffset && s.Size >= 0 && len(s.Epochs) > 0
}

// MetadataPartition returns the partition of __remote_log_metadata that has the records of p, as Apache Kafka chooses it:
// the murmur2 hash of Java's hash code of the two halves of the topic id and the partition.
func MetadataPartition(p ids.TopicIDPartition, partitions int) int32 {
	fold := func(half []byte) uint32 { return binary.BigEndian.Uint32(half) ^ binary.BigEndian.Uint32(half[4:]) }
	code := 31*(31*(31+fold(p.Topic[8:]))+fold(p.Topic[:8])) + uint32(p.Partition)

	const m, seed = 0x5bd1e995, 0x9747b28c
	k := binary.LittleEndian.Uint32(binary.BigEndian.AppendUint32(make([]byte, 0, 4), code)) * m
	h := uint32(seed ^ 4)
	h = h*m ^ (k^k>>24)*m
	h = (h ^ h>>13) * m
	return int32((h ^ h>>15) & 0x7fffffff % uint32(partitions))
}
