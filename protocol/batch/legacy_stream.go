package batch

import (
	"cmp"
	"io"
	"math"
)

// buildLarge is like build for the value of a compressed message, which it reads as a stream. The result is compressed.
func (u *Upgrader) buildLarge(outer *Legacy, value []byte) (View, error) {
	s, err := openRecordStream(outer.Codec(), value, maxLegacyBytes, 0)
	if err != nil {
		return nil, err
	}
	defer s.close()
	u.begin(outer, outer.Codec())
	w := newRecordWriter(u.builder.buf, outer.Codec(), DefaultLevel, math.MaxInt32)
	for err == nil {
		err = u.copyMessage(s, &w)
	}
	v, writeErr := w.finish()
	if err != io.EOF {
		return nil, recordFault(err, u.builder.count)
	}
	if writeErr != nil {
		return nil, writeErr
	}
	return u.end(outer, v)
}

// copyMessage writes the next message as a record. It returns io.EOF after the last one.
func (u *Upgrader) copyMessage(s *recordStream, w *recordWriter) error {
	header, err := s.in.Peek(HeaderSize)
	if len(header) == 0 || err != nil && err != io.EOF {
		return err
	}
	m, err := ParseLegacy(header)
	if err != nil || !u.follows(&m) {
		return errLength
	}
	keyBytes, valueBytes := int64(m.valueAt-m.keyAt-4), int64(m.Size-m.valueAt-4)
	// The lengths of a null field and of an empty field have the same size, and so has the count of headers.
	bodyBytes := varintSize(keyBytes) + varintSize(valueBytes) + int(keyBytes+valueBytes) + 1
	w.head(0, u.builder.countRecord(m.Timestamp), int32(m.Last-u.first), bodyBytes)
	s.left, s.fields = int64(m.Size), s.fields[:0]
	err = cmp.Or(s.skip(int64(m.keyAt)), copyLegacyField(s, w, keyBytes), copyLegacyField(s, w, valueBytes))
	w.varint(0)
	return err
}

func copyLegacyField(s *recordStream, w *recordWriter, size int64) error {
	encoded, err := s.keep(4)
	if err != nil {
		return err
	}
	length := max(int64(View(encoded).int32(0)), -1)
	if max(length, 0) != size {
		return errLength
	}
	w.varint(length)
	return s.pipe(size, w.write)
}
