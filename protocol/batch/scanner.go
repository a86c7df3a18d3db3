package batch

import (
	"errors"
	"math"
	"runtime"
)

// largeScans limits the streams of all scanners, because each needs several MiB for its decompressor.
var largeScans = make(chan struct{}, runtime.GOMAXPROCS(0))

// Scanner reads the records of a batch that was validated before. Unlike Iterator, it decompresses a large batch as a
// stream and skips large values, so its memory does not grow with the batch. A record is valid until the next call.
//
// Scanners of large batches wait for each other. So a caller must not wait for anything between Reset and Release.
type Scanner struct {
	// MaxValueBytes is the size up to which a record has its value. A larger value may be nil; see SkippedValue.
	MaxValueBytes int64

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

func (s *Scanner) openStream(v View) (err error) {
	largeScans <- struct{}{}
	if s.stream, err = openRecordStream(v, math.MaxInt32); err != nil {
		<-largeScans
		return err
	}
	s.it.view = v
	s.stream.keepFields(s.MaxValueBytes)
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

// SkippedValue reports whether the last record lacks its value.
func (s *Scanner) SkippedValue() bool { return s.stream != nil && s.stream.skippedValue }

// Size is like Iterator.Size. It includes a skipped value.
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
		<-largeScans
	}
}
