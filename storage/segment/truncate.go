package segment

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Position finds the first batch whose last offset is not before the given offset. `ok` is false if
// there is no such batch.
func (s *Segment) Position(off ids.Offset, interval int32) (h Header, pos int64, ok bool, err error) {
	x, err := s.Index(interval)
	if err != nil {
		return h, 0, false, err
	}
	f, err := s.Log()
	if err != nil {
		return h, 0, false, err
	}
	e, _ := x.ByOffset(s.Base, off)
	return Seek(f, e.Position, s.size, off)
}

// Seek scans from pos, the start of a batch, for the first batch whose last offset is not before the
// given offset.
func Seek(f *File, pos, end int64, off ids.Offset) (h Header, at int64, ok bool, err error) {
	sc := NewScanner(f, pos, end)
	defer sc.Close()
	for {
		h, at, err = sc.Next()
		if err == io.EOF {
			return h, end, false, nil
		}
		if err != nil || h.Last >= off {
			return h, at, err == nil, err
		}
	}
}

// TruncateTo removes the batch that contains the given offset and all later batches, durably if sync
// is set. It returns the offset after the last batch that is left.
func (s *Segment) TruncateTo(off ids.Offset, interval int32, sync bool) (ids.Offset, error) {
	if err := s.Activate(interval); err != nil {
		return 0, err
	}
	_, pos, _, err := s.Position(off, interval)
	if err != nil {
		return 0, err
	}
	h := s.loaded
	n := OffsetIndex(h.index.buf).valid(s.Base, pos, off)
	h.index.truncate(n)
	h.last = 0
	below := s.Base
	if n > 0 {
		e := OffsetIndex(h.index.buf).At(s.Base, n/offsetEntry-1)
		h.last, below = e.Position, e.Offset+1
	}
	h.times.truncate(TimeIndex(h.times.buf).valid(s.Base, below))
	if s.max.Offset >= below {
		s.max, _ = TimeIndex(h.times.buf).Last(s.Base)
		// indexTail adds only the largest timestamp of the whole tail. So batches before the last offset entry may be
		// newer than the last time entry.
		from, _ := OffsetIndex(h.index.buf).ByOffset(s.Base, s.max.Offset)
		if _, err := s.rescan(from.Position, h.last); nilIf(err, ErrCorrupt) != nil {
			return 0, err
		}
	}
	next, err := s.rescan(h.last, pos)
	if err != nil {
		return 0, err
	}
	if err := deletion.Truncate(h.log, pos, deletion.Diverged); err != nil {
		return 0, err
	}
	s.MarkUnverified(pos)
	s.size = pos
	s.first = unknown // only placeholders may be left
	if pos == 0 {
		s.first = -1
	}
	if err := s.cutTxns(off); err != nil {
		return 0, err
	}
	return next, vfs.AwaitRelease(func() error { return s.Save(sync, false) }) // the log file is cut already
}

// rescan returns the offset after the batches in [from, to) and updates the largest
// timestamp.
func (s *Segment) rescan(from, to int64) (ids.Offset, error) {
	sc := NewScanner(s.loaded.log, from, to)
	defer sc.Close()
	next := s.Base
	for {
		h, _, err := sc.Next()
		if err == io.EOF {
			return next, nil
		}
		if err != nil {
			return 0, err
		}
		next = h.Next()
		if h.MaxTimestamp > s.max.Timestamp {
			s.max = TimestampOffset{h.MaxTimestamp, h.Last}
		}
	}
}

// End returns the offset after the last batch. It reads the batches from the last index
// entry on.
func (s *Segment) End(interval int32) (ids.Offset, error) {
	if err := s.Activate(interval); err != nil {
		return 0, err
	}
	return s.rescan(s.loaded.last, s.size)
}

// FindEnd is like End, but leaves the segment unloaded. It reads only the last entry of the offset
// index and the batches after it.
func (s *Segment) FindEnd(interval int32) (ids.Offset, error) {
	size, err := s.Size()
	if err != nil || size == 0 {
		return s.Base, err
	}
	f, err := s.dir.FS.OpenFile(s.Path(), os.O_RDONLY)
	if err != nil {
		return s.Base, err
	}
	defer f.Close()
	last, err := s.lastIndexEntry(size)
	if err != nil {
		return s.Base, err
	}
	sc := NewScanner(f, last.Position, size)
	defer sc.Close()
	next := s.Base
	for {
		h, _, err := sc.Next()
		if err == io.EOF {
			return next, nil
		}
		if err == nil && (next == s.Base && last.Position > 0 && h.Last != last.Offset || h.Base < next) {
			err = ErrOffsetIndex
		}
		if err != nil {
			defer s.Unload()
			return s.End(interval) // rebuilds the index if it is wrong
		}
		next = h.Next()
	}
}

// lastIndexEntry reads the last entry of the offset index file. If there is no valid entry, it returns
// the start of the segment.
func (s *Segment) lastIndexEntry(size int64) (OffsetPosition, error) {
	start := OffsetPosition{s.Base, 0}
	f, err := s.dir.FS.OpenFile(s.name(IndexSuffix), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return start, nil
	}
	if err != nil {
		return start, err
	}
	defer f.Close()
	length, err := f.Size()
	if err != nil || length < offsetEntry {
		return start, err
	}
	b := make([]byte, offsetEntry)
	if _, err := f.ReadAt(b, length-length%offsetEntry-offsetEntry); err != nil {
		return start, err
	}
	if e := OffsetIndex(b).At(s.Base, 0); e.Position < size && e.Position > 0 {
		return e, nil
	}
	return start, nil
}

// MarkDeleted renames the files of the segment with the given base offset to *.deleted. The segment must be unloaded.
// Readers that hold the log file can continue.
func MarkDeleted(dir *Dir, base ids.Offset, why deletion.Reason) error {
	for _, suf := range Suffixes {
		name := dir.name(base, suf)
		if err := deletion.Mark(dir.FS, name, name+DeletedSuffix, why); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Remove deletes the files of the segment with the given base offset. With suffix ".deleted" it
// deletes the files that MarkDeleted has renamed. Missing files are no error.
func Remove(dir *Dir, base ids.Offset, suffix string, why deletion.Reason) error {
	for _, suf := range append(Suffixes[:], SnapshotSuffix) {
		if suffix == "" && suf == SnapshotSuffix {
			continue
		}
		if err := deletion.Remove(dir.FS, dir.name(base, suf)+suffix, why); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
