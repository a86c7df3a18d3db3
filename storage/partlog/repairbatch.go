package partlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// damagedBatch is a damaged batch whose offset is known. It is valid while Log.mu is held.
type damagedBatch struct {
	log  *Log
	seg  *segment.Segment
	pos  int64
	base ids.Offset // at which the previous batch ends
}

// DamagedBatches returns the base offsets of the damaged batches that this process has found. Unlike Defects, it reads files.
func (l *Log) DamagedBatches() (bases []ids.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable() != nil {
		return nil
	}
	for _, d := range l.defects.list.Of(defects.Damage) {
		at, err := l.defects.locate(d)
		if errors.Is(err, segment.ErrCorrupt) {
			l.defects.reportDamageBefore(at.seg, d.Pos)
		}
		if err == nil && !slices.Contains(bases, at.base) {
			bases = append(bases, at.base)
		}
	}
	return bases
}

// FirstDamagedSegment returns the offsets of the first sealed segment that has a damaged batch and readable records. They are equal
// if there is none.
func (l *Log) FirstDamagedSegment() (base, next ids.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs[max(l.segs.floor(l.start), 0):] {
		if s != l.segs.active() && l.defects.list.In(s.Base, defects.Damage) != nil {
			return s.Base, l.nextBase(s)
		}
	}
	return 0, 0
}

// GiveUpRepair says that no replica has a copy of a damaged batch. Producers have waited for one, if their state depends on the batch.
// Now its header is trusted, because the records are far more likely to be the damaged part. That is not true of a marker.
func (l *Log) GiveUpRepair(base ids.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.usable() != nil {
		return
	}
	for _, d := range l.defects.list.Of(defects.Damage) {
		at, err := l.defects.locate(d)
		if err == nil && at.base == base && l.defects.list.At(d.Segment, d.Pos) != nil { // a removed file ends its damage
			d.NoCopy = true
			l.defects.list.Put(d)
		}
	}
}

// locate reads the headers before a damaged batch, to find its base offset.
func (ld *logDefects) locate(d defects.Defect) (damagedBatch, error) {
	l := ld.log
	i := slices.IndexFunc(l.segs, func(s *segment.Segment) bool { return s.Base == d.Segment })
	if i < 0 {
		return damagedBatch{}, fmt.Errorf("%w: the segment was deleted", ErrOffsetOutOfRange)
	}
	at := damagedBatch{log: l, seg: l.segs[i], pos: d.Pos, base: d.Segment}
	f, err := at.seg.Log()
	if err != nil {
		return at, err
	}
	x, err := at.seg.Index(l.Config().IndexIntervalBytes)
	if err != nil {
		return at, err
	}
	e, _ := x.ByPosition(d.Segment, d.Pos-1)
	sc := segment.NewScanner(f, e.Position, d.Pos)
	defer sc.Close()
	for {
		h, _, err := sc.Next()
		if err == io.EOF {
			return at, nil
		}
		if err != nil {
			return at, err
		}
		at.base = h.Next()
	}
}

// reportDamageBefore finds the beginning of the damage that hides the offset of the batch at pos. A reader may have met
// a long damaged range in its middle, such as the lost end of a file, and the repair must begin at the first batch.
func (ld *logDefects) reportDamageBefore(s *segment.Segment, pos int64) {
	f, err := s.Log()
	if err != nil {
		return
	}
	x, err := s.Index(ld.log.Config().IndexIntervalBytes)
	if err != nil {
		return
	}
	firstUnreadable := sort.Search(x.Len(), func(i int) bool {
		at := x.At(s.Base, i).Position
		_, _, _, err := segment.Seek(f, at, sizeOf(s), 0)
		return at >= pos || err != nil
	})
	var from int64
	if firstUnreadable > 0 {
		from = x.At(s.Base, firstUnreadable-1).Position
	}
	_, _, _, err = segment.Seek(f, from, pos, math.MaxInt64)
	cause, found := errors.AsType[*segment.CorruptError](err)
	if !found {
		return
	}
	if ld.list.Count(defects.Damage) >= maxDamages { // the later reports must not keep this one out
		ld.forgetDamage(s, cause.Pos+1)
	}
	ld.addDamage(s, cause)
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
	for _, d := range l.defects.list.Of(defects.Damage) {
		at, err := l.defects.locate(d)
		if err != nil || at.base > h.Base || h.Base >= l.nextBase(at.seg) {
			continue
		}
		if unfit = at.fits(&h, v); unfit != nil {
			continue
		}
		f, err := at.seg.Log()
		if err == nil {
			_, err = f.WriteAt(v, at.pos)
		}
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			return l.failUnlessTemporary("replace a damaged batch", err)
		}
		at.replaced(f, &h)
		return nil
	}
	return l.errf("replace a damaged batch", unfit)
}

// replaced corrects what was concluded from a damaged batch, and examines the next one. Callers hold wmu and mu.
func (d damagedBatch) replaced(f *segment.File, h *segment.Header) {
	l, s, pos := d.log, d.seg, d.pos
	// All reports in this segment may have had one cause. Damage that still exists is reported again.
	l.defects.forgetDamage(s, 0)
	l.markUsed()
	l.hints, l.epochsRebuilt = nil, false
	if e, ok := l.epochs.ForOffset(h.Last); ok && h.Contradicts(e) {
		l.epochs, l.epochsDirty = withEpochOf(l.epochs, h), true
	}
	x := segment.Extent{File: f, Base: h.Base, Next: l.nextBase(s), Size: sizeOf(s)}
	if l.defects.report(x.VerifyFrom(pos, min(pos+int64(h.Size)+1, x.Size))) {
		return
	}
	if err := s.Repaired(h, l.config.Load().IndexIntervalBytes); err != nil {
		l.warn("the indexes of a repaired segment cannot be rebuilt", err)
	}
}

// withEpochOf returns a history that agrees with a batch.
func withEpochOf(old *epochs.History, h *segment.Header) *epochs.History {
	out, start := &epochs.History{}, h.Base
	for _, e := range old.Entries() {
		if e.Epoch < h.Epoch && e.Start < start {
			out.Assign(e.Epoch, e.Start)
		} else if e.Epoch == h.Epoch {
			start = min(start, e.Start)
		}
	}
	out.Assign(h.Epoch, start)
	for _, e := range old.Entries() {
		if e.Epoch > h.Epoch {
			out.Assign(e.Epoch, max(e.Start, h.Next()))
		}
	}
	return out
}

// fits returns an error unless v ends where the next batch begins.
func (d damagedBatch) fits(copied *segment.Header, v []byte) error {
	l, s, pos, base := d.log, d.seg, d.pos, d.base
	wrong := func(reason string) error {
		return &segment.CorruptError{Path: s.Path(), Pos: pos, Reason: "the copy of another replica " + reason}
	}
	f, err := s.Log()
	if err != nil {
		return err
	}
	otherCRC, otherSize, err := compareHeader(f, pos, v)
	if err != nil {
		return err
	}
	if !d.epochFits(copied, otherCRC) {
		return wrong("has another leader epoch")
	}
	next, end, size := l.nextBase(s), pos+int64(len(v)), sizeOf(s)
	if end < size && s != l.segs.active() && endsBy(f, end) { // all later batches are lost too, and Refill is faster
		return wrong("does not complete the shortened file")
	}
	if end < size {
		sc := segment.NewScanner(f, end, size)
		defer sc.Close()
		h, _, err := sc.Next()
		next = h.Base
		cleaned := l.Config().Compact && s != l.segs.active() || otherCRC && otherSize // a cleaner may have changed either batch
		unconfirmed := errors.Is(err, segment.ErrCorrupt) || err == nil && next != copied.Next()
		if unconfirmed && base == copied.Base && !cleaned {
			// A bad sector damages the next batch too. Then only the batches before it confirm the position.
			x, err := s.Index(l.config.Load().IndexIntervalBytes)
			if e, _ := x.ByPosition(s.Base, pos-1); err == nil {
				err = segment.VerifyBatches(f, e.Position, pos)
			}
			if err != nil {
				return l.defects.reportAndWrap(err)
			}
			if whole, err := wholeBatchBetween(f, pos, end, size, copied.Base); err != nil || !whole {
				return err
			}
		}
		if err != nil {
			return err
		}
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

// endsBy reports whether a file has no byte at a position.
func endsBy(f *segment.File, pos int64) bool {
	size, err := f.Size()
	return err == nil && size <= pos
}

// epochFits reports whether the log's history may be changed to the epoch of the copy, if they differ.
func (d damagedBatch) epochFits(copied *segment.Header, otherCRC bool) bool {
	l := d.log
	expected, known := l.epochs.ForOffset(copied.Last)
	if !known || !copied.Contradicts(expected) {
		return true
	}
	// After an unclean election either replica may have other records, until it truncates its log.
	if last, _ := l.epochs.Latest(); otherCRC && (copied.Epoch < expected || copied.Epoch > last.Epoch) {
		return false
	}
	// The history may have been built from the damaged log. The copy is right if both logs are known to match up to it.
	continuesEpoch := func(e epochs.Entry) bool { return e.Epoch == copied.Epoch && copied.Base < e.Start && e.Start < l.end }
	return copied.Next() <= l.committed || slices.ContainsFunc(l.epochs.Entries(), continuesEpoch)
}

// compareHeader compares the header at pos with that of the batch v. An unreadable header has no size, so otherSize is false.
func compareHeader(f *segment.File, pos int64, v []byte) (otherCRC, otherSize bool, err error) {
	const crcStart, crcEnd = 17, 21
	b := make([]byte, batch.HeaderSize)
	if _, err := f.ReadAt(b, pos); err != nil && err != io.EOF {
		return false, false, err
	}
	h, reason := segment.ParseHeader(b)
	return !bytes.Equal(b[crcStart:crcEnd], v[crcStart:crcEnd]), reason == "" && !h.Legacy && h.Size != len(v) && bytes.HasPrefix(v, b[:8]), nil
}

// wholeBatchBetween reports whether an undamaged batch from the offset `first` on begins in (from, to) of a file.
func wholeBatchBetween(f *segment.File, from, to, size int64, first ids.Offset) (bool, error) {
	b := make([]byte, min(to+batch.HeaderSize, size)-from)
	if _, err := f.ReadAt(b, from); err != nil && err != io.EOF { // the file may have become shorter
		return false, err
	}
	for i := 1; i+batch.HeaderSize < len(b); i++ {
		if b[i+16] != batch.Magic {
			continue
		}
		h, reason := segment.ParseHeader(b[i:])
		if at := from + int64(i); reason == "" && h.Base >= first && h.Base-first <= math.MaxInt32 && at+int64(h.Size) <= size {
			if err := segment.VerifyBatches(f, at, at+int64(h.Size)); !errors.Is(err, segment.ErrCorrupt) {
				return err == nil, err
			}
		}
	}
	return false, nil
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
	for _, d := range l.defects.list.Of(defects.Damage) {
		at, err := l.defects.locate(d)
		if err != nil || at.base != base {
			continue
		}
		end, h, err := at.findNext(next)
		if err != nil {
			return nil, err
		}
		if h.Base <= base || h.Base-base > math.MaxInt32 || end-at.pos < batch.HeaderSize {
			return nil, &segment.CorruptError{Path: at.seg.Path(), Pos: at.pos, Reason: "the batch after the damaged one does not follow it"}
		}
		epoch := h.Epoch
		if e, ok := l.epochs.ForOffset(h.Base - 1); ok {
			epoch = e
		}
		return batch.Empty(base, h.Base, epoch, int(end-at.pos)), nil
	}
	return nil, fmt.Errorf("%w: no damaged batch begins at %d", ErrOffsetOutOfRange, base)
}

// maxSearched is the largest distance, in bytes, at which findNext searches for a batch.
const maxSearched = 64 << 20

// findNext returns the position and the header of a batch after a damaged one. If the damaged batch has an
// intact header, this is the batch that follows it. Otherwise it is the batch at the next index entry, if it
// does not come after `next`, or else the batch `next`.
func (d damagedBatch) findNext(next []byte) (int64, segment.Header, error) {
	l, s, damaged := d.log, d.seg, d.pos
	f, err := s.Log()
	if err != nil {
		return 0, segment.Header{}, err
	}
	first, _, err := new(segment.Decoder).Next(next)
	if err != nil {
		return 0, first, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	two := segment.NewScanner(f, damaged, sizeOf(s))
	defer two.Close()
	if own, _, err := two.Next(); err == nil {
		if h, pos, err := two.Next(); err == nil && h.Base == own.Next() && h.Base <= first.Base {
			return pos, h, nil
		}
	}
	x, err := s.Index(l.config.Load().IndexIntervalBytes)
	if err != nil {
		return 0, segment.Header{}, err
	}
	size := sizeOf(s)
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
