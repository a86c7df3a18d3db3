package check

import (
	"errors"
	"fmt"
	"io"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// unpacked is the size limit of a batch's decompressed records, in bytes.
const unpacked = 512 << 20

// walk is the state of the check while it reads a segment.
type walk struct {
	*partition
	f      vfs.File
	base   ids.Offset
	last   bool // this is the last segment
	offset *offsetCursor
	times  *timeCursor
	told   ids.LeaderEpoch // the last epoch that was reported
	// strange: the previous batch contradicts the epoch checkpoint.
	strange bool
}

// segment verifies a segment. It returns an error only if the file cannot be opened.
func (p *partition) segment(base ids.Offset, last bool) error {
	name := p.dir + "/" + segment.FileName(base, segment.LogSuffix)
	f, err := p.fs.OpenFile(name, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if base < p.next {
		p.find(name, 0, "begins at offset %d, the segment before ends at %d", base, p.next)
	}
	if p.total.Segments++; base > p.next && base != p.bases[0] {
		p.holes = true
		p.gaps = append(p.gaps, gap{name, p.next, base})
	}
	if size == 0 && !last {
		p.thin = true // compaction has removed all records of this segment
	}
	p.next = max(p.next, base)
	p.replay.segment(base)
	w := &walk{partition: p, f: f, base: base, last: last, told: ids.NoEpoch}
	w.offset, w.times = newOffsetCursor(p, base, last), newTimeCursor(p, base, last)
	good := w.batches(size)
	w.offset.finish(good)
	w.times.finish(good == size)
	p.replay.endSegment()
	return nil
}

// batches reads all batches of the segment. It returns the position at which the last valid batch
// ends.
func (w *walk) batches(size int64) int64 {
	r := segment.NewReader(w.f, 0, size, nil)
	for {
		h, v, pos, err := r.Next()
		if errors.Is(err, io.EOF) {
			return size
		}
		if err == nil {
			err = w.order(&h, pos)
		}
		if err != nil {
			next := w.bad(pos, size, err)
			if next == 0 {
				return pos
			}
			r = segment.NewReader(w.f, next, size, nil)
			continue
		}
		if _, err := v.Validate(unpacked); err != nil {
			w.find(w.f.Name(), pos, "%v", err)
		}
		w.batch(&h, v, pos, w.oddEpoch(r, &h, pos))
		if w.o.Progress != nil {
			w.o.Progress(int64(h.Size))
		}
	}
}

// bad reports an invalid batch and returns the position of the next batch. It returns 0 if the rest of
// the segment must not be read: the next position is unknown, or the segment ends with empty space or
// a torn tail. Unflushed bytes may be invalid after a crash.
func (w *walk) bad(pos, size int64, err error) (next int64) {
	reason := err.Error()
	if c := new(segment.CorruptError); errors.As(err, &c) {
		reason = c.Reason
	}
	switch {
	case w.last && w.zeros(pos, size):
		if w.facts.closed {
			w.repairable(w.f.Name(), pos, "%d bytes of reserved space after a clean stop", size-pos)
		}
		return 0
	case w.inTail():
		w.isTorn = true
		w.repairable(w.f.Name(), pos, "%s: a torn tail of %d bytes", reason, size-pos)
		return 0
	}
	w.replay.lost, w.holes, w.thin = true, true, true
	head := make([]byte, batch.HeaderSize)
	if n, _ := w.f.ReadAt(head, pos); n >= batch.MinLegacySize {
		if h, wrong := segment.ParseHeader(head[:n]); wrong == "" && pos+int64(h.Size) <= size && h.Base >= w.next {
			w.find(w.f.Name(), pos, "%s", reason) // the length of the invalid batch is plausible, so the next batches are checked too
			w.next = h.Next()
			return pos + int64(h.Size)
		}
	}
	w.find(w.f.Name(), pos, "%s; %d bytes from here on cannot be read", reason, size-pos)
	return 0
}

// zeros reports whether the rest of the segment contains only zeros. This means that the rest is
// preallocated space.
func (w *walk) zeros(pos, size int64) bool {
	buf := make([]byte, 64<<10)
	for pos < size {
		b := buf[:min(int64(len(buf)), size-pos)]
		if n, _ := w.f.ReadAt(b, pos); n < len(b) {
			return false
		}
		for _, c := range b {
			if c != 0 {
				return false
			}
		}
		pos += int64(len(b))
	}
	return true
}

func (w *walk) order(h *segment.Header, pos int64) error {
	bad := func(format string, args ...any) error {
		return &segment.CorruptError{Path: w.f.Name(), Pos: pos, Reason: fmt.Sprintf(format, args...)}
	}
	switch {
	case h.Last-w.base > 1<<31-1:
		return bad("offset %d in a segment that begins at %d", h.Last, w.base)
	case h.Base < w.next:
		return bad("batch begins at offset %d, the one before ends at %d", h.Base, w.next)
	case h.Epoch >= 0 && h.Epoch < w.epoch:
		return bad("leader epoch %d after %d", h.Epoch, w.epoch)
	}
	return nil
}

// batch compares a valid batch with the indexes, the epochs and the producer state. If the parameter
// `odd` is true, the batch's leader epoch is damaged and must not be compared with later epochs.
func (w *walk) batch(h *segment.Header, v batch.View, pos int64, odd bool) {
	if h.Base > w.next || int64(h.Count) != int64(h.Last-h.Base)+1 {
		w.holes, w.thin = true, true
	}
	w.offset.batch(h, pos)
	w.times.batch(h)
	w.replay.batch(h, v, pos)
	if w.next = h.Next(); !odd {
		w.epochOf(h, pos)
		w.epoch = max(w.epoch, h.Epoch)
	}
	w.total.Batches++
	w.total.Records += int64(h.Count)
	w.total.Bytes += int64(h.Size)
}

// oddEpoch reports a flushed batch whose leader epoch is damaged. No CRC covers the epoch. The epoch
// is damaged if it differs from the checkpoint, but the neighbouring batches match the checkpoint. If
// the neighbouring batches do not match either, the checkpoint is wrong.
func (w *walk) oddEpoch(r *segment.Reader, h *segment.Header, pos int64) bool {
	said, strange := w.contradicts(h)
	before := w.strange
	isDeleted := h.Last < w.partition.facts.start // the epochs of deleted records are not maintained
	if w.strange = strange; !strange || before || isDeleted || !w.flushed(h.Base) {
		return false
	}
	beside := w.next > w.base
	if next, err := r.Peek(); err == nil {
		if _, strange := w.contradicts(&next); strange && next.Epoch == h.Epoch {
			return false
		}
		beside = true
	}
	if beside {
		w.find(w.f.Name(), pos, "leader epoch %d, that of the offsets %d to %d is %d by %s", h.Epoch, h.Base, h.Last, said, epochs.FileName)
	}
	return beside
}

// contradicts returns the checkpoint's epoch for a batch, and whether the batch has another epoch.
func (w *walk) contradicts(h *segment.Header) (ids.LeaderEpoch, bool) {
	if w.partition.epochs == nil {
		return ids.NoEpoch, false
	}
	e, ok := w.partition.epochs.ForOffset(h.Last)
	return e, ok && h.Contradicts(e)
}

// epochOf compares the checkpoint with the first batch of each epoch.
func (w *walk) epochOf(h *segment.Header, pos int64) {
	if w.partition.epochs == nil || h.Epoch < 0 || w.told == h.Epoch {
		return
	}
	for _, off := range []ids.Offset{h.Base, h.Last} {
		e, ok := w.partition.epochs.ForOffset(off)
		if ok && e == h.Epoch || off < w.partition.facts.start { // the epochs of deleted records are not maintained
			continue
		}
		w.told = h.Epoch
		said := "no epoch"
		if ok {
			said = fmt.Sprintf("epoch %d", e)
		}
		name := w.dir + "/" + epochs.FileName
		if w.flushed(h.Base) {
			w.find(name, -1, "%s at offset %d, but the batch at byte %d of %s has epoch %d", said, off, pos, w.f.Name(), h.Epoch)
		} else {
			w.repairable(name, -1, "%s at offset %d, the batch there has epoch %d", said, off, h.Epoch)
		}
		return
	}
}
