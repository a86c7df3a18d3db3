package catalog

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/msgspec/wire"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// A snapshot is snapshotMagic, the id of the metadata topic, the catalogs with their partition numbers, and a CRC-32C of all that.
// Numbers are varints.
const snapshotMagic = "gregor remote segments 1\n"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeSnapshot encodes the catalogs of some partitions of the metadata topic with the given id.
func EncodeSnapshot(topic ids.TopicID, catalogs map[int32]*Catalog) []byte {
	b := append([]byte(snapshotMagic), topic[:]...)
	b = wire.AppendCount(b, len(catalogs), true)
	for _, partition := range slices.Sorted(maps.Keys(catalogs)) {
		c := catalogs[partition]
		b = wire.AppendBool(appendNumbers(b, int64(partition), int64(c.Next), int64(c.Epoch), c.Since), c.Incomplete)
		b = wire.AppendCount(b, len(c.logs), true)
		for _, l := range c.Logs() {
			b = append(wire.AppendCompactString(b, l.Partition.Topic), l.Partition.TopicID[:]...)
			b = wire.AppendCount(appendNumbers(b, int64(l.Partition.Partition), int64(l.witnessed)), l.Len(), true)
			for _, e := range l.entries() {
				b = e.appendTo(b)
			}
		}
	}
	return withChecksum(b)
}

func withChecksum(b []byte) []byte {
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = wire.AppendVarint(b, n)
	}
	return b
}

func (e *Entry) appendTo(b []byte) []byte {
	b = wire.AppendBool(append(append(b, e.ID[:]...), byte(e.State)), e.NoAborts)
	b = appendNumbers(b, int64(e.Start), int64(e.Last-e.Start), e.MaxTimestamp, e.EventTime-e.MaxTimestamp, int64(e.Broker), e.Size)
	b = wire.AppendCount(b, len(e.Epochs), true)
	for _, epoch := range e.Epochs {
		b = appendNumbers(b, int64(epoch.Epoch), int64(epoch.Start-e.Start))
	}
	if e.Custom == nil {
		return wire.AppendNull(b, true)
	}
	return wire.AppendCompactBytes(b, e.Custom)
}

var errSnapshot = errors.New("the snapshot of remote segments is damaged or of another version")

// DecodeSnapshot returns the arguments of EncodeSnapshot.
func DecodeSnapshot(b []byte) (topic ids.TopicID, catalogs map[int32]*Catalog, err error) {
	end := len(b) - 4
	if end < len(snapshotMagic) || string(b[:len(snapshotMagic)]) != snapshotMagic || binary.BigEndian.Uint32(b[end:]) != crc32.Checksum(b[:end], castagnoli) {
		return topic, nil, errSnapshot
	}
	in := wire.NewReader(b[len(snapshotMagic):end])
	topic, catalogs = in.UUID(), map[int32]*Catalog{}
	for range in.Count(true, 6) {
		c := New()
		catalogs[in.Varint()] = c
		c.Next, c.Epoch, c.Since, c.Incomplete = ids.Offset(in.Varlong()), ids.LeaderEpoch(in.Varint()), in.Varlong(), in.Bool()
		for range in.Count(true, 20) {
			l := readLog(&in)
			c.logs[l.Partition.Key()] = l
		}
	}
	if in.Finish() != nil {
		return topic, nil, errSnapshot
	}
	return topic, catalogs, nil
}

func readLog(in *wire.Reader) *Log {
	var p Partition
	p.Topic, p.TopicID, p.Partition = in.String(true), in.UUID(), in.Varint()
	witnessed, n := ids.Offset(in.Varlong()), in.Count(true, 26)
	l := newLog(p, n)
	l.witnessed = witnessed
	for range n {
		s := Segment{ID: in.UUID()}
		state := State(in.Int8())
		s.NoAborts, s.Start = in.Bool(), ids.Offset(in.Varlong())
		s.Last, s.MaxTimestamp = s.Start+ids.Offset(in.Varlong()), in.Varlong()
		s.EventTime, s.Broker, s.Size = s.MaxTimestamp+in.Varlong(), ids.NodeID(in.Varint()), in.Varlong()
		s.Epochs = make([]epochs.Entry, in.Count(true, 2))
		for i := range s.Epochs {
			s.Epochs[i] = epochs.Entry{Epoch: ids.LeaderEpoch(in.Varint()), Start: s.Start + ids.Offset(in.Varlong())}
		}
		s.Custom = slices.Clone(in.NullableBytes(true))
		if !s.plausible() || state < CopyStarted || state >= DeleteFinished || !l.add(s, state) {
			in.Fail(errSnapshot)
			break
		}
	}
	return l
}
