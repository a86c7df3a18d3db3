package batch

import (
	"encoding/binary"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Before returns a new batch that has the records before an offset, and ends there. The offset must be after the base
// offset. `budget` is as for Iterate.
func (v View) Before(end ids.Offset, budget int64) (View, error) {
	it, err := v.Iterate(budget)
	if err != nil {
		return nil, err
	}
	defer it.Release()
	var r Record
	count, size, newest := 0, 0, int64(NoTimestamp)
	for it.Next(&r) && r.Offset < end {
		count, size, newest = count+1, it.w.at, max(newest, r.Timestamp)
	}
	if it.Err() != nil {
		return nil, it.Err()
	}
	if count == 0 {
		return Empty(v.BaseOffset(), end, v.LeaderEpoch(), HeaderSize), nil
	}
	out := slices.Clone(v[:HeaderSize])
	if v.Codec() == None {
		out = append(out, it.w.buf[:size]...)
	} else if out, err = Compress(out, v.Codec(), DefaultLevel, it.w.buf[:size]); err != nil {
		return nil, err
	}
	binary.BigEndian.PutUint32(out[atLength:], uint32(len(out)-LogOverhead))
	binary.BigEndian.PutUint32(out[atLastOffsetDelta:], uint32(end-1-v.BaseOffset()))
	binary.BigEndian.PutUint64(out[atMaxTimestamp:], uint64(newest))
	binary.BigEndian.PutUint32(out[atCount:], uint32(count))
	out.setCRC()
	return out, nil
}

// AppendSubset appends a copy of the scanner's batch that has only the selected records, as compaction leaves it. The copy
// keeps the offsets, the codec and the producer. The errors are those of AppendSelected.
func (s *Scanner) AppendSubset(dst []byte, selected Selection, count int32) ([]byte, error) {
	v := s.it.view
	payload, err := s.AppendSelected(slices.Clone(v[:HeaderSize]), selected, v.Codec(), v.BaseTimestamp())
	if err != nil {
		return dst, err
	}
	out := View(payload)
	binary.BigEndian.PutUint32(out[atLength:], uint32(len(out)-LogOverhead))
	binary.BigEndian.PutUint32(out[atCount:], uint32(count))
	out.setCRC()
	return append(dst, out...), nil
}
