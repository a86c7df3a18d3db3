package segment

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// verifyChunk is the number of bytes that a verification reads at once. They stay in the processor's cache between their
// read and their checksums.
const verifyChunk = 256 << 10

// ErrOffsetIndex is returned when an index entry does not point to the batch with the entry's offset.
// Reindex rebuilds the index.
var ErrOffsetIndex = errors.New("the offset index does not match the log")

// ErrEpochHistory is returned when several batches in a row contradict the leader-epoch history. It is
// joined with the CorruptError of the first of these batches.
var ErrEpochHistory = errors.New("the leader-epoch history does not match the log")

// Extent is the part of a log file that holds batches: Size bytes, with offsets in
// [Base, Next).
type Extent struct {
	File       *File
	Base, Next ids.Offset
	Size       int64
	// Epochs is the leader-epoch history. A batch's CRC does not cover its leader epoch.
	Epochs epochs.History
}

// Verify checks the batches that begin in [from, to). Their size and CRC must be right, and their
// leader epochs must match the history. Offsets and epochs must not decrease, also compared with the
// batches directly before and after the range.
//
// The errors are: ErrOffsetIndex if an entry of the offset index does not point to a batch,
// ErrEpochHistory if several batches contradict the history, a CorruptError for the first damaged
// batch, or a read error.
func (x Extent) Verify(index OffsetIndex, from, to int64) error {
	e, _ := index.ByPosition(x.Base, from)
	return x.verifyAfter(e.Position, index, from, to)
}

// VerifyWithPrevious is like Verify, but also reads the previous batch's header if the range begins at an index entry.
func (x Extent) VerifyWithPrevious(index OffsetIndex, from, to int64) error {
	e, _ := index.ByPosition(x.Base, from-1)
	err := x.verifyAfter(e.Position, index, from, to)
	if d, damaged := errors.AsType[*CorruptError](err); damaged && d.Pos == e.Position {
		// If two batches are out of order, only the batch before both shows which of them is wrong.
		e, _ = index.ByPosition(x.Base, e.Position-1)
		return x.verifyAfter(e.Position, index, from, to)
	}
	return err
}

// verifyAfter is Verify with the position of the first header to read.
func (x Extent) verifyAfter(pos int64, index OffsetIndex, from, to int64) error {
	v := x.verifier(index, from)
	at, err := v.scanTo(pos, from)
	if err != nil || at >= to {
		return err
	}
	_, err = v.read(at, to)
	return err
}

func (x Extent) verifier(index OffsetIndex, from int64) verifier {
	return verifier{Extent: x, index: index, entry: index.firstAtOrAfter(x.Base, from), next: x.Base, epoch: ids.NoEpoch, before: ids.NoEpoch}
}

// VerifyAt is like Verify, but reads nothing before the range. The range must begin at a batch, and all earlier offsets
// must be smaller than `first`.
func (x Extent) VerifyAt(index OffsetIndex, first ids.Offset, from, to int64) error {
	v := x.verifier(index, from)
	v.next = first
	_, err := v.read(from, to)
	return err
}

// VerifyFrom is like Verify, but the range must begin at a batch. It ignores the index and the batches
// before the range.
func (x Extent) VerifyFrom(from, to int64) error {
	_, err := x.VerifyUpTo(from, to)
	return err
}

// VerifyUpTo is like VerifyFrom, and also returns the position at which the last undamaged batch ends.
func (x Extent) VerifyUpTo(from, to int64) (end int64, err error) {
	v := x.verifier(nil, from)
	return v.read(from, to)
}

// Extent opens the log file again, so that a long read does not keep the segment loaded. `next` is the
// base offset of the following segment. The caller must release the file.
func (s *Segment) Extent(next ids.Offset) (Extent, error) {
	size, err := s.Size()
	if err != nil {
		return Extent{}, err
	}
	f, err := s.dir.FS.OpenFile(s.Path(), os.O_RDONLY)
	if err != nil {
		return Extent{}, s.explain(err)
	}
	return Extent{File: newFile(f), Base: s.Base, Next: next, Size: size}, nil
}

type verifier struct {
	Extent
	index OffsetIndex // nil if the index is not checked
	entry int         // number of the next index entry to compare
	next  ids.Offset
	last  int64 // position of the previous batch
	gap   bool  // offsets are missing directly before the previous batch
	// `epoch` is the largest leader epoch of all batches so far. `before` is the largest leader epoch of
	// all these batches except the last one.
	epoch, before ids.LeaderEpoch
	strange       bool // the previous batch contradicts the history
}

// scanTo reads batch headers from pos on and checks the order of the batches. It stops at the first
// batch that begins in the range to verify, and returns the position of this batch. The second
// parameter is the start of the range.
func (v *verifier) scanTo(pos, from int64) (int64, error) {
	if pos >= from {
		return pos, nil
	}
	sc := NewScanner(v.File, pos, v.Size)
	defer sc.Close()
	for {
		h, at, err := sc.Next()
		if err == io.EOF {
			return v.Size, nil
		}
		if err == nil && at >= from {
			return at, nil
		}
		if err == nil {
			err = v.order(&h, at)
		}
		if err != nil {
			return at, err
		}
		_, v.strange = v.contradicts(&h)
	}
}

func (v *verifier) read(from, to int64) (end int64, err error) {
	buf := readBufs.Get().(*[]byte)
	defer readBufs.Put(buf)
	r := NewReader(v.File, from, v.Size, *buf)
	r.stop, r.ReadAhead = to+batch.HeaderSize, verifyChunk // the header after the range is compared too
	for r.pos < to {
		h, at, err := r.verifyNext()
		if err == nil {
			err = v.epochOf(r, &h, at) // must run before v.order, which may report the neighbouring batch as damaged
		}
		if err == nil {
			err = v.order(&h, at)
		}
		if err == nil {
			err = v.compare(&h, at)
		}
		if err != nil {
			return at, err
		}
	}
	if r.pos >= v.Size {
		return r.pos, nil
	}
	h, err := r.Peek()
	if errors.Is(err, ErrCorrupt) {
		return r.pos, nil // the damaged batch belongs to another range
	}
	_, strange := v.contradicts(&h)
	if err == nil && (h.Base < v.next && v.gap || h.Epoch >= v.before && !strange) {
		err = v.order(&h, r.pos)
	}
	return r.pos, err
}

// order checks the offset and the leader epoch, which the CRC does not cover. If the order would be
// right without the previous batch, the previous batch is reported as damaged.
func (v *verifier) order(h *Header, at int64) error {
	fault, reason := at, ""
	switch {
	case h.Next() > v.Next:
		reason = fmt.Sprintf("offset %d in a segment that ends at %d", h.Last, v.Next)
	case h.Base < v.next:
		reason = fmt.Sprintf("offset %d after %d", h.Base, v.next-1)
		if v.gap {
			fault = v.last
		}
	case h.Epoch >= 0 && h.Epoch < v.epoch:
		reason = fmt.Sprintf("leader epoch %d after %d", h.Epoch, v.epoch)
		if h.Epoch >= v.before {
			fault = v.last
		}
	default:
		v.gap, v.last, v.before = h.Base > v.next, at, v.epoch
		v.next, v.epoch = h.Next(), max(v.epoch, h.Epoch)
		return nil
	}
	return &CorruptError{v.File.Name(), fault, fmt.Sprintf("batch of offsets %d to %d: %s", h.Base, h.Last, reason)}
}

// compare checks the index entries up to the given batch.
func (v *verifier) compare(h *Header, at int64) error {
	for v.entry < v.index.Len() {
		e := v.index.At(v.Base, v.entry)
		if e.Position > at {
			return nil
		}
		if e.Position < at || e.Offset < h.Base {
			return ErrOffsetIndex
		}
		v.entry++
	}
	return nil
}

// contradicts returns the epoch that the history has for a batch, and whether the batch's own epoch is
// different.
func (x *Extent) contradicts(h *Header) (ids.LeaderEpoch, bool) {
	e, ok := x.Epochs.ForOffset(h.Last)
	return e, ok && h.Contradicts(e)
}

// epochOf compares the epoch of the last batch with the epoch history. If only this batch contradicts
// the history, the batch is damaged. If a neighbouring batch contradicts the history too, the history
// is wrong.
func (v *verifier) epochOf(r *Reader, h *Header, at int64) error {
	said, strange := v.contradicts(h)
	before := v.strange
	if v.strange = strange; !strange {
		return nil
	}
	err := error(&CorruptError{v.File.Name(), at, fmt.Sprintf("batch of offsets %d to %d: leader epoch %d, the history says %d", h.Base, h.Last, h.Epoch, said)})
	if !before && r.pos < v.Size {
		if next, reason := r.Peek(); reason == nil && next.Epoch == h.Epoch {
			_, before = v.contradicts(&next)
		}
	}
	if before {
		return fmt.Errorf("%w: %w", ErrEpochHistory, err)
	}
	return err
}

// VerifyBatches checks the size and the CRC of the batches in [from, to) of a file. The error for the first damaged one is a
// CorruptError.
func VerifyBatches(f Source, from, to int64) error {
	buf := readBufs.Get().(*[]byte)
	defer readBufs.Put(buf)
	for r := NewReader(f, from, to, *buf); ; {
		if _, _, err := r.verifyNext(); err != nil {
			return nilIf(err, io.EOF)
		}
	}
}

// VerifyPart checks the CRCs of the batches that overlap n bytes at pos, and returns their range. f is the segment's log
// file, and [start, end) is a range of batches that contains pos. Unlike most methods, it needs no lock.
func (s *Segment) VerifyPart(f io.ReaderAt, start, end, pos, n int64) (from, to int64, err error) {
	file := namedReader{f, FileName(s.Base, LogSuffix)}
	sc := NewScanner(file, start, end)
	defer sc.Close()
	sc.shallow = true
	for to = start; to <= pos; {
		h, at, err := sc.Next()
		if err != nil {
			return 0, 0, err
		}
		from, to = at, at+int64(h.Size)
	}
	buf := readBufs.Get().(*[]byte)
	defer readBufs.Put(buf)
	r := NewReader(file, from, end, *buf)
	r.stop, r.ReadAhead = pos+n, verifyChunk
	for err == nil && r.pos < min(pos+n, end) {
		_, _, err = r.verifyNext()
	}
	return from, r.pos, err
}

type namedReader struct {
	io.ReaderAt
	name string
}

func (r namedReader) Name() string { return r.name }
