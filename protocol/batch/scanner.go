package batch

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
)

// Limits for what a Scanner keeps of a record that it cuts.
const (
	CutKeyBytes   = 64 << 10
	CutFieldBytes = 128 // of the value, and of each header's key and value
	CutHeaders    = 1 << 14
)

// Scanner reads the records of a batch. Unlike Iterator, it decompresses a large batch as a stream and cuts records of
// more than 4 MiB, so its memory does not grow with the batch. A record is valid until the next call.
//
// A Scanner from Slots.Scanner waits for a slot, and holds it until Release. So its caller must hold no lock of a log,
// and must wait neither for a lock nor for I/O before Release. The zero value takes no slot.
//
// The exported fields must be set before Reset.
type Scanner struct {
	// MaxBytes limits the records of a compressed batch after decompression; 0 = 2 GiB.
	MaxBytes int64
	// WholeRecordBytes, unless it is 0, forbids cutting. A larger record in a large batch causes ErrTooLarge.
	WholeRecordBytes int64
	// DigestKeys replaces what follows the first CutKeyBytes of each key by its SHA-256, so that keys stay distinct.
	DigestKeys bool

	slot    slot
	it      Iterator      // with a stream, it has only the batch, the index and the error
	stream  *recordStream // nil unless the batch is large
	history int64         // see historyBytes
	key     []byte        // for DigestKeys
}

// Reset releases the present batch and continues with v. Release must be called at the end, also after an error.
// ErrTooLarge means that the node has too little memory for the batch's decompressor.
func (s *Scanner) Reset(v View) error {
	s.Release()
	s.history = 0
	if err := v.Check(); err != nil {
		return err
	}
	expected := expectedSize(v.Codec(), v.Payload())
	if expected <= keptScratch {
		if err := s.resetSmall(v, expected); !errors.Is(err, ErrTooLarge) {
			return err
		}
	}
	history := historyBytes(v.Codec(), v.Payload(), s.slot.of.wholeBlockBytes())
	tooLarge := s.slot.of.checkBuffer(history)
	if tooLarge == nil {
		s.history = history
		return s.openStream(v, 0)
	}
	// A small batch with many short blocks of zstd only seems to be large.
	if expected > keptScratch && s.resetSmall(v, keptScratch) == nil {
		return nil
	}
	return tooLarge
}

// resetSmall decompresses the whole batch, or returns ErrTooLarge.
func (s *Scanner) resetSmall(v View, expected int64) error {
	if v.Codec() != None {
		s.slot.takeSmall()
	}
	return s.it.reset(v, min(s.maxBytes(), keptScratch), expected)
}

func (s *Scanner) maxBytes() int64 { return cmp.Or(s.MaxBytes, math.MaxInt32) }

// openStream also reserves memory for a buffer of the caller.
func (s *Scanner) openStream(v View, bufferBytes int64) (err error) {
	s.closeStream()
	s.slot.takeLarge(s.history + bufferBytes)
	s.stream, err = openRecordStream(v.Codec(), v.Payload(), s.maxBytes(), s.history)
	s.it = Iterator{view: v, err: err}
	if err == nil {
		s.stream.wholeRecord = max(s.WholeRecordBytes, keptScratch)
		s.stream.digestKeys = s.DigestKeys
	}
	return err
}

func (s *Scanner) closeStream() {
	if s.stream != nil {
		s.stream.close()
		s.stream = nil
	}
}

// Rewind returns to the first record. Only a large batch is decompressed again.
func (s *Scanner) Rewind() error { return s.rewind(0) }

func (s *Scanner) rewind(bufferBytes int64) error {
	if s.stream != nil {
		return s.openStream(s.it.view, bufferBytes)
	}
	s.it.Rewind()
	return nil
}

// Next is like Iterator.Next.
func (s *Scanner) Next(r *Record) bool {
	if s.stream != nil {
		return s.nextOfStream(r)
	}
	ok := s.it.Next(r)
	if ok && len(r.Key) > CutKeyBytes && s.DigestKeys {
		digest := sha256.Sum256(r.Key[CutKeyBytes:])
		s.key = append(append(s.key[:0], r.Key[:CutKeyBytes]...), digest[:]...)
		r.Key = s.key
	}
	return ok
}

func (s *Scanner) hasNext() bool { return s.it.err == nil && s.it.next < s.it.view.Count() }

func (s *Scanner) nextOfStream(r *Record) bool {
	if !s.hasNext() {
		return false
	}
	_, err := s.stream.record(r)
	if err == nil && s.WholeRecordBytes > 0 && s.IsCut() {
		err = fmt.Errorf("%w: a record has %d bytes and %d headers", ErrTooLarge, s.stream.size, s.stream.headerCount)
	}
	return s.advance(r, err)
}

// advance counts a record that was read, or stores the error.
func (s *Scanner) advance(r *Record, err error) bool {
	if err != nil {
		s.it.err = recordFault(err, s.it.next)
		return false
	}
	s.it.next++
	s.it.view.resolveDeltas(r)
	return true
}

// nextHead reads the attributes, the timestamp and the offset of the next record. It returns the size of the body,
// which is the encoded key, value and headers. The caller must then call readBody.
func (s *Scanner) nextHead(r *Record) (bodyBytes int, ok bool) {
	if !s.hasNext() {
		return 0, false
	}
	if s.stream != nil {
		ok = s.advance(r, s.stream.head(r))
		return int(s.stream.left), ok
	}
	w := &s.it.w
	end := w.head(r)
	if w.at > end {
		w.fail(errLength)
	}
	return end - w.at, s.advance(r, w.err)
}

// readBody passes the body of a record to a function, in pieces.
func (s *Scanner) readBody(bodyBytes int, to func([]byte)) {
	if s.stream == nil {
		to(s.it.w.span(int32(bodyBytes)))
	} else if err := s.stream.pipe(int64(bodyBytes), to); err != nil {
		s.it.err = recordFault(err, s.it.next-1)
	}
}

func discard([]byte) {}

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

// Release frees the memory and the slot of the batch.
func (s *Scanner) Release() {
	s.it.Release()
	s.closeStream()
	s.slot.release()
}
