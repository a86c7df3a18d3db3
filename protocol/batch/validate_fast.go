package batch

// brief has the properties of a record that Validate needs.
type brief struct {
	timestampDelta int64
	offsetDelta    int32
	nullKey        bool
	// Only tryFast sets these fields. keyAt is a position in the walker's buffer, and a negative length means null.
	keyLen, valueLen int16
	keyAt            int
}

// tryFast reads a record that has no headers and only varints of one or two bytes, which is the common
// case. It needs a few nanoseconds per record. For all other records, including invalid ones, it reads
// nothing and returns false. The caller must then read the record with a slower method.
func (w *walker) tryFast() (r brief, ok bool) {
	size, at := shortVarint(w.buf, w.at)
	if at < 0 || size < minRecordSize-1 || size > len(w.buf)-at {
		return r, false
	}
	rec := w.buf[at : at+size]
	timestamp, i := shortVarint(rec, 1)
	if i < 0 {
		return r, false
	}
	offset, i := shortVarint(rec, i)
	if i < 0 {
		return r, false
	}
	key, i := shortVarint(rec, i)
	if i < 0 {
		return r, false
	}
	keyAt := at + i
	value, i := shortVarint(rec, i+max(key, 0))
	if i < 0 {
		return r, false
	}
	if i += max(value, 0); i != size-1 || rec[i] != 0 {
		return r, false
	}
	w.at = at + size
	return brief{int64(timestamp), int32(offset), key < 0, int16(key), int16(value), keyAt}, true
}

// shortVarint decodes the zigzag varint at the beginning of b[at:]. It returns the value and the
// position after the varint. If the varint has more than two bytes, or if b[at:] has fewer than two
// bytes, the position is -1.
func shortVarint(b []byte, at int) (v, next int) {
	if at+1 >= len(b) {
		return 0, -1
	}
	u := int(b[at])
	next = at + 1
	if u >= 0x80 {
		u += int(b[next])<<7 - 0x80
		if next++; u >= 0x4000 {
			return 0, -1
		}
	}
	return u>>1 ^ -(u & 1), next
}
