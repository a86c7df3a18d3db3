package compact

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// filter removes records from a batch. It returns the unchanged batch, a smaller batch, a batch
// without records, or nil if nothing of the batch must be kept. The result is valid until the next
// call.
func (c *cleaner) filter(h *segment.Header, v batch.View) ([]byte, error) {
	discard := c.txns.addBatch(h)
	horizon := int64(-1)
	if v.HasDeleteHorizon() {
		horizon = v.BaseTimestamp()
	}
	emptyTxn := discard && h.Control()
	if h.Control() {
		discard = discard && c.expired(horizon)
	}
	must := h.Next() == c.end || h.ProducerID >= 0 && c.last[h.ProducerID].Is(h)
	if h.Count == 0 || discard {
		if must {
			return c.encode(h, v, nil, 0, batch.NoTimestamp, h.MaxTimestamp), nil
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
	switch {
	case f.count == 0 && !must:
		return nil, nil
	case f.count == h.Count && !setHorizon && !h.Legacy: // v lacks the codec of an old message
		return v, nil
	case setHorizon:
		horizon = c.o.Now + c.cfg.DeleteRetentionMs
	}
	return c.pack(h, v, f, horizon)
}

// keptRecords describes the records of a batch that are kept. cleaner.kept has a bit for each record.
type keptRecords struct {
	count         int32
	tombstones    bool
	first, newest int64 // the timestamp of the first kept record, and the largest timestamp
}

// sift decides which records are kept. It then rewinds the iterator, because pack reads the records
// again.
func (c *cleaner) sift(h *segment.Header, v batch.View, horizon int64) (keptRecords, error) {
	f := keptRecords{newest: batch.NoTimestamp}
	if err := c.it.Reset(v, budget); err != nil {
		return f, err
	}
	c.kept = c.kept[:0]
	r := &c.record
	for i := 0; c.it.Next(r); i++ {
		if i%64 == 0 {
			c.kept = append(c.kept, 0)
		}
		if !h.Control() && !c.keeps(r, horizon) {
			continue
		}
		c.kept[i/64] |= 1 << (i % 64)
		if f.count++; f.count == 1 {
			f.first = r.Timestamp
		}
		f.tombstones = f.tombstones || r.Value == nil && !h.Control() && h.Base < c.end
		f.newest = max(f.newest, r.Timestamp)
	}
	err := c.it.Err()
	c.it.Rewind()
	return f, err
}

func (c *cleaner) keeps(r *batch.Record, horizon int64) bool {
	if r.Offset >= c.end {
		return true
	}
	if r.Key == nil {
		return false // records without a key were written before the topic was compacted
	}
	if c.keys.get(r.Key) > r.Offset {
		return false
	}
	return r.Value != nil || !c.expired(horizon)
}

// expired reports whether the tombstones or the marker of a batch may be removed. horizon is -1 if the batch has none.
func (c *cleaner) expired(horizon int64) bool {
	return horizon >= 0 && horizon <= c.o.Now-c.o.Uncertainty && !c.o.KeepDeletions
}

// pack encodes the records that are kept. The base timestamp is the timestamp of the first record, or
// the time at which the tombstones may be removed.
func (c *cleaner) pack(h *segment.Header, v batch.View, f keptRecords, horizon int64) ([]byte, error) {
	if f.count == 0 {
		return c.encode(h, v, nil, 0, batch.NoTimestamp, h.MaxTimestamp), nil
	}
	base := f.first
	if horizon >= 0 {
		base = horizon
	}
	body := c.body[:0]
	r := &c.record
	for i := 0; c.it.Next(r); i++ {
		if c.kept[i/64]&(1<<(i%64)) == 0 {
			continue
		}
		c.one = encodeRecord(c.one[:0], r, base, h.Base)
		body = append(binary.AppendVarint(body, int64(len(c.one))), c.one...)
	}
	if c.body = body; c.it.Err() != nil {
		return nil, c.it.Err()
	}
	if v.TimestampType() == batch.LogAppendTime {
		f.newest = h.MaxTimestamp
	}
	if h.Codec() != batch.None {
		packed, err := batch.Compress(c.packed[:0], h.Codec(), batch.DefaultLevel, body)
		if err != nil {
			return nil, err
		}
		c.packed, body = packed, packed
	}
	out := c.encode(h, v, body, f.count, base, f.newest)
	if horizon >= 0 {
		setHorizonBit(out)
	}
	return out, nil
}

func encodeRecord(dst []byte, r *batch.Record, baseTimestamp int64, base ids.Offset) []byte {
	dst = append(dst, byte(r.Attributes))
	dst = binary.AppendVarint(dst, r.Timestamp-baseTimestamp)
	dst = binary.AppendVarint(dst, int64(r.Offset-base))
	dst = appendSpan(dst, r.Key)
	dst = appendSpan(dst, r.Value)
	dst = binary.AppendVarint(dst, int64(len(r.Headers)))
	for _, h := range r.Headers {
		dst = binary.AppendVarint(dst, int64(len(h.Key)))
		dst = append(dst, h.Key...)
		dst = appendSpan(dst, h.Value)
	}
	return dst
}

func appendSpan(dst, b []byte) []byte {
	if b == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(b))), b...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encode builds a batch with the header of the old batch. The base offset, the last offset, the
// producer id and the producer epoch do not change, so that offsets and sequences do not decrease.
func (c *cleaner) encode(h *segment.Header, v batch.View, body []byte, count int32, base, newest int64) []byte {
	out := append(append(c.batch[:0], v[:batch.HeaderSize]...), body...)
	c.batch = out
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
	return out
}

// horizonBit says that the base timestamp is the time at which the batch's tombstones,
// or its marker, may be removed (KIP-534).
const horizonBit = 1 << 6

func setHorizonBit(out []byte) {
	out[22] |= horizonBit
	setCRC(out)
}

func setCRC(out []byte) { binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], castagnoli)) }
