package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/epochs"
)

// A recovery scans a segment from its last usable index entry before the recovery point. It checks each batch: size,
// magic, CRC, and that offsets and leader epochs never decrease. The last two checks find old batches in reused blocks.
// No CRC covers these two fields, so checkGap and checkNewEpoch also compare them with the next batch. A flushed batch
// whose epoch contradicts RecoverOptions.Epochs is kept, and not marked as verified.
//
// Invariants:
//   - The result is a prefix of the file. No byte is changed or moved.
//   - From the recovery point on, an invalid batch is an unfinished write. The file is cut there.
//   - Before the recovery point, an invalid batch is damage. It is kept, reported, and not marked as verified. It is
//     cut off only if neither its header nor a search leads to a next batch, and the segment is the last one or ends
//     after the recovery point.
//   - Bytes that are cut off go to RecoverOptions.Keep if they were durable, or contain a whole batch. The search
//     for one ends at a chunk of zeros after the recovery point, which counts as preallocated space.
//   - Index entries from the recovery point on are rebuilt. If a scan from an earlier entry fails, all entries are.
//   - Batches before the start of the scan are not checked, and not marked as verified.
//
// Locks: none. The log is being opened, so no other goroutine has the segment.
//
// The scan writes nothing. finishRecovery then takes these steps:
//
//	step                                             a crash leaves
//	1. Keep copies the end of the file, durably.     the whole file, and perhaps a copy
//	2. The file is cut, without a sync.              the whole file or the cut one
//	3. The transaction index is cut and synced.      perhaps entries after the end of the file
//	4. The file is synced. Then the indexes are      index files that are outdated or incomplete
//	   written and synced.
//
// A recovery does not raise the recovery point, so the next one repairs each of these states. If nothing is cut or
// damaged and the index files are only incomplete, step 4 does not sync the file, and may postpone the indexes.

// CutSuffix ends the name of a file with bytes that a recovery has cut off a segment.
const CutSuffix = ".cut"

// RecoverOptions holds what the caller of Recover already knows about the log.
type RecoverOptions struct {
	Interval int32
	// FlushedEnd is the recovery point: batches before it were durable, and so were the index entries
	// for them that the files have.
	FlushedEnd ids.Offset
	// Last is true when no segment follows.
	Last bool
	// NextBase is the base offset of the following segment, or 0.
	NextBase ids.Offset
	// Gapless says that the log is not compacted, so that its last batch must continue the previous one.
	Gapless bool
	// Epoch is the leader epoch of the last batch before this segment, or NoEpoch.
	Epoch ids.LeaderEpoch
	// Epochs is the leader-epoch history. A flushed batch that contradicts the history is kept but not
	// marked as verified. Later batches are not compared with this batch's epoch.
	Epochs epochs.History
	// OnBatch is called for each batch that the scan indexes, in order. A second scan begins again at the first batch.
	OnBatch func(h *Header) error
	// Keep is called before the bytes [from, to) are cut off, unless they are only an unfinished write. It must copy them
	// durably. May be nil.
	Keep func(f Source, from, to int64) error
	// DurableEnd is the offset before which batches were durable, if that is known for more than their index entries.
	DurableEnd ids.Offset
}

// Recovered is the result of a recovery.
type Recovered struct {
	Next      ids.Offset // offset after the last batch that was kept
	Epoch     ids.LeaderEpoch
	Truncated int64 // bytes removed from the file
	Cause     error // why the log was cut, nil if it was not
	// Damaged lists batches before the recovery point whose records are damaged. They
	// are kept and not marked as verified.
	Damaged []*CorruptError
}

// Recover finds the end of the log and rebuilds the index entries after the recovery point.
func (s *Segment) Recover(o RecoverOptions) (Recovered, error) {
	f, err := s.Log()
	if err != nil {
		return Recovered{}, err
	}
	end, err := f.Size()
	if err != nil {
		return Recovered{}, err
	}
	s.size = end
	start, newest, err := s.keepFlushedIndex(end, o.FlushedEnd)
	if err != nil {
		return Recovered{}, err
	}
	// The previous process may have ended because a sync failed. The page cache then has bytes that the
	// disk does not have, and another sync would not write them.
	page := start &^ 4095
	if err := f.Forget(page, end-page); err != nil {
		return Recovered{}, err
	}
	buf := readBufs.Get().(*[]byte)
	defer readBufs.Put(buf)
	r := &recovery{s: s, o: o, f: f, buf: *buf, out: Recovered{Next: s.Base, Epoch: o.Epoch}, newest: newest, contradictionEnd: -1}
	if r.times, err = s.laterTimeEntries(); err != nil {
		return Recovered{}, err
	}
	if err := r.run(start, end); err != nil {
		if start == 0 {
			return r.out, err
		}
		// An index entry did not match the log: scan the whole log.
		s.resetIndexes()
		r.times, r.newest = nil, nil
		r.out, start = Recovered{Next: s.Base, Epoch: o.Epoch}, 0
		if err := r.run(0, end); err != nil {
			return r.out, err
		}
	}
	if err := s.finishRecovery(r, end); err != nil {
		return r.out, err
	}
	s.newestVerified = start == 0 && r.contradictionEnd < 0 && len(r.out.Damaged) == 0
	return r.out, nil
}

// recovery is the state of a scan.
type recovery struct {
	s   *Segment
	o   RecoverOptions
	f   *File
	buf []byte
	out Recovered
	pos int64 // end of the last batch that was kept; the file is cut here, and out.Next is the offset here
	// times holds the entries of the time index file that no batch has confirmed yet. It is nil if the file is wrong.
	times TimeIndex
	// newest is the last time entry before the recovery point, until its batch is read. It may be nil.
	newest *TimestampOffset
	// contradictionEnd is the position after the last batch that contradicts the epoch history.
	// contradictionEpoch is the epoch of this batch.
	contradictionEnd   int64
	contradictionEpoch ids.LeaderEpoch
}

// run reads the batches between two positions of the file. It returns an error if no batch begins at
// the first position, or if a damaged batch before the recovery point hides how the segment ends.
func (r *recovery) run(start, end int64) error {
	rd := NewReader(r.f, start, end, r.buf)
	r.pos = start
	for {
		h, pos, err := r.nextChecked(rd)
		switch {
		case err == nil:
			if err := r.accept(&h, pos, start == 0); err != nil {
				return err
			}
		case err == io.EOF:
			if r.out.Next < r.o.FlushedEnd && start > 0 && pos == start {
				return &CorruptError{r.f.Name(), pos, "the index points to the end of the log"}
			}
			return nil
		case errors.Is(err, ErrCorrupt):
			if more, err := r.handleInvalid(rd, pos, start, end, err); !more || err != nil {
				return err
			}
		default:
			return err
		}
	}
}

// nextChecked reads the next batch, and compares it with its neighbours.
func (r *recovery) nextChecked(rd *Reader) (h Header, pos int64, err error) {
	h, _, pos, err = rd.Next()
	if err == nil {
		err = r.check(&h, pos)
	}
	if err == nil {
		err = r.checkGap(rd, &h, pos)
	}
	if err == nil {
		err = r.checkNewEpoch(rd, &h, pos)
	}
	return h, pos, err
}

// accept indexes a valid batch. If the scan covers the whole file, the transaction index may be missing like the
// offset index, so a marker is recorded.
func (r *recovery) accept(h *Header, pos int64, scansAll bool) error {
	r.s.indexBatch(h, pos, r.o.Interval)
	if err := r.compareTimes(h, pos); err != nil {
		return err
	}
	r.s.hasMarkers = r.s.hasMarkers || scansAll && h.Control() && h.Transactional()
	if r.o.OnBatch != nil {
		if err := r.o.OnBatch(h); err != nil {
			return err
		}
	}
	r.advance(h, pos)
	return nil
}

// handleInvalid skips the invalid batch at pos, or ends the scan of [start, end). It reports whether the scan goes on.
func (r *recovery) handleInvalid(rd *Reader, pos, start, end int64, cause error) (more bool, _ error) {
	if skipped, err := r.passOver(rd, pos, cause, end); skipped || err != nil {
		return skipped, err
	}
	if r.out.Next >= r.o.FlushedEnd {
		r.out.Cause, r.out.Truncated = cause, end-r.pos
		return false, nil
	}
	if pos == start && start > 0 {
		return false, cause // perhaps the index entry was wrong and no batch begins there
	}
	return r.searchNext(rd, pos, end, cause)
}

// compareTimes compares the time index file with a batch that was just indexed. It returns an error if the entry on which
// the recovery relies is wrong. Such an entry may describe batches that a truncation has removed.
func (r *recovery) compareTimes(h *Header, pos int64) error {
	if r.times.Len() > 0 && r.times.At(r.s.Base, 0) == r.s.max {
		r.times = r.times[timeEntry:]
	}
	e := r.newest
	if e == nil || h.Last < e.Offset {
		return nil
	}
	r.newest = nil
	if len(r.out.Damaged) == 0 && !e.describes(h) {
		return &CorruptError{r.f.Name(), pos, "the time index has another timestamp for this batch"}
	}
	return nil
}

// checkGap finds a batch whose base offset was raised by damage. No CRC covers the base offset. The damaged batch seems to begin
// after a gap, but ends after the start of the next batch or segment.
func (r *recovery) checkGap(rd *Reader, h *Header, pos int64) error {
	if h.Base == r.out.Next {
		return nil
	}
	next := r.o.NextBase
	if rd.pos < rd.end {
		if after, err := rd.Peek(); err == nil {
			next = after.Base
		}
	}
	adjacent := pos == r.pos // otherwise the offsets of the gap belong to damaged batches that were skipped
	switch {
	case next == 0 && adjacent && r.o.Gapless && h.Next() > max(r.o.FlushedEnd, r.o.DurableEnd):
		return &CorruptError{r.f.Name(), pos, "its offset does not follow the previous batch"}
	case next > 0 && next >= r.out.Next && next < h.Next():
		return &CorruptError{r.f.Name(), pos, "its offset is after that of the next batch"}
	case adjacent && r.out.Next > r.s.Base:
		r.o.Gapless = false // the log was compacted in the past
	}
	return nil
}

// checkNewEpoch finds an unflushed batch whose leader epoch was raised by damage. The log would otherwise be cut after it, and keep it.
func (r *recovery) checkNewEpoch(rd *Reader, h *Header, pos int64) error {
	if h.Epoch <= r.out.Epoch || h.Base < r.o.FlushedEnd || rd.pos >= rd.end && r.o.NextBase == 0 {
		return nil
	}
	if rd.pos >= rd.end {
		x, err := Existing(r.s.dir, r.o.NextBase, 0).Extent(0)
		if err != nil {
			return err
		}
		defer x.File.Release()
		rd = NewReader(x.File, 0, x.Size, nil)
		rd.ReadAhead = batch.HeaderSize
	}
	if next, err := rd.Peek(); err == nil && next.Base == h.Next() && max(r.out.Epoch, 0) <= next.Epoch && next.Epoch < h.Epoch {
		return &CorruptError{r.f.Name(), pos, "its leader epoch is higher than that of the next batch"}
	}
	return nil
}

// searchNext continues after a damaged batch whose header does not lead to the next batch. If no whole
// batch follows in the segment, it returns false. The damaged batch at pos is then cut off in the last
// segment, and in one whose end is not known to be flushed.
func (r *recovery) searchNext(rd *Reader, pos, end int64, cause error) (more bool, err error) {
	next, err := r.wholeBatchAfter(pos, max(rd.pos, pos+1), end, r.out.Next)
	if err != nil {
		return false, err
	}
	if next < 0 && (r.o.Last || r.o.NextBase > r.o.FlushedEnd) {
		r.out.Cause, r.out.Truncated = cause, end-r.pos
		return false, nil
	}
	d := new(CorruptError)
	if !errors.As(cause, &d) || next < 0 && r.o.NextBase < r.out.Next {
		return false, cause
	}
	r.out.Damaged = append(r.out.Damaged, d)
	if next < 0 {
		r.pos, r.out.Next = end, r.o.NextBase
		return false, nil
	}
	rd.skip(int(next - rd.pos))
	r.s.loaded.last = next - int64(r.o.Interval) - 1 // the next batch gets an index entry, so that readers find it
	return true, nil
}

// wholeBatchAfter returns the position of the first whole batch from the offset `first` on in [from, end), or
// -1. It first tries the length in the damaged header at pos, because a search could find bytes inside
// a record that look like a batch.
func (r *recovery) wholeBatchAfter(pos, from, end int64, first ids.Offset) (int64, error) {
	if b := make([]byte, batch.LogOverhead); end-pos > batch.MinLegacySize {
		if _, err := r.f.ReadAt(b, pos); err != nil {
			return -1, err
		}
		next := pos + batch.LogOverhead + int64(binary.BigEndian.Uint32(b[8:]))
		if whole, err := r.wholeAt(next, end, first); next >= from && (whole || err != nil) {
			return next, err
		}
	}
	buf := make([]byte, min(readChunk, end-pos))
	for pos = from; end-pos >= batch.MinLegacySize; {
		b := buf[:min(int64(len(buf)), end-pos)]
		if _, err := r.f.ReadAt(b, pos); err != nil {
			return -1, err
		}
		if r.o.Last && r.out.Next >= r.o.FlushedEnd && allZero(b) {
			break // preallocated space, which may have a gigabyte
		}
		last := len(b) - batch.MinLegacySize
		for i := 0; i <= last; i++ {
			if !r.mayBegin(b[i:], first) {
				continue
			}
			if whole, err := r.wholeAt(pos+int64(i), end, first); whole || err != nil {
				return pos + int64(i), err
			}
		}
		pos += int64(last) + 1
	}
	return -1, nil
}

// mayBegin is a quick test before wholeAt. b has at least batch.MinLegacySize bytes.
func (r *recovery) mayBegin(b []byte, first ids.Offset) bool {
	off, length := ids.Offset(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:]))
	if b[16] > batch.Magic || off < first || off-r.s.Base > 1<<31-1 || length < batch.MinLegacySize-batch.LogOverhead {
		return false
	}
	_, reason := ParseHeader(b)
	return reason == "" || len(b) < batch.HeaderSize
}

// wholeAt reports whether an undamaged batch from the offset `first` on begins at pos.
func (r *recovery) wholeAt(pos, end int64, first ids.Offset) (bool, error) {
	if end-pos < batch.MinLegacySize {
		return false, nil
	}
	rd := NewReader(r.f, pos, end, nil)
	rd.ReadAhead = batch.HeaderSize
	h, err := rd.Peek()
	if err == nil && h.Base >= first && h.Last-r.s.Base <= 1<<31-1 && pos+int64(h.Size) <= end {
		_, _, _, err = rd.Next()
		return err == nil, nilIf(err, ErrCorrupt)
	}
	return false, nilIf(err, ErrCorrupt)
}

// advance updates the expected offset and epoch after a batch.
func (r *recovery) advance(h *Header, pos int64) {
	r.out.Next, r.pos = h.Next(), pos+int64(h.Size)
	switch {
	case !r.contradicts(h):
		r.out.Epoch = max(h.Epoch, r.out.Epoch)
	case r.contradictionEnd == pos && r.contradictionEpoch == h.Epoch:
		r.contradictionEnd, r.out.Epoch = r.pos, h.Epoch // two batches in a row contradict the history, so the history is wrong
	default:
		r.contradictionEnd, r.contradictionEpoch = r.pos, h.Epoch
	}
}

// contradicts reports whether the epoch of a flushed batch differs from the epoch in the history.
func (r *recovery) contradicts(h *Header) bool {
	e, ok := r.o.Epochs.ForOffset(h.Last)
	return ok && h.Contradicts(e) && h.Next() <= r.o.FlushedEnd
}

// passOver skips a flushed batch with damaged records, and reports whether it has skipped the batch.
// It skips the batch only if the size, the offsets and the leader epoch in the batch's header are
// consistent with the neighbouring batches.
func (r *recovery) passOver(rd *Reader, pos int64, cause error, end int64) (bool, error) {
	if rd.pos != pos {
		return false, nil // the batch is whole but out of order
	}
	h, err := rd.Peek()
	if err != nil || pos+int64(h.Size) > end || h.Next() > r.o.FlushedEnd || r.check(&h, pos) != nil {
		return false, nil
	}
	sc := NewScanner(r.f, pos+int64(h.Size), end)
	defer sc.Close()
	next, _, err := sc.Next()
	if err != nil && err != io.EOF || err == nil && next.Base < h.Next() {
		return false, nil
	}
	d := new(CorruptError)
	if !errors.As(cause, &d) {
		return false, nil
	}
	r.out.Damaged = append(r.out.Damaged, d)
	return true, r.indexSkipped(rd, &h, pos)
}

// indexSkipped adds a skipped batch to the indexes.
func (r *recovery) indexSkipped(rd *Reader, h *Header, pos int64) error {
	r.s.indexBatch(h, pos, r.o.Interval)
	r.advance(h, pos)
	rd.skip(h.Size)
	if r.o.OnBatch == nil {
		return nil
	}
	return r.o.OnBatch(h)
}

func (r *recovery) check(h *Header, pos int64) error {
	switch {
	case h.Base < r.out.Next:
		return &CorruptError{r.f.Name(), pos, "its offset is not after the previous batch"}
	case h.Last-r.s.Base > 1<<31-1:
		return &CorruptError{r.f.Name(), pos, "offset too far from the segment's base"}
	case h.Epoch >= 0 && h.Epoch < r.out.Epoch && !r.contradicts(h):
		return &CorruptError{r.f.Name(), pos, "its leader epoch is lower than before"}
	}
	return nil
}

func (s *Segment) resetIndexes() {
	h := s.ensureLoaded()
	h.index.reset()
	h.times.reset()
	h.last, s.max, s.first = 0, TimestampOffset{-1, s.Base}, unknown
}

// keepFlushedIndex loads the index entries before the recovery point and returns the position of the
// last entry. A power cut may have removed entries from the end of the time index. Then the largest
// timestamp of the batches after the remaining entries is unknown. These batches must be read again,
// so their offset entries are dropped. If that is more than a chunk, and their headers show that the time index is
// complete, all offset entries are kept.
//
// The result `newest` is the last time entry, if the caller must still compare it with its batch.
func (s *Segment) keepFlushedIndex(size int64, flushed ids.Offset) (start int64, newest *TimestampOffset, _ error) {
	s.resetIndexes()
	if flushed <= s.Base {
		return 0, nil, nil
	}
	x, err := readIndexFile(s.dir.FS, s.name(IndexSuffix))
	if err != nil {
		return 0, nil, err
	}
	t, err := readIndexFile(s.dir.FS, s.name(TimeSuffix))
	if err != nil {
		return 0, nil, err
	}
	x = x[:OffsetIndex(x).valid(s.Base, size, flushed)]
	top, some := TimeIndex(t[:TimeIndex(t).valid(s.Base, flushed)]).Last(s.Base)
	if !some {
		return 0, nil, nil
	}
	last, _ := OffsetIndex(x).ByOffset(s.Base, top.Offset)
	newest = &top
	if e, _ := OffsetIndex(x).ByOffset(s.Base, flushed); e.Position-last.Position > shortRead && top.isNewest(s.loaded.log, last.Position, e.Position) {
		last, newest = e, nil
	}
	if last.Position == 0 {
		return 0, nil, nil
	}
	n, tn := OffsetIndex(x).valid(s.Base, size, last.Offset+1), TimeIndex(t).valid(s.Base, last.Offset+1)
	h := s.loaded
	h.index = entries{buf: x[:n:n], saved: n, loaded: true, made: n == len(x)}
	h.times = entries{buf: t[:tn:tn], saved: tn, loaded: true, made: tn == len(t)}
	h.last = last.Position
	s.max, _ = TimeIndex(h.times.buf).Last(s.Base)
	return last.Position, newest, nil
}

// isNewest reports whether a time entry describes one of the batches in [from, to), and none of them is newer. It reads only
// their headers. After an error it returns false, and the recovery meets the same error.
func (e TimestampOffset) isNewest(log *File, from, to int64) bool {
	sc := NewScanner(log, from, to)
	defer sc.Close()
	for found := false; ; {
		h, _, err := sc.Next()
		if err != nil || h.MaxTimestamp > e.Timestamp {
			return err == io.EOF && found
		}
		found = found || e.describes(&h)
	}
}

// laterTimeEntries returns the entries of the time index file after those that keepFlushedIndex has loaded. Each clean
// close adds an entry that a recovery would not add, but that is correct.
func (s *Segment) laterTimeEntries() (TimeIndex, error) {
	b, err := readIndexFile(s.dir.FS, s.name(TimeSuffix))
	rest, ok := bytes.CutPrefix(b, s.loaded.times.buf)
	if !ok {
		return nil, err
	}
	return append(TimeIndex{}, rest...), err
}

// finishRecovery makes the files match the result of the scan.
func (s *Segment) finishRecovery(r *recovery, end int64) error {
	good, next, damaged := r.pos, r.out.Next, len(r.out.Damaged) > 0
	invariant.Check(good <= end, "%s: the recovery keeps %d of %d bytes", r.f.Name(), good, end)
	if good < end {
		if err := r.cut(end); err != nil {
			return err
		}
	}
	s.size = good
	if err := s.cutTxns(next); err != nil {
		return err
	}
	s.seal()
	indexFits, err := s.begins(s.loaded.index.buf, IndexSuffix)
	if err != nil {
		return err
	}
	timesFit := r.times != nil && len(r.times) == 0
	if good == end && indexFits && timesFit && !damaged {
		// No append completes the files of a sealed segment, so they are written now. A full disk must not prevent the start.
		if r.o.NextBase > 0 && s.SaveIndexes(true, true) == nil {
			return nil
		}
		// The index files are correct but incomplete. Completing them now would be most of the cost of opening
		// many small logs. If the log is damaged, the files are written now, because only the index leads to
		// the batch after the damage.
		s.IndexFilesStale = true
		return nil
	}
	return s.Save(true, false)
}

// cut removes the bytes after the last good batch. A whole batch among them may have been durable too, because the
// recovery point may be old, or its checkpoint may be lost.
func (r *recovery) cut(end int64) error {
	why := deletion.Unfinished
	if r.o.Keep != nil {
		keep := r.out.Next < max(r.o.FlushedEnd, r.o.DurableEnd)
		if !keep {
			next, err := r.wholeBatchAfter(r.pos, r.pos, end, r.s.Base)
			if err != nil {
				return err
			}
			keep = next >= 0
		}
		if keep {
			if err := r.o.Keep(r.f, r.pos, end); err != nil {
				return err
			}
			why = deletion.Copied
		}
	}
	return deletion.Truncate(r.f, r.pos, why)
}

// begins reports whether the given entries start with the contents of the index file.
func (s *Segment) begins(entries []byte, suffix string) (bool, error) {
	b, err := readIndexFile(s.dir.FS, s.name(suffix))
	return bytes.HasPrefix(entries, b), err
}
