package batch

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"slices"
)

// recordStream reads records from a stream of decompressed data.
type recordStream struct {
	in      *bufio.Reader
	release func() // of the decompressor
	read    int64  // bytes read

	wholeRecord int64 // larger records are cut; 0 skips all keys, values and headers
	digestKeys  bool  // see Scanner.DigestKeys
	largest     int32 // the largest size that head has read

	// The current record.
	size        int32 // without its length
	left        int64 // remaining bytes
	headerCount int64
	fields      []byte
}

// openRecordStream returns a stream that skips keys, values and headers. The caller must close it.
func openRecordStream(c Codec, src []byte, limit, history int64) (*recordStream, error) {
	r, release, err := decompressStream(c, src, limit, history)
	if err != nil {
		return nil, err
	}
	s := &recordStream{in: streamBuffers.Get().(*bufio.Reader), release: release}
	s.in.Reset(r)
	return s, nil
}

func (s *recordStream) isCut() bool {
	return int64(s.size) > s.wholeRecord || s.headerCount > CutHeaders
}

func (s *recordStream) close() {
	s.in.Reset(nil)
	streamBuffers.Put(s.in)
	s.release()
}

// wholeRecords reads records as long as the next record is complete in the buffer and valid. It returns the index
// of the next record.
func (s *recordStream) wholeRecords(sum *summary, i int32) (int32, error) {
	if _, err := s.in.Peek(1); err != nil && err != io.EOF {
		return i, err
	}
	buf, _ := s.in.Peek(s.in.Buffered())
	w := walker{buf: buf}
	for ; i < sum.count; i++ {
		b, ok := w.tryFast()
		if !ok {
			slow := w
			if b = slow.skipRecord(); slow.err != nil {
				break
			}
			w = slow
		}
		sum.add(&b, i)
	}
	_, err := s.in.Discard(w.at)
	s.read += int64(w.at)
	return i, err
}

// head reads the fields before the key of a record.
func (s *recordStream) head(r *Record) error {
	s.left = binary.MaxVarintLen64
	size, err := s.varint()
	if err != nil {
		return err
	}
	if size < minRecordSize-1 {
		return errLength
	}
	s.size, s.left, s.headerCount, s.fields = int32(size), size, 0, s.fields[:0]
	s.largest = max(s.largest, s.size)
	attributes, err := s.keep(1)
	if err != nil {
		return err
	}
	if r.TimestampDelta, err = s.varlong(); err != nil {
		return err
	}
	offsetDelta, err := s.varint()
	r.Attributes, r.OffsetDelta = int8(attributes[0]), int32(offsetDelta)
	return err
}

// record() reads a record of any size, one field after the other.
func (s *recordStream) record(r *Record) (b brief, err error) {
	if err := s.head(r); err != nil {
		return b, err
	}
	var length int64
	if r.Key, length, err = s.key(); err != nil {
		return b, err
	}
	b = brief{timestampDelta: r.TimestampDelta, offsetDelta: r.OffsetDelta, nullKey: length < 0}
	if r.Value, _, err = s.span(CutFieldBytes); err != nil {
		return b, err
	}
	return b, s.headers(r)
}

// key is span for the key of a record.
func (s *recordStream) key() (key []byte, length int64, err error) {
	if !s.digestKeys {
		return s.span(CutKeyBytes)
	}
	if length, err = s.varint(); err != nil || length < 0 {
		return nil, length, err
	}
	from := len(s.fields)
	if key, err = s.keep(min(length, CutKeyBytes)); err != nil || length <= CutKeyBytes {
		return key, length, err
	}
	digest := sha256.New()
	err = s.pipe(length-CutKeyBytes, func(p []byte) { digest.Write(p) })
	s.fields = digest.Sum(s.fields)
	return slices.Clip(s.fields[from:]), length, err
}

// headers reads the headers of a record.
func (s *recordStream) headers(r *Record) error {
	count, err := s.varint()
	if err != nil {
		return err
	}
	if count < 0 || count > s.left/minHeaderSize {
		return errLength
	}
	r.Headers, s.headerCount = r.Headers[:0], count
	for i := range count {
		before := len(s.fields)
		key, length, err := s.span(CutFieldBytes)
		if err != nil {
			return err
		}
		if length < 0 {
			return errLength
		}
		value, _, err := s.span(CutFieldBytes)
		if err != nil {
			return err
		}
		if s.wholeRecord > 0 && i < CutHeaders {
			r.Headers = append(r.Headers, Header{key, value})
		} else {
			s.fields = s.fields[:before]
		}
	}
	if s.left != 0 {
		return errRest
	}
	return nil
}

// span reads a length, which is negative for null, and that number of bytes. A cut record keeps at most cutBytes of them.
func (s *recordStream) span(cutBytes int64) (field []byte, length int64, err error) {
	if length, err = s.varint(); err != nil || length < 0 {
		return nil, length, err
	}
	if s.wholeRecord == 0 {
		return nil, length, s.skip(length)
	}
	kept := length
	if s.isCut() {
		kept = min(length, cutBytes)
	}
	if field, err = s.keep(kept); err != nil {
		return nil, length, err
	}
	return field, length, s.skip(length - kept)
}

// keep reads n bytes, which are valid until the next record.
func (s *recordStream) keep(n int64) ([]byte, error) {
	if n > s.left {
		return nil, errLength
	}
	s.left -= n
	s.read += n
	from, to := len(s.fields), len(s.fields)+int(n)
	for at := from; at < to; at = len(s.fields) {
		step := min(to-at, max(at, streamBuffer)) // a damaged length must not decide the memory
		s.fields = slices.Grow(s.fields, step)[:at+step]
		if _, err := io.ReadFull(s.in, s.fields[at:]); err != nil {
			return nil, shortAtEnd(err)
		}
	}
	return s.fields[from:to:to], nil
}

// pipe passes n bytes to a function, in pieces.
func (s *recordStream) pipe(n int64, to func([]byte)) error {
	for n > 0 {
		piece, err := s.in.Peek(int(min(n, streamBuffer)))
		if err != nil {
			return shortAtEnd(err)
		}
		to(piece)
		if err := s.skip(int64(len(piece))); err != nil {
			return err
		}
		n -= int64(len(piece))
	}
	return nil
}

func (s *recordStream) skip(n int64) error {
	if n > s.left {
		return errLength
	}
	s.left -= n
	s.read += n
	_, err := s.in.Discard(int(n))
	return shortAtEnd(err)
}

// varint reads a varint of 32 bits.
func (s *recordStream) varint() (int64, error) {
	before := s.left
	v, err := s.varlong()
	if err == nil && (before-s.left > 5 || v != int64(int32(v))) {
		err = errVarint
	}
	return v, err
}

func (s *recordStream) varlong() (int64, error) {
	b, err := s.in.Peek(int(min(s.left, binary.MaxVarintLen64)))
	if err != nil && err != io.EOF {
		return 0, err
	}
	v, n := binary.Varint(b)
	if n <= 0 {
		return 0, varintError(n)
	}
	s.left -= int64(n)
	s.read += int64(n)
	_, err = s.in.Discard(n)
	return v, err
}

func shortAtEnd(err error) error {
	if err == io.EOF {
		return errShort
	}
	return err
}
