package api

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"math"

	"github.com/gregorbroker/gregor/broker/replica"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/sharegroup/window"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A member of a group with options may get only a few records of each batch. A client decodes all records of a
// batch, so it would do several times its work. Such a response therefore has copies of the batches without the other
// records, in the form that compaction leaves. The copies are optional: after any problem the log's batches are sent.

// maxFilteredBytes limits the copies in one response.
const maxFilteredBytes = 4 << 20

// Positions in the header of a batch.
const (
	batchLengthAt     = 8
	batchCRCAt        = 17
	batchAttributesAt = 21
	batchCountAt      = 57
	batchCodecBits    = 7 // of the second byte of the attributes
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// filter replaces the slice of the log by copies, if a quarter of the offsets that it covers are not acquired and the copies are no
// larger than `most` bytes. The caller must call releaseKeys after it has used p.filtered.
func (p *sharePart) filter(covered ids.Offset, most int) {
	if ids.Offset(p.count())*4 > covered*3 {
		return
	}
	b := p.buffers()
	b.filtered = b.filtered[:0]
	for i, wanted := 0, p.acquired; i < len(p.batches); i++ {
		first, rest := i, wanted
		for ; i < len(p.batches); i++ { // neighbouring batches with acquired records are read together
			if wanted = acquiredFrom(wanted, p.batches[i].First); len(wanted) == 0 || wanted[0].First > p.batches[i].Last {
				break
			}
		}
		if first < i && !p.filterBatches(first, i, rest, most) {
			return
		}
	}
	p.filtered = b.filtered
	p.release()
}

// filterBatches appends the copies of p.batches[from:to] to the buffer, and reports whether it has succeeded.
func (p *sharePart) filterBatches(from, to int, wanted []window.Acquired, most int) bool {
	b, s := p.keys, &p.res.Slice
	pos := s.Off
	if from > 0 {
		pos += int64(p.ends[from-1])
	}
	log := segment.NewReader(s.File, pos, s.Off+int64(p.ends[to-1]), b.file)
	log.ReadAhead = 128 << 10
	defer func() { b.file = log.Buffer() }()
	for len(b.filtered) <= most {
		h, v, _, err := log.Next()
		if err == io.EOF {
			return true
		}
		if err != nil { // the records are delivered when their locks have expired
			p.acquired, p.err = nil, s.ReportError(err)
			p.release()
			return false
		}
		if wanted = acquiredFrom(wanted, h.Base); h.Legacy || !p.appendFiltered(h.Base, v, wanted) {
			b.filtered = append(b.filtered, v...)
		}
	}
	return false
}

// acquiredFrom removes the ranges that end before an offset.
func acquiredFrom(list []window.Acquired, off ids.Offset) []window.Acquired {
	for len(list) > 0 && list[0].Last < off {
		list = list[1:]
	}
	return list
}

// appendFiltered appends a batch with only the wanted records, without compression. It appends nothing and returns false
// unless that batch has records and is smaller than the original.
func (p *sharePart) appendFiltered(base ids.Offset, v batch.View, wanted []window.Acquired) bool {
	b, records := p.keys, v.Payload()
	if v.Codec() != batch.None {
		plain, err := replica.SlotsOf(p.replica).Decompress(p.owner, b.plain[:0], v.Codec(), records, maxFilteredBytes)
		if err != nil {
			return false
		}
		b.plain, records = plain, plain
	}
	out, count := append(b.filtered, v[:batch.HeaderSize]...), uint32(0)
	for last := ids.Offset(-1); len(records) > 0 && len(wanted) > 0 && wanted[0].First <= v.LastOffset(); {
		size, delta := recordSizeAndDelta(records)
		if size == 0 || delta <= last {
			return false
		}
		last = delta
		if wanted = acquiredFrom(wanted, base+delta); len(wanted) > 0 && wanted[0].First <= base+delta {
			out, count = append(out, records[:size]...), count+1
		}
		records = records[size:]
	}
	c := out[len(b.filtered):]
	if count == 0 || len(c) >= len(v) {
		return false
	}
	c[batchAttributesAt+1] &^= batchCodecBits
	binary.BigEndian.PutUint32(c[batchLengthAt:], uint32(len(c)-batch.LogOverhead))
	binary.BigEndian.PutUint32(c[batchCountAt:], count)
	binary.BigEndian.PutUint32(c[batchCRCAt:], crc32.Checksum(c[batchAttributesAt:], castagnoli))
	b.filtered = out
	return true
}

// recordSizeAndDelta returns the size, in bytes, and the offset delta of the first record. The size is 0 if the record is
// invalid. A record begins with its length, a byte of attributes, its timestamp delta and its offset delta.
func recordSizeAndDelta(records []byte) (int, ids.Offset) {
	length, n := binary.Varint(records)
	if n <= 0 || length < 1 || length > int64(len(records)-n) {
		return 0, 0
	}
	fields := records[n+1 : n+int(length)]
	_, skip := binary.Varint(fields)
	if skip <= 0 {
		return 0, 0
	}
	delta, size := binary.Varint(fields[skip:])
	if size <= 0 || delta < 0 || delta > math.MaxInt32 {
		return 0, 0
	}
	return n + int(length), ids.Offset(delta)
}
