package batch

import (
	"errors"
	"math"
	"runtime"
)

// A record that a Scanner has cut keeps this many bytes of its key, and of each other field.
const (
	CutKeyBytes   = 64 << 10
	cutFieldBytes = 128
)

// Limits for the streams of all scanners. Each stream needs several MiB for its decompressor, and more for whole records.
var (
	streamSlots     = make(chan struct{}, runtime.GOMAXPROCS(0))
	wholeRecordSlot = make(chan struct{}, 1)
)

// Scanner reads the records of a batch that was validated before. Unlike Iterator, it decompresses a large batch as a
// stream and cuts large records, so its memory does not grow with the batch. A record is valid until the next call.
//
// Scanners of large batches wait for each other. So a caller must not wait for anything between Reset and Release.
type Scanner struct {
	// WholeRecordBytes is the size up to which a record is never cut. At least 4 MiB apply. It must not change after Reset.
	WholeRecordBytes int64

	it     Iterator      // with a stream, it has only the batch, the index and the error
	stream *recordStream // nil unless the batch is large
}

// Reset releases the present batch and continues with v. Release must be called at the end.
func (s *Scanner) Reset(v View) error {
	s.Release()
	if err := s.it.Reset(v, keptScratch); !errors.Is(err, ErrTooLarge) {
		return err
	}
	return s.openStream(v)
}

func (s *Scanner) slots() chan struct{} {
	if s.WholeRecordBytes > keptScratch {
		return wholeRecordSlot
	}
	return streamSlots
}

func (s *Scanner) openStream(v View) (err error) {
	s.slots() <- struct{}{}
	if s.stream, err = openRecordStream(v, math.MaxInt32); err != nil {
		<-s.slots()
		return err
	}
	s.it.view = v
	s.stream.wholeRecord = max(s.WholeRecordBytes, keptScratch)
	return nil
}

// Next is like Iterator.Next.
func (s *Scanner) Next(r *Record) bool {
	if s.stream == nil {
		return s.it.Next(r)
	}
	return s.nextOfStream(r)
}

func (s *Scanner) nextOfStream(r *Record) bool {
	it := &s.it
	if it.err != nil || it.next == it.view.Count() {
		return false
	}
	if _, err := s.stream.record(r); err != nil {
		it.err = recordFault(err, it.next)
		return false
	}
	it.next++
	it.view.resolveDeltas(r)
	return true
}

// IsCut reports whether the last record may lack the ends of its key, value and headers.
func (s *Scanner) IsCut() bool { return s.stream != nil && s.stream.isCut() }

// Size is like Iterator.Size. It includes the bytes that were cut off.
func (s *Scanner) Size() int32 {
	if s.stream == nil {
		return s.it.Size()
	}
	return s.stream.size
}

// Err returns the error that ended the scan, or nil at the end of the batch.
func (s *Scanner) Err() error { return s.it.err }

// Release frees the memory of the batch.
func (s *Scanner) Release() {
	s.it.Release()
	if s.stream != nil {
		s.stream.close()
		s.stream = nil
		<-s.slots()
	}
}
