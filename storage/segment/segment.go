package segment

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Suffixes of segment files.
const (
	LogSuffix      = ".log"
	IndexSuffix    = ".index"
	TimeSuffix     = ".timeindex"
	TxnSuffix      = ".txnindex"
	SnapshotSuffix = ".snapshot"
	DeletedSuffix  = ".deleted"
	CleanedSuffix  = ".cleaned"
	SwapSuffix     = ".swap"
)

// Suffixes lists the suffixes of a segment's own files, the log first.
var Suffixes = [...]string{LogSuffix, IndexSuffix, TimeSuffix, TxnSuffix}

// FileName returns Kafka's name for a file of a segment, or for a snapshot file: the base offset with
// 20 digits, followed by the suffix.
func FileName(base ids.Offset, suffix string) string { return fmt.Sprintf("%020d%s", base, suffix) }

// Dir is the directory that the segments of a log share. The owner updates Path when the
// directory is renamed.
type Dir struct {
	FS         vfs.FS
	Path       string
	NameSuffix string // appended to every file name; ".cleaned" while a cleaner writes
	Owner      Owner  // may be nil
}

// Owner is the log that uses a directory's segments.
type Owner interface {
	// SegmentGone is called if the log file of a segment does not exist. The operation fails with its result, unless that is nil.
	SegmentGone(*Segment) error
	// SegmentShortened is called if the log file had only fileSize bytes, which is less than the segment's size.
	SegmentShortened(s *Segment, fileSize int64)
	// SegmentUnreadable is called by Segment.ReadFailed.
	SegmentUnreadable(*Segment, error)
}

// ReadFailed gives the owner the error of a reader that holds the log file. Unlike the other methods, it must be called
// without the owner's lock. The segment may have left its log meanwhile.
func (s *Segment) ReadFailed(err error) {
	if s.dir.Owner != nil {
		s.dir.Owner.SegmentUnreadable(s, err)
	}
}

// explain returns the error of an operation that has used the name of the log file.
func (s *Segment) explain(err error) error {
	if s.dir.Owner != nil && errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(s.dir.Owner.SegmentGone(s), err)
	}
	return err
}

// Emptied forgets what is known of the files, after an empty log file has replaced the old one. It returns the old size,
// which is negative if it was not known.
func (s *Segment) Emptied() (size int64) {
	s.Unload()
	fresh, size := Existing(s.dir, s.Base, 0), s.size
	s.facts, s.indexState = fresh.facts, fresh.indexState
	return size
}

func (d *Dir) name(base ids.Offset, suffix string) string {
	return d.Path + "/" + FileName(base, suffix) + d.NameSuffix
}

// Segment is one segment of a log. Its files are opened and its indexes are read when they are first
// used. Unload closes the files and drops the indexes.
type Segment struct {
	Base ids.Offset
	dir  *Dir
	facts
	indexState
	Usage
	invalidations uint32  // see Invalidations
	loaded        *loaded // nil while unloaded
}

// facts holds values that are read from the files once and kept when the segment is unloaded.
type facts struct {
	size    int64           // valid bytes of the log file, or unknown
	max     TimestampOffset // largest timestamp and the last offset of its batch; Timestamp may be unknown
	first   int64           // largest timestamp of the first batch after any placeholders, -1 in an empty segment, unknown or onlyPlaceholders
	arrival int64           // see StoredArrival
}

// unknown is the value of a size or timestamp that was not read from the files yet.
const unknown = -2

// onlyPlaceholders is the first timestamp of a segment that has no other batches.
const onlyPlaceholders = -3

// Usage holds what the owner of a segment records about the segment.
type Usage struct {
	Created       int64 // ms, when the segment was created or opened; used to roll a segment without timestamps
	IsNew         bool  // this process has created the segment
	Active        bool  // batches are appended to this segment
	UsedSinceTick bool
	Unlisted      bool // the file is about to be removed or shortened, so the log's list of segments must not have it
}

// indexState says how far the index files can be relied on.
type indexState struct {
	// IndexFilesStale: the index files lack entries for batches in the log, and a clean
	// close must add them.
	IndexFilesStale bool
	// IndexesPartial: the log is damaged. The indexes and the largest timestamp cover only the part before
	// the damage.
	IndexesPartial bool
	newestVerified bool // see VerifyNewest
	rebuilt        bool // Reindex has rebuilt the index: if lookups still fail, the log is damaged
	// TxnIndex says what was checked of the transaction index.
	TxnIndex TxnIndexState
	// Recovered: the segment was recovered after a crash, which may have removed entries
	// from the transaction index.
	Recovered bool
	// hasMarkers: the offset index was missing and the log has transaction markers. If the transaction
	// index is missing too, it was lost.
	hasMarkers bool
	// noAborts: the transaction index is empty. A read of committed records asks all later segments, and must not open their files.
	noAborts bool
	// Aborts is the number of entries that the transaction index is known to have had. If the file has fewer, they were lost.
	Aborts int32
	// distantMax is the last result of DistantMax, perhaps that of an earlier process: the offset minus Base plus one, or 0.
	distantMax uint32
	// `synced` has a number for each index file: the file's size at the last sync by this process, plus
	// one. The number is 0 if this process has not synced the file, or has written to it since then.
	synced struct{ offsets, times uint32 }
}

// TxnIndexState says what was checked of a transaction index, which has no checksum. Each state
// includes the checks of the states before it.
type TxnIndexState uint8

// The states of a transaction index.
const (
	TxnIndexUnchecked TxnIndexState = iota
	TxnIndexMatches                 // every entry names a transaction that ends at the entry's last offset
	TxnIndexOrdered                 // a search may stop at the first entry whose last stable offset is at or after the end of the searched range
	TxnIndexComplete                // no entry is missing, as far as this can be checked
)

// loaded is what a segment holds in memory while it is in use.
type loaded struct {
	log      *File
	index    entries
	times    entries
	txns     []AbortedTxn
	hasTxn   bool // txns was read
	txnSaved int  // entries in the file
	// `last` is the position of the newest offset entry, or 0. The next entry is added for the first batch
	// that begins more than the index interval after this position.
	last     int64
	verified []verifiedRange // oldest first
}

// Existing returns a segment whose files exist. It does not open the files. `now` is the current time
// in ms.
func Existing(dir *Dir, base ids.Offset, now int64) *Segment {
	return &Segment{Base: base, dir: dir, facts: facts{size: unknown, max: TimestampOffset{unknown, base}, first: unknown}, Usage: Usage{Created: now}}
}

// ExistingVerified is like Existing, but for a segment whose log this process has just written. The
// largest timestamp of this segment needs no verification.
func ExistingVerified(dir *Dir, base ids.Offset, now int64) *Segment {
	s := Existing(dir, base, now)
	s.newestVerified = true
	return s
}

// Create creates the log file of a new segment. If the file exists, it is emptied. The index files are
// created by the first save. `preallocate` is the number of bytes to reserve, or 0. `now` is the
// current time in ms.
func Create(dir *Dir, base ids.Offset, now, preallocate int64) (*Segment, error) {
	f, err := openFile(dir.FS, dir.name(base, LogSuffix), os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return nil, err
	}
	if preallocate > 0 {
		if err := f.Allocate(preallocate); err != nil {
			f.Close()
			return nil, errors.Join(err, deletion.Remove(dir.FS, dir.name(base, LogSuffix), deletion.NoRecords))
		}
	}
	s := &Segment{Base: base, dir: dir, facts: facts{size: 0, max: TimestampOffset{-1, base}, first: -1}, Usage: Usage{Created: now}, loaded: &loaded{log: f, hasTxn: true}}
	s.TxnIndex, s.newestVerified, s.IsNew = TxnIndexComplete, true, true
	s.loaded.index.reset()
	s.loaded.times.reset()
	return s, nil
}

func (s *Segment) name(suffix string) string { return s.dir.name(s.Base, suffix) }

// Path returns the name of the log file.
func (s *Segment) Path() string { return s.name(LogSuffix) }

func (s *Segment) ensureLoaded() *loaded {
	if s.loaded == nil {
		s.loaded = &loaded{}
	}
	return s.loaded
}

// Size returns the number of valid bytes in the log file.
func (s *Segment) Size() (int64, error) {
	if s.size == unknown {
		st, err := s.dir.FS.Stat(s.Path())
		if err != nil {
			return 0, s.explain(err)
		}
		s.size = st.Size
	}
	return s.size, nil
}

// FileSize returns the length of the log file, or Size if that cannot be read. The operation that follows reports errors.
func (s *Segment) FileSize() int64 {
	f, err := s.Log()
	if err != nil {
		return s.size
	}
	size, err := f.Size()
	if err != nil {
		return s.size
	}
	return size
}

// ModTime returns the modification time of the log file in ms.
func (s *Segment) ModTime() (int64, error) {
	st, err := s.dir.FS.Stat(s.Path())
	return st.ModTime.UnixMilli(), s.explain(err)
}

// Arrival returns the time, in ms, by which the segment had all its records: the earlier of ModTime and StoredArrival.
func (s *Segment) Arrival() (int64, error) {
	written, err := s.ModTime()
	return min(written, cmp.Or(s.arrival, written)), err
}

// StoredArrival returns the argument of StoreArrival, or 0 if a batch was appended since.
func (s *Segment) StoredArrival() int64 { return s.arrival }

// StoreArrival records the arrival of the segment's present records.
func (s *Segment) StoreArrival(ms int64) { s.arrival = ms }

// Save writes the index entries that are only in memory. If sync is set, Save also makes the log and
// the indexes durable. If sealed is set, Save first adds the final entry to the time index.
func (s *Segment) Save(sync, sealed bool) error {
	if sync && s.loaded != nil && s.loaded.log != nil {
		if err := s.loaded.log.Sync(); err != nil {
			return err
		}
	}
	return s.SaveIndexes(sync, sealed)
}

// SaveIndexes is like Save, but does not sync the log file. It is for a segment whose log is already
// durable: another sync would make the disk flush its cache without need.
func (s *Segment) SaveIndexes(sync, sealed bool) error {
	h := s.loaded
	if h == nil {
		return nil
	}
	if sync {
		s.IndexFilesStale = false
	}
	if sealed && h.times.loaded && s.max.Timestamp != unknown {
		s.seal()
	}
	if h.index.needsSave(sync) {
		if err := h.index.save(s.dir.FS, s.name(IndexSuffix), sync, &s.synced.offsets); err != nil {
			return err
		}
	}
	if h.times.needsSave(sync) {
		if err := h.times.save(s.dir.FS, s.name(TimeSuffix), sync, &s.synced.times); err != nil {
			return err
		}
	}
	if err := s.SaveTxns(); err != nil || !sync || len(h.txns) == 0 {
		return err
	}
	return s.SyncTxns()
}

// Trim removes preallocated space from the end of the file, without a sync. It reports whether there was any.
func (s *Segment) Trim() (bool, error) {
	f, err := s.Log()
	if err != nil {
		return false, err
	}
	size, err := f.Size()
	if err != nil || size == s.size {
		return false, err
	}
	before, statErr := s.dir.FS.Stat(s.Path())
	err = deletion.Truncate(f, s.size, deletion.NoRecords)
	if err == nil && statErr == nil {
		_ = s.dir.FS.SetModTime(s.Path(), before.ModTime) // a later time only postpones the retention
	}
	if size < s.size && s.dir.Owner != nil {
		s.dir.Owner.SegmentShortened(s, size)
	}
	return true, err
}

// UnsyncedIndexes returns the names of the index files that may have entries which are not durable.
func (s *Segment) UnsyncedIndexes() (names []string) {
	h := s.loaded
	if h == nil {
		return nil
	}
	if h.index.loaded && !h.index.synced {
		names = append(names, s.name(IndexSuffix))
	}
	if h.times.loaded && !h.times.synced {
		names = append(names, s.name(TimeSuffix))
	}
	if len(h.txns) > 0 {
		names = append(names, s.name(TxnSuffix))
	}
	return names
}

// IndexesSynced records that the files which UnsyncedIndexes has returned were synced, and not changed since.
func (s *Segment) IndexesSynced() {
	h := s.loaded
	if h == nil {
		return
	}
	s.IndexFilesStale = false
	if h.index.loaded {
		h.index.synced, s.synced.offsets = true, uint32(len(h.index.buf))+1
	}
	if h.times.loaded {
		h.times.synced, s.synced.times = true, uint32(len(h.times.buf))+1
	}
}

// HasUnsavedIndexes reports whether the index files lack entries that are in memory.
func (s *Segment) HasUnsavedIndexes() bool {
	h := s.loaded
	return h != nil && (h.index.saved < len(h.index.buf) || h.times.saved < len(h.times.buf) || h.txnSaved < len(h.txns))
}

// Unload closes the files and drops the indexes. Entries that were not saved are lost.
func (s *Segment) Unload() {
	if s.loaded != nil && s.loaded.log != nil {
		if f := s.pooled(); f != nil && s.loaded.log.shared() {
			f.Pin() // the file may be renamed or removed while its readers continue
		}
		s.loaded.log.Release()
	}
	s.loaded, s.Active = nil, false
}

// Loaded reports whether the segment has open files or indexes in memory.
func (s *Segment) Loaded() bool { return s.loaded != nil }
