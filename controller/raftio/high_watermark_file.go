package raftio

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/batch"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// highWatermarkFile is the name of a file that stores an offset, the mark. All records before the mark
// were committed and are on this disk. If one of these records is damaged or missing when the node
// starts, the cause is not an incomplete write. The node then does not truncate the log, because it
// has acknowledged these records and the quorum relies on them.
//
// Node.maintain writes the file. The mark never exceeds the high watermark. Kafka ignores the file.
// The first line of the file is its version, "0". The second line is the offset.
const highWatermarkFile = privatefile.HighWatermark

// errMark reports that highWatermarkFile cannot be parsed.
var errMark = errors.New("high-watermark is damaged")

// loadMark reads the offset that is stored in highWatermarkFile. It returns 0 if the file does not
// exist.
func loadMark(fsys vfs.FS, dir string) (ids.Offset, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+highWatermarkFile, 64)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the high watermark: %w", err)
	}
	text, version := strings.CutPrefix(string(b), "0\n")
	text, line := strings.CutSuffix(text, "\n")
	off, err := strconv.ParseInt(text, 10, 64)
	if !version || !line || err != nil || off < 0 {
		return 0, fmt.Errorf("%s/%s: %w", dir, highWatermarkFile, errMark)
	}
	return ids.Offset(off), nil
}

// keepMark stores the offset hw in highWatermarkFile, unless the file already contains a higher
// offset. The log must be on disk up to hw.
func (s *store) keepMark(hw ids.Offset) error {
	if hw <= s.mark {
		return nil
	}
	return s.setMark(hw)
}

func (s *store) setMark(at ids.Offset) error {
	if at == s.mark {
		return nil
	}
	if err := partlog.ReplaceFile(s.fs, s.dir+"/"+highWatermarkFile, fmt.Appendf(nil, "0\n%d\n", at)); err != nil {
		return fmt.Errorf("write the high watermark: %w", err)
	}
	s.mark = at
	return nil
}

// inspect verifies the log before it is opened, up to the offset in highWatermarkFile. Each batch must
// be valid and follow the previous batch without a gap. The recovery of package partlog is not strict
// enough for this part of the log. It accepts gaps between offsets, because compacted logs have gaps.
// It could therefore mistake a damaged offset for a gap, and truncate the log there.
//
// A gap before the latest snapshot is allowed. If a power cut interrupts dropPrefix, some of the files
// that dropPrefix had to delete may remain. inspect deletes the files before such a gap.
func (s *store) inspect(snapshot ids.Offset) error {
	if s.mark == 0 {
		return nil
	}
	names, err := s.fs.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	next := ids.NoOffset
	var front []string
	for _, e := range names { // sorted by name and therefore by offset
		base, ok := logBase(e.Name)
		if !ok || next >= s.mark {
			continue
		}
		if next >= 0 && base != next {
			if base < next || base > snapshot {
				return fmt.Errorf("%w: %s begins at offset %d, the file before it ends at %d", ErrDamaged, e.Name, base, next)
			}
			if err := s.removeAll(front); err != nil {
				return err
			}
			front = nil
		}
		front = append(front, e.Name)
		if next, err = s.inspectFile(s.dir+"/"+e.Name, base); err != nil {
			return err
		}
	}
	if next < s.mark && snapshot < s.mark { // no error if a snapshot covers the missing records: a power cut may have interrupted install() after it emptied the log
		return fmt.Errorf("%w: %s ends at offset %d, but all below %d was committed and on this disk", ErrDamaged, s.dir, max(next, 0), s.mark)
	}
	return nil
}

func (s *store) removeAll(names []string) error {
	for _, name := range names {
		if err := deletion.Remove(s.fs, s.dir+"/"+name, deletion.Copied); err != nil {
			return err
		}
	}
	return s.fs.SyncDir(s.dir)
}

// logBase returns the base offset in the name of a segment file.
func logBase(name string) (ids.Offset, bool) {
	stem, ok := strings.CutSuffix(name, segment.LogSuffix)
	base, err := strconv.ParseInt(stem, 10, 64)
	return ids.Offset(base), ok && err == nil && len(stem) == 20 && base >= 0
}

// inspectFile verifies the batches of a file up to the offset s.mark. It returns the offset after the
// last verified batch.
func (s *store) inspectFile(name string, next ids.Offset) (ids.Offset, error) {
	f, err := s.fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return next, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return next, err
	}
	r := bufio.NewReaderSize(io.NewSectionReader(f, 0, size), int(min(size, 1<<20)))
	for pos := int64(0); pos < size && next < s.mark; {
		v, err := nextBatch(r, size-pos)
		if err == nil && v.BaseOffset() != next {
			err = fmt.Errorf("offset %d where %d was expected", v.BaseOffset(), next)
		}
		if err != nil {
			return next, fmt.Errorf("%w: %s at byte %d: %w", ErrDamaged, name, pos, err)
		}
		pos, next = pos+int64(v.Len()), v.NextOffset()
	}
	return next, nil
}

// nextBatch reads and verifies a batch. The parameter `left` is the number of bytes from the current
// position to the end of the file. The returned batch is valid until the next call.
func nextBatch(r *bufio.Reader, left int64) (batch.View, error) {
	head, err := r.Peek(batch.HeaderSize)
	if err != nil {
		return nil, err
	}
	n, err := batch.Size(head)
	if err != nil {
		return nil, err
	}
	if n > maxBatch || int64(n) > left {
		return nil, fmt.Errorf("a batch of %d bytes, %d are left", n, left)
	}
	v, err := r.Peek(n)
	if errors.Is(err, bufio.ErrBufferFull) {
		v = make([]byte, n)
		_, err = io.ReadFull(r, v)
	} else if err == nil {
		_, err = r.Discard(n)
	}
	if err != nil {
		return nil, err
	}
	if err := batch.View(v).Check(); err != nil {
		return nil, err
	}
	return v, batch.View(v).VerifyCRC()
}
