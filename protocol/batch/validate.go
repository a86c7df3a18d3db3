package batch

// Info describes the records of a batch.
type Info struct {
	// MaxTimestamp is the largest timestamp in ms, or NoTimestamp if no record has a timestamp.
	// MaxTimestampDelta is the offset delta of the first record with the largest timestamp.
	MaxTimestamp      int64
	MaxTimestampDelta int32
	// MinTimestamp is the smallest timestamp in ms, or NoTimestamp if no record has one.
	MinTimestamp int64
	// NullKey is the index of the first record without a key, or -1. Compacted topics refuse such records.
	NullKey int32
	// Contiguous is true if the offset deltas are 0, 1, 2 and so on. If it is false, the offsets in the
	// batch are wrong, including MaxTimestampDelta. Kafka then rewrites a compressed batch, but stores an
	// uncompressed batch unchanged.
	Contiguous bool
	// Size is the size of the records without compression, in bytes.
	Size int
}

// Validate checks the number and the lengths of the records, and that no data follows the last record.
// It must directly follow Reset. It allocates nothing for a small batch.
func (s *Scanner) Validate() (Info, error) {
	if s.stream != nil {
		return s.stream.validate(s.it.view)
	}
	return s.it.validate()
}

// Validate is Scanner.Validate for a batch that may have `limit` bytes without compression.
func (v View) Validate(limit int64) (Info, error) {
	s := Scanner{MaxBytes: limit}
	defer s.Release()
	if err := s.Reset(v); err != nil {
		return Info{}, err
	}
	return s.Validate()
}

func (it *Iterator) validate() (Info, error) {
	sum := newSummary(it.view)
	sum.info.Size = len(it.w.buf)
	for it.next < sum.count {
		b, ok := it.w.tryFast()
		if !ok {
			if b = it.w.skipRecord(); it.w.err != nil {
				it.err = recordFault(it.w.err, it.next)
				return sum.info, it.err
			}
		}
		sum.add(&b, it.next)
		it.next++
	}
	_, _ = it.read(&Record{}) // verifies that nothing follows the last record
	return sum.info, it.err
}

// Visitor gets the record with an index. It must not keep the slices.
type Visitor func(index int32, key, value []byte, headers []Header)

// Visit is like Validate, and also calls visit for each record. Large records are cut, unless slow is set.
//
// With slow, a record that does not fit into the node's memory for batches causes ErrTooLarge. visit may then wait for
// a core, and other batches get the slot meanwhile. So the caller must limit the number of such calls.
func (s *Scanner) Visit(visit Visitor, slow bool) (Info, error) {
	if s.stream != nil {
		return s.visitStream(visit, slow)
	}
	if slow {
		s.slot.releaseCore()
	}
	return s.it.visit(visit)
}

func (it *Iterator) visit(visit Visitor) (Info, error) {
	sum := newSummary(it.view)
	sum.info.Size = len(it.w.buf)
	var r Record
	for it.next < sum.count {
		i := it.next
		b, ok := it.w.tryFast()
		if ok {
			it.next++
			visit(i, it.w.field(b.keyAt, b.keyLen), it.w.field(it.w.at-1-int(b.valueLen), b.valueLen), nil) // one byte follows the value
		} else if it.Next(&r) {
			b = brief{timestampDelta: r.TimestampDelta, offsetDelta: r.OffsetDelta, nullKey: r.Key == nil}
			visit(i, r.Key, r.Value, r.Headers)
		} else {
			return sum.info, it.err
		}
		sum.add(&b, i)
	}
	_, _ = it.read(&r) // verifies that nothing follows the last record
	return sum.info, it.err
}

func (w *walker) field(at int, length int16) []byte {
	if length < 0 {
		return nil
	}
	return w.buf[at : at+int(length)]
}

// summary collects the Info of a batch.
type summary struct {
	info          Info
	count         int32
	baseTimestamp int64
	appendTime    bool // all records have the timestamp batchTime
	batchTime     int64
}

func newSummary(v View) summary {
	return summary{info: Info{MaxTimestamp: NoTimestamp, MinTimestamp: NoTimestamp, NullKey: -1, Contiguous: true},
		count: v.Count(), baseTimestamp: v.BaseTimestamp(), appendTime: v.TimestampType() == LogAppendTime, batchTime: v.MaxTimestamp()}
}

// add adds record i.
func (s *summary) add(b *brief, i int32) {
	info, timestamp := &s.info, s.baseTimestamp+b.timestampDelta
	if s.appendTime {
		timestamp = s.batchTime
	}
	if b.offsetDelta != i {
		info.Contiguous = false
	}
	if b.nullKey && info.NullKey < 0 {
		info.NullKey = i
	}
	if timestamp > info.MaxTimestamp {
		info.MaxTimestamp, info.MaxTimestampDelta = timestamp, b.offsetDelta
	}
	if timestamp != NoTimestamp && (info.MinTimestamp == NoTimestamp || timestamp < info.MinTimestamp) {
		info.MinTimestamp = timestamp
	}
}
