package batch

import (
	"cmp"
	"math"
	"slices"
)

// Selection is a set of small numbers, such as the indexes of records. The zero value is empty.
type Selection []uint64

// Add adds a number, which must not be negative.
func (s *Selection) Add(i int32) {
	for int(i>>6) >= len(*s) {
		*s = append(*s, 0)
	}
	(*s)[i>>6] |= 1 << (i & 63)
}

// Has reports whether a number was added.
func (s Selection) Has(i int32) bool { return uint(i>>6) < uint(len(s)) && s[i>>6]&(1<<(i&63)) != 0 }

// AppendSelected appends the records with the selected indexes to dst, as the payload of a batch with the given codec
// and base timestamp. It begins with the first record. If the node has too little memory for the compressed result,
// the error is ErrTooLarge.
func (s *Scanner) AppendSelected(dst []byte, selected Selection, c Codec, baseTimestamp int64) ([]byte, error) {
	stored := s.it.view.Len()
	if err := s.rewindForOutput(c, stored); err != nil {
		return nil, err
	}
	// A result of about the stored size must always be possible, also if a larger node has accepted the batch.
	maxBytes := min(max(int(s.slot.of.maxBuffer()), 2*stored), math.MaxInt32)
	w := newRecordWriter(slices.Grow(dst, withMargin(stored)), c, DefaultLevel, maxBytes)
	var r Record
	for i := int32(0); w.err == nil; i++ {
		bodyBytes, ok := s.nextHead(&r)
		if !ok {
			break
		}
		if !selected.Has(i) {
			s.readBody(bodyBytes, discard)
			continue
		}
		w.head(r.Attributes, r.Timestamp-baseTimestamp, r.OffsetDelta, bodyBytes)
		s.readBody(bodyBytes, w.write)
	}
	out, err := w.finish()
	return out, cmp.Or(s.Err(), err)
}

// Rebuild returns a new batch with all records of a valid batch, and consecutive offsets. recordBytes is Info.Size.
// If the result would exceed maxBytes or the node's memory for batches, the error is ErrTooLarge.
func (s *Scanner) Rebuild(o Options, recordBytes, maxBytes int) (View, error) {
	expected := withMargin(s.it.view.Len())
	memory := max(int(s.slot.of.maxBuffer()), expected)
	maxBytes = min(maxBytes, memory-min(int(s.history), memory/2)) // both are in memory at once
	largest := min(maxBytes, withMargin(recordBytes))
	if err := s.rewindForOutput(o.Codec, largest); err != nil {
		return nil, err
	}
	if o.Codec == None {
		expected = largest
	} else if s.it.view.Codec() == None && recordBytes <= keptScratch {
		expected /= 2
	}
	w := newRecordWriter(make([]byte, HeaderSize, HeaderSize+min(expected, largest)), o.Codec, o.Level, maxBytes)
	b := Builder{opts: o, max: NoTimestamp}
	var r Record
	for w.err == nil {
		bodyBytes, ok := s.nextHead(&r)
		if !ok {
			break
		}
		index := b.count
		w.head(0, b.countRecord(r.Timestamp), index, bodyBytes)
		s.readBody(bodyBytes, w.write)
	}
	out, err := w.finish()
	if err = cmp.Or(s.Err(), err); err != nil {
		return nil, err
	}
	b.header(out)
	return out, nil
}

// withMargin adds room for a codec's overhead, because a buffer that grows needs its memory twice.
func withMargin(bytes int) int { return bytes + bytes/64 + HeaderSize }

// rewindForOutput also waits for a slot, if the batch has needed none so far.
func (s *Scanner) rewindForOutput(c Codec, outputBytes int) error {
	switch {
	case s.it.view.Codec() != None:
	case s.it.view.Len() > keptScratch:
		s.slot.takeLarge(int64(outputBytes))
	case c != None:
		s.slot.takeSmall()
	}
	return s.rewind(int64(outputBytes))
}
