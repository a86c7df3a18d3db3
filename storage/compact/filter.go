package compact

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/storage/segment"
)

// filter removes records from a batch. It returns the unchanged batch, a smaller batch, a batch
// without records, or nil if nothing of the batch must be kept. The result is valid until the next
// call.
func (c *cleaner) filter(h *segment.Header, v batch.View) ([]byte, error) {
	discard := c.txns.addBatch(h)
	horizon := horizonOf(v)
	emptyTxn := discard && h.Control()
	if h.Control() {
		discard = discard && c.expired(horizon)
	}
	must := h.Next() == c.end || h.ProducerID >= 0 && c.last[h.ProducerID].Is(h)
	losesAll := h.Last < c.end && c.keys.superseded.hasAll(h.Base, h.Last)
	if h.Count == 0 || discard || losesAll {
		if must {
			return c.empty(h, v), nil
		}
		return nil, nil
	}
	if h.Base >= c.end && !h.Legacy {
		return v, nil
	}
	defer c.it.Release()
	f, err := c.sift(h, v, horizon)
	if err != nil {
		return nil, err
	}
	setHorizon := horizon < 0 && (f.tombstones || emptyTxn) && !c.o.KeepDeletions
	if setHorizon {
		horizon = c.o.Now + c.cfg.DeleteRetentionMs
	}
	if f.tombstones {
		c.noteTombstones(horizon)
	}
	switch {
	case f.count == 0 && !must:
		return nil, nil
	case f.count == h.Count && !setHorizon && !h.Legacy: // v lacks the codec of an old message
		return v, nil
	}
	return c.pack(h, v, f, horizon)
}

// keptRecords describes the records of a batch that are kept. cleaner.kept has a bit for each record.
type keptRecords struct {
	count         int32
	tombstones    bool
	first, newest int64 // the timestamp of the first kept record, and the largest timestamp
}

// sift decides which records are kept.
func (c *cleaner) sift(h *segment.Header, v batch.View, horizon int64) (keptRecords, error) {
	f := keptRecords{newest: batch.NoTimestamp}
	if err := c.it.Reset(v); err != nil {
		return f, err
	}
	c.kept = c.kept[:0]
	r := &c.record
	for i := int32(0); c.it.Next(r); i++ {
		if !h.Control() && !c.keeps(r, horizon) {
			continue
		}
		c.kept.Add(i)
		if f.count++; f.count == 1 {
			f.first = r.Timestamp
		}
		f.tombstones = f.tombstones || r.Value == nil && !h.Control() && h.Base < c.end
		f.newest = max(f.newest, r.Timestamp)
	}
	return f, c.it.Err()
}

func (c *cleaner) keeps(r *batch.Record, horizon int64) bool {
	if r.Offset >= c.end {
		return true
	}
	if r.Key == nil {
		return false // records without a key were written before the topic was compacted
	}
	if c.keys.hasNewer(r.Key, r.Offset) {
		return false
	}
	return r.Value != nil || !c.expired(horizon)
}

// horizonOf returns the time at which the tombstones or the marker of a batch may be removed, or -1.
func horizonOf(v batch.View) int64 {
	if v.HasDeleteHorizon() {
		return v.BaseTimestamp()
	}
	return -1
}

// expired reports whether the tombstones or the marker of a batch may be removed. horizon is -1 if the batch has none.
func (c *cleaner) expired(horizon int64) bool {
	return horizon >= 0 && horizon <= c.o.Now-c.o.Uncertainty && !c.o.KeepDeletions
}

// pack encodes the records that are kept. The base timestamp is the timestamp of the first record, or
// the time at which the tombstones may be removed.
func (c *cleaner) pack(h *segment.Header, v batch.View, f keptRecords, horizon int64) ([]byte, error) {
	if f.count == 0 {
		return c.empty(h, v), nil
	}
	base := f.first
	if horizon >= 0 {
		base = horizon
	}
	out, err := c.it.AppendSelected(append(c.batch[:0], v[:batch.HeaderSize]...), c.kept, h.Codec(), base)
	if err != nil {
		return nil, err
	}
	if cap(out) <= 2*c.o.Buffer { // the memory of a large batch belongs to its slot
		c.batch = out
	}
	if v.TimestampType() == batch.LogAppendTime {
		f.newest = h.MaxTimestamp
	}
	setHeader(out, h, f.count, base, f.newest)
	if horizon >= 0 {
		setHorizonBit(out)
	}
	return out, nil
}

// empty returns the batch without records.
func (c *cleaner) empty(h *segment.Header, v batch.View) []byte {
	c.batch = append(c.batch[:0], v[:batch.HeaderSize]...)
	setHeader(c.batch, h, 0, batch.NoTimestamp, h.MaxTimestamp)
	return c.batch
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// setHeader completes a copy of the old header. The base offset, the last offset, the
// producer id and the producer epoch do not change, so that offsets and sequences do not decrease.
func setHeader(out []byte, h *segment.Header, count int32, base, newest int64) {
	attributes := uint16(h.Attributes)
	if count == 0 {
		attributes &^= 7 | horizonBit
	}
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-batch.LogOverhead))
	binary.BigEndian.PutUint16(out[21:], attributes)
	binary.BigEndian.PutUint64(out[27:], uint64(base))
	binary.BigEndian.PutUint64(out[35:], uint64(newest))
	binary.BigEndian.PutUint32(out[57:], uint32(count))
	setCRC(out)
}

// horizonBit says that the base timestamp is the time at which the batch's tombstones,
// or its marker, may be removed (KIP-534).
const horizonBit = 1 << 6

func setHorizonBit(out []byte) {
	out[22] |= horizonBit
	setCRC(out)
}

func setCRC(out []byte) { binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], castagnoli)) }
