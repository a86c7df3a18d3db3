package partlog

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
)

// DamagedBatches returns the base offsets of the damaged batches that this process has found.
func (l *Log) DamagedBatches() (bases []ids.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable() != nil {
		return nil
	}
	for _, d := range l.damages {
		if _, base, err := l.locateDamage(d); err == nil && !slices.Contains(bases, base) {
			bases = append(bases, base)
		}
	}
	return bases
}

// locateDamage returns the segment of a damaged batch, and the batch's base offset. This is the offset
// at which the previous batch ends. Callers hold mu.
func (l *Log) locateDamage(d damage) (*segment.Segment, ids.Offset, error) {
	i := slices.IndexFunc(l.segs, func(s *segment.Segment) bool { return s.Base == d.base })
	if i < 0 {
		return nil, 0, fmt.Errorf("%w: the segment was deleted", ErrOffsetOutOfRange)
	}
	s := l.segs[i]
	f, err := s.Log()
	if err != nil {
		return nil, 0, err
	}
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if err != nil {
		return nil, 0, err
	}
	e, _ := x.ByPosition(s.Base, d.pos-1)
	sc := segment.NewScanner(f, e.Position, d.pos)
	defer sc.Close()
	for base := s.Base; ; {
		h, _, err := sc.Next()
		if err == io.EOF {
			return s, base, nil
		}
		if err != nil {
			return nil, 0, err
		}
		base = h.Next()
	}
}

// ReplaceDamaged overwrites a damaged batch with v, its copy from another replica. Replicas have the
// same bytes, unless the topic is compacted. If the copy does not fit between the batches before and
// after it, nothing is written and the error is ErrCorrupt.
func (l *Log) ReplaceDamaged(v []byte) error {
	h, _, err := new(segment.Decoder).Next(v)
	if err != nil {
		return l.errf("replace a damaged batch", fmt.Errorf("%w: the copy of another replica is damaged too: %w", ErrCorrupt, err))
	}
	unfit := fmt.Errorf("%w: no damaged batch begins at %d", ErrOffsetOutOfRange, h.Base)
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	for _, d := range l.damages {
		s, base, err := l.locateDamage(d)
		if err != nil || base > h.Base || h.Base >= l.nextBase(s) {
			continue
		}
		if unfit = l.fits(s, d.pos, base, &h, v); unfit != nil {
			continue
		}
		f, err := s.Log()
		if err == nil {
			_, err = f.WriteAt(v, d.pos)
		}
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			return l.failUnlessTemporary("replace a damaged batch", err)
		}
		// Forget all damage in this segment: all reports may have had one cause, which is now repaired. Damage
		// that still exists is reported again.
		l.forgetDamages(s, 0)
		return nil
	}
	return l.errf("replace a damaged batch", unfit)
}

// fits returns an error unless v ends where the next batch begins. The previous batch ends at the offset `base`.
func (l *Log) fits(s *segment.Segment, pos int64, base ids.Offset, copied *segment.Header, v []byte) error {
	wrong := func(reason string) error {
		return &segment.CorruptError{Path: s.Path(), Pos: pos, Reason: "the copy of another replica " + reason}
	}
	f, err := s.Log()
	if err != nil {
		return err
	}
	if e, ok := l.epochs.ForOffset(copied.Last); ok && copied.Contradicts(e) {
		return wrong("has another leader epoch")
	}
	next, end, size := l.nextBase(s), pos+int64(len(v)), l.sizeOf(s)
	if end < size {
		sc := segment.NewScanner(f, end, size)
		defer sc.Close()
		h, _, err := sc.Next()
		if err != nil {
			return err
		}
		next = h.Base
	}
	if end > size || next < copied.Next() {
		return wrong("has another size")
	}
	if base == copied.Base && next == copied.Next() {
		return nil
	}
	// Compaction has left a gap, in which the other replica may still have other batches. The offset identifies the right one.
	offset := make([]byte, 8)
	if _, err := f.ReadAt(offset, pos); err != nil {
		return err
	}
	if !bytes.HasPrefix(v, offset) {
		return wrong("has other offsets")
	}
	return nil
}

// ReplaceDeleted overwrites a damaged batch before the log start offset with a batch without records.
// The other replicas have deleted their copies of the damaged batch, but here its header may hide the
// batches after it. The argument `next` is the first batch that another replica has.
//
// If the damaged batch was a transaction marker, the transaction may seem open after a crash, and must
// then be ended with kafka-transactions.sh.
func (l *Log) ReplaceDeleted(base ids.Offset, next []byte) error {
	v, err := l.emptyBatch(base, next)
	if err != nil {
		return l.errf("replace a damaged batch", err)
	}
	return l.ReplaceDamaged(v)
}

// emptyBatch returns a batch without records that fits in the place of a damaged one.
func (l *Log) emptyBatch(base ids.Offset, next []byte) (batch.View, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return nil, err
	}
	for _, d := range l.damages {
		s, at, err := l.locateDamage(d)
		if err != nil || at != base {
			continue
		}
		end, h, err := l.findNext(s, d.pos, next)
		if err != nil {
			return nil, err
		}
		if h.Base <= base || h.Base-base > math.MaxInt32 || end-d.pos < batch.HeaderSize {
			return nil, &segment.CorruptError{Path: s.Path(), Pos: d.pos, Reason: "the batch after the damaged one does not follow it"}
		}
		epoch := h.Epoch
		if e, ok := l.epochs.ForOffset(h.Base - 1); ok {
			epoch = e
		}
		return batch.Empty(base, h.Base, epoch, int(end-d.pos)), nil
	}
	return nil, fmt.Errorf("%w: no damaged batch begins at %d", ErrOffsetOutOfRange, base)
}

// maxSearched is the largest distance, in bytes, at which findNext searches for a batch.
const maxSearched = 64 << 20

// findNext returns the position and the header of a batch after a damaged one. If the damaged batch has an
// intact header, this is the batch that follows it. Otherwise it is the batch at the next index entry, if it
// does not come after `next`, or else the batch `next`.
func (l *Log) findNext(s *segment.Segment, damaged int64, next []byte) (int64, segment.Header, error) {
	f, err := s.Log()
	if err != nil {
		return 0, segment.Header{}, err
	}
	first, _, err := new(segment.Decoder).Next(next)
	if err != nil {
		return 0, first, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	two := segment.NewScanner(f, damaged, l.sizeOf(s))
	defer two.Close()
	if d, _, err := two.Next(); err == nil {
		if h, pos, err := two.Next(); err == nil && h.Base == d.Next() && h.Base <= first.Base {
			return pos, h, nil
		}
	}
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if err != nil {
		return 0, segment.Header{}, err
	}
	size := l.sizeOf(s)
	end := x.NextPosition(s.Base, damaged, size)
	sc := segment.NewScanner(f, end, size)
	h, _, err := sc.Next()
	sc.Close()
	if err == nil && h.Base <= first.Base {
		return end, h, nil
	}
	between := make([]byte, min(end-damaged, maxSearched))
	if _, err := f.ReadAt(between, damaged); err != nil {
		return 0, segment.Header{}, err
	}
	i := bytes.Index(between, next[:min(len(next), batch.HeaderSize)])
	if i < 0 {
		return 0, segment.Header{}, fmt.Errorf("%w: the next batch was not found", ErrCorrupt)
	}
	return damaged + int64(i), first, nil
}
