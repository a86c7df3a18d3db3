package batch

import (
	"errors"
	"fmt"
	"io"
)

// validate is Scanner.Validate for a stream.
func (s *recordStream) validate(v View) (_ Info, err error) {
	s.wholeRecord = 0
	var r Record
	sum := newSummary(v)
	for i := int32(0); i < v.Count(); {
		if i, err = s.wholeRecords(&sum, i); err != nil {
			return sum.info, err
		}
		if i == v.Count() {
			break
		}
		b, err := s.record(&r)
		if err != nil {
			return sum.info, recordFault(err, i)
		}
		sum.add(&b, i)
		i++
	}
	if n, err := io.Copy(io.Discard, s.in); err != nil || n > 0 {
		if err == nil {
			err = fmt.Errorf("%w: %d bytes after the last record", ErrInvalid, n)
		}
		return sum.info, err
	}
	sum.info.Size = int(s.read)
	return sum.info, nil
}

// visitStream is Visit for a stream. A first pass finds out how much memory whole records need.
func (s *Scanner) visitStream(visit Visitor, slow bool) (Info, error) {
	info, err := s.Validate()
	if err != nil {
		return info, err
	}
	if slow {
		err = s.rewindForWholeRecords(int64(info.Size), int64(s.stream.largest))
		s.slot.releaseCore()
	} else {
		err = s.Rewind()
	}
	if err != nil {
		return info, err
	}
	var r Record
	for i := int32(0); s.Next(&r); i++ {
		if s.stream != nil && s.stream.headerCount > CutHeaders {
			return info, fmt.Errorf("%w: record %d has more than %d headers", ErrTooLarge, i, CutHeaders)
		}
		visit(i, r.Key, r.Value, r.Headers)
	}
	return info, s.Err()
}

// rewindForWholeRecords decompresses the whole batch, if that needs less memory than the history and one record.
func (s *Scanner) rewindForWholeRecords(batchBytes, recordBytes int64) (err error) {
	if err := s.slot.of.checkBuffer(min(batchBytes, s.history+recordBytes)); err != nil {
		return err
	}
	v := s.it.view
	if s.history+recordBytes < batchBytes {
		if err = s.openStream(v, recordBytes); err == nil {
			s.stream.wholeRecord = max(recordBytes, keptScratch)
			s.stream.fields = make([]byte, 0, recordBytes)
		}
		return err
	}
	s.closeStream()
	s.slot.takeLarge(batchBytes)
	s.it.w.buf, err = Decompress(make([]byte, 0, batchBytes+zstdSlack), v.Codec(), v.Payload(), batchBytes)
	return err
}

func recordFault(err error, i int32) error {
	if errors.Is(err, ErrDecompress) || errors.Is(err, ErrTooLarge) {
		return err
	}
	return fmt.Errorf("%w: record %d: %w", ErrInvalid, i, err)
}
