package segment

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	offsetEntry = 8
	timeEntry   = 12
)

// entries holds an index in memory, in the format of its file. The first `saved` bytes of `buf` are
// already in the file, and save() appends the rest. Written bytes are never changed in place, so a
// reader may search a slice of `buf` without the lock.
type entries struct {
	buf    []byte
	saved  int
	loaded bool
	synced bool // the saved bytes are durable
	made   bool // the file exists and has the saved bytes
}

func (e *entries) reset() { *e = entries{loaded: true} }

func (e *entries) truncate(n int) {
	e.buf = e.buf[:n:n]             // limit the capacity: a later append must not overwrite bytes that a reader searches
	e.made = e.made && n >= e.saved // otherwise the file must be cut
	e.saved = min(e.saved, n)
	e.synced = false
}

// needsSave reports whether save has work to do.
func (e *entries) needsSave(sync bool) bool {
	return e.loaded && (e.saved < len(e.buf) || !e.synced && (sync || !e.made))
}

// save appends the unsaved entries to the file and removes all bytes after them. The last parameter
// points to a number in indexState.synced. After a sync, save sets this number to the file's size plus
// one. After a write without a sync, save sets it to 0.
func (e *entries) save(fsys vfs.FS, name string, sync bool, kept *uint32) error {
	*kept = 0
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	defer f.Close()
	if e.saved < len(e.buf) {
		if _, err := f.WriteAt(e.buf[e.saved:], int64(e.saved)); err != nil {
			return err
		}
	}
	if size, err := f.Size(); err != nil {
		return err
	} else if size != int64(len(e.buf)) {
		if err := deletion.Truncate(f, int64(len(e.buf)), deletion.NoRecords); err != nil {
			return err
		}
	}
	e.saved, e.made, e.synced = len(e.buf), true, false
	if sync {
		if err := f.Sync(); err != nil {
			return err
		}
		e.synced, *kept = true, uint32(len(e.buf))+1
	}
	return nil
}

// maxIndexFile bounds the size of an index file: segment.index.bytes is an int32.
const maxIndexFile = 1<<31 - 1

func readIndexFile(fsys vfs.FS, name string) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, name, maxIndexFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b, err
}

// OffsetPosition is a decoded entry of the offset index. Offset is the last offset of the batch that
// begins at Position.
type OffsetPosition struct {
	Offset   ids.Offset
	Position int64
}

// TimestampOffset is a decoded entry of the time index. Timestamp is the largest timestamp so far.
// Offset is the last offset of the batch that has this timestamp.
type TimestampOffset struct {
	Timestamp int64
	Offset    ids.Offset
}

// OffsetIndex holds the entries of an offset index in the file's format.
type OffsetIndex []byte

// Len returns the number of entries.
func (x OffsetIndex) Len() int { return len(x) / offsetEntry }

// At returns entry i of the offset index.
func (x OffsetIndex) At(base ids.Offset, i int) OffsetPosition {
	b := x[i*offsetEntry:]
	return OffsetPosition{base + ids.Offset(binary.BigEndian.Uint32(b)), int64(binary.BigEndian.Uint32(b[4:]))}
}

// ByOffset returns the last entry whose offset is not larger than the given offset.
func (x OffsetIndex) ByOffset(base, off ids.Offset) (OffsetPosition, bool) {
	i := sort.Search(x.Len(), func(i int) bool { return x.At(base, i).Offset > off })
	if i == 0 {
		return OffsetPosition{base, 0}, false
	}
	return x.At(base, i-1), true
}

// ByPosition returns the last entry whose position is at most pos.
func (x OffsetIndex) ByPosition(base ids.Offset, pos int64) (OffsetPosition, bool) {
	i := sort.Search(x.Len(), func(i int) bool { return x.At(base, i).Position > pos })
	if i == 0 {
		return OffsetPosition{base, 0}, false
	}
	return x.At(base, i-1), true
}

// NextPosition returns the position of the first entry after pos. If there is no such entry, it
// returns size.
func (x OffsetIndex) NextPosition(base ids.Offset, pos, size int64) int64 {
	if i := x.firstAtOrAfter(base, pos+1); i < x.Len() {
		return x.At(base, i).Position
	}
	return size
}

// firstAtOrAfter returns the index of the first entry whose position is at least pos. If there is no
// such entry, it returns the number of entries.
func (x OffsetIndex) firstAtOrAfter(base ids.Offset, pos int64) int {
	return sort.Search(x.Len(), func(i int) bool { return x.At(base, i).Position >= pos })
}

// valid returns the length of the longest valid prefix in bytes. An entry is valid if its offset and
// position are larger than in the previous entry and smaller than the given limits. Kafka's zero
// padding is not valid.
func (x OffsetIndex) valid(base ids.Offset, size int64, below ids.Offset) int {
	prev := OffsetPosition{base - 1, -1}
	for i := range x.Len() {
		e := x.At(base, i)
		if e.Offset <= prev.Offset || e.Position <= prev.Position || e.Position >= size || e.Offset >= below {
			return i * offsetEntry
		}
		prev = e
	}
	return x.Len() * offsetEntry
}

// TimeIndex holds the entries of a time index in the file's format.
type TimeIndex []byte

// Len returns the number of entries.
func (x TimeIndex) Len() int { return len(x) / timeEntry }

// At returns entry i of the time index.
func (x TimeIndex) At(base ids.Offset, i int) TimestampOffset {
	b := x[i*timeEntry:]
	return TimestampOffset{int64(binary.BigEndian.Uint64(b)), base + ids.Offset(binary.BigEndian.Uint32(b[8:]))}
}

// ByTime returns the last entry whose timestamp is at most ts.
func (x TimeIndex) ByTime(base ids.Offset, ts int64) (TimestampOffset, bool) {
	i := sort.Search(x.Len(), func(i int) bool { return x.At(base, i).Timestamp > ts })
	if i == 0 {
		return TimestampOffset{-1, base}, false
	}
	return x.At(base, i-1), true
}

// Last returns the last entry. If the index is empty, the timestamp is -1.
func (x TimeIndex) Last(base ids.Offset) (TimestampOffset, bool) {
	if x.Len() == 0 {
		return TimestampOffset{-1, base}, false
	}
	return x.At(base, x.Len()-1), true
}

func (x TimeIndex) valid(base, below ids.Offset) int {
	prev := TimestampOffset{-1, base - 1}
	for i := range x.Len() {
		e := x.At(base, i)
		if e.Timestamp <= prev.Timestamp || e.Offset < prev.Offset || e.Offset >= below {
			return i * timeEntry
		}
		prev = e
	}
	return x.Len() * timeEntry
}

func appendOffsetEntry(dst []byte, base ids.Offset, e OffsetPosition) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(e.Offset-base))
	return binary.BigEndian.AppendUint32(dst, uint32(e.Position))
}

func appendTimeEntry(dst []byte, base ids.Offset, e TimestampOffset) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.Timestamp))
	return binary.BigEndian.AppendUint32(dst, uint32(e.Offset-base))
}

// LastTimestamp reads the timestamp of the last entry of a time index file. It returns 0 if the file
// is missing or ends with Kafka's padding.
func LastTimestamp(fsys vfs.FS, name string) (int64, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size < timeEntry {
		return 0, err
	}
	var b [timeEntry]byte
	_, err = f.ReadAt(b[:], size-size%timeEntry-timeEntry)
	return int64(binary.BigEndian.Uint64(b[:])), err
}
