package segment

import (
	"fmt"
	"io"
	"sync"

	"github.com/gregorbroker/gregor/protocol/batch"
)

// scanChunk is the number of bytes that a Scanner reads at once. It is the default index
// interval, so a lookup after an index search usually takes one read.
const scanChunk = 4096

var scanBufs = sync.Pool{New: func() any { b := make([]byte, scanChunk); return &b }}

// Scanner iterates over the batch headers in [pos, end) of a log file. It reads no
// records and checks no CRC.
type Scanner struct {
	f        Source
	pos, end int64
	buf      *[]byte
	at       int64 // file position of buf
	n        int   // valid bytes in buf
	decoder  Decoder
	shallow  bool // compressed messages of the old formats keep the header of ParseHeader
}

// Source is a file with batches. Its name is for errors.
type Source interface {
	io.ReaderAt
	Name() string
}

// NewScanner returns a Scanner that starts at pos, which must be the start of a batch.
// The caller must Close it.
func NewScanner(f Source, pos, end int64) Scanner {
	return Scanner{f: f, pos: pos, end: end, buf: scanBufs.Get().(*[]byte)}
}

// Close returns the buffer to the pool.
func (s *Scanner) Close() {
	if s.buf != nil {
		scanBufs.Put(s.buf)
		s.buf = nil
	}
}

// Next returns the next batch's header and position, and io.EOF at the end. If a batch is longer than
// the rest of the scanned range, the error is a CorruptError.
func (s *Scanner) Next() (Header, int64, error) {
	pos := s.pos
	if pos >= s.end {
		return Header{}, pos, io.EOF
	}
	b, err := s.window(pos)
	if err != nil {
		return Header{}, pos, err
	}
	h, reason := ParseHeader(b)
	if reason == "" && pos+int64(h.Size) > s.end {
		reason = "batch ends after the log"
	}
	if reason != "" {
		return h, pos, &CorruptError{s.f.Name(), pos, reason}
	}
	s.pos += int64(h.Size)
	if h.Legacy && h.Codec() != batch.None && !s.shallow {
		err = s.complete(&h, pos)
	}
	return h, pos, err
}

func (s *Scanner) window(pos int64) ([]byte, error) {
	if off := pos - s.at; s.n > 0 && off >= 0 && off+batch.HeaderSize <= int64(s.n) {
		return (*s.buf)[off:s.n], nil
	}
	want := min(int64(scanChunk), s.end-pos)
	n, err := s.f.ReadAt((*s.buf)[:want], pos)
	if int64(n) < min(want, batch.HeaderSize) {
		s.n = 0
		if err == io.EOF || err == nil {
			return nil, &CorruptError{s.f.Name(), pos, "the file is shorter than the log"}
		}
		return nil, err
	}
	s.at, s.n = pos, n
	return (*s.buf)[:n], nil
}

// Reader reads whole batches in [pos, end) and verifies size, magic and CRC of each.
type Reader struct {
	f        Source
	pos, end int64
	buf      []byte
	have     []byte // unread part of buf; have[0] is at pos
	stop     int64  // bytes after this position are not read ahead
	// ReadAhead is the number of bytes read at once. A larger batch is read whole.
	ReadAhead int
	decoder   Decoder
}

const readChunk = 1 << 20

var readBufs = sync.Pool{New: func() any { b := make([]byte, readChunk); return &b }}

// NewReader returns a Reader that starts at pos, which must be the start of a batch. buf
// is a scratch buffer and may be nil. It grows to the size of the largest batch.
func NewReader(f Source, pos, end int64, buf []byte) *Reader {
	return &Reader{f: f, pos: pos, end: end, buf: buf, stop: end, ReadAhead: readChunk}
}

// Buffer returns the scratch buffer for the next Reader.
func (r *Reader) Buffer() []byte { return r.buf }

// skip skips n bytes, the size of the batch that Peek returned.
func (r *Reader) skip(n int) {
	r.have = r.have[min(n, len(r.have)):]
	r.pos += int64(n)
}

// Peek returns the header of the batch that Next would return.
func (r *Reader) Peek() (Header, error) {
	if err := r.fill(r.headerSize()); err != nil {
		return Header{}, err
	}
	h, reason := ParseHeader(r.have)
	if reason != "" {
		return h, &CorruptError{r.f.Name(), r.pos, reason}
	}
	return h, nil
}

// Next returns the next batch and its position, and io.EOF at the end. The batch is
// valid until the next call. It has format 2, also if it is stored in an older one.
func (r *Reader) Next() (Header, batch.View, int64, error) {
	pos := r.pos
	h, err := r.nextHeader()
	if err != nil {
		return h, nil, pos, err
	}
	v, err := r.readWhole(&h)
	return h, v, pos, err
}

// verifyNext is Next for a caller that needs no records. Its memory does not grow with max.message.bytes, because all
// consumers of a backlog may call it at the same time.
func (r *Reader) verifyNext() (Header, int64, error) {
	pos := r.pos
	h, err := r.nextHeader()
	if err != nil {
		return h, pos, err
	}
	if h.Legacy || h.Size <= cap(r.buf) { // the offsets of an old format need its records
		_, err = r.readWhole(&h)
		return h, pos, err
	}
	return h, pos, r.verifyInParts(&h)
}

// nextHeader returns the header of a batch that ends within the log, or io.EOF.
func (r *Reader) nextHeader() (Header, error) {
	if r.pos >= r.end {
		return Header{}, io.EOF
	}
	h, err := r.Peek()
	if err == nil && r.pos+int64(h.Size) > r.end {
		err = &CorruptError{r.f.Name(), r.pos, "batch ends after the log"}
	}
	return h, err
}

// readWhole verifies and returns the batch of nextHeader.
func (r *Reader) readWhole(h *Header) (v batch.View, err error) {
	if err := r.fill(h.Size); err != nil {
		return nil, err
	}
	v = batch.View(r.have[:h.Size:h.Size])
	if h.Legacy {
		v, err = r.decoder.upgrade(h, v)
	} else {
		err = v.VerifyCRC()
	}
	if err != nil {
		return nil, r.damaged(h, err)
	}
	r.skip(h.Size)
	return v, nil
}

// verifyInParts verifies and skips the batch of nextHeader, which is larger than the buffer.
func (r *Reader) verifyInParts(h *Header) error {
	sum := batch.NewChecksum(r.have)
	at, end := r.pos+int64(len(r.have)), r.pos+int64(h.Size)
	r.have = nil
	for at < end {
		part := r.buf[:min(int64(cap(r.buf)), end-at)]
		if got, err := r.f.ReadAt(part, at); got < len(part) {
			return r.shortRead(err)
		}
		sum.Add(part)
		at += int64(len(part))
	}
	if !sum.Matches() {
		return r.damaged(h, fmt.Errorf("%w: CRC differs from that of the header", batch.ErrCorrupt))
	}
	r.pos = end
	return nil
}

func (r *Reader) damaged(h *Header, cause error) error {
	return &CorruptError{r.f.Name(), r.pos, fmt.Sprintf("batch of offsets %d to %d: %v", h.Base, h.Last, cause)}
}

// headerSize returns how many bytes ParseHeader needs. The last message of an old format may be shorter than a header.
func (r *Reader) headerSize() int {
	return int(max(min(batch.HeaderSize, r.end-r.pos), batch.MinLegacySize))
}

// fill reads from the file until the buffer has at least n unread bytes.
func (r *Reader) fill(n int) error {
	if len(r.have) >= n {
		return nil
	}
	if r.pos+int64(n) > r.end {
		return &CorruptError{r.f.Name(), r.pos, "the log ends within a batch"}
	}
	want := max(n, int(min(int64(r.ReadAhead), r.end-r.pos, r.stop-r.pos)))
	kept := len(r.have)
	if cap(r.buf) < want {
		nb := make([]byte, want)
		copy(nb, r.have)
		r.buf = nb
	} else {
		r.buf = r.buf[:want]
		copy(r.buf, r.have)
	}
	got, err := r.f.ReadAt(r.buf[kept:want], r.pos+int64(kept))
	r.have = r.buf[:kept+got]
	if len(r.have) >= n {
		return nil
	}
	return r.shortRead(err)
}

// shortRead returns the error for a read that has returned too few bytes.
func (r *Reader) shortRead(err error) error {
	if err == nil || err == io.EOF {
		return &CorruptError{r.f.Name(), r.pos, "the file is shorter than the log"}
	}
	return err
}
