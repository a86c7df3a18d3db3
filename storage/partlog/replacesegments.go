package partlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
)

// ErrChanged is returned to a cleaner if the log was truncated, or if segments were removed, lost or refilled, after
// the cleaner had listed the segments. The reader of a Slice gets it if a read fails after such a change.
var ErrChanged = errors.New("the log has changed since it was listed")

// SealedSegment is a segment that a cleaner may read and replace.
type SealedSegment struct {
	Base, Next ids.Offset // Next is the base offset of the following segment
	Size       int64
	// MaxTimestamp is in ms, and is the time of the last write if no record has a timestamp. It is read only if the
	// topic has a compaction lag, and is MaxInt64 otherwise.
	MaxTimestamp int64
	// Oldest is the timestamp of the first batch in ms if max.compaction.lag.ms is set,
	// else MaxTimestamp.
	Oldest int64
}

// Sealed is a list of a log's sealed segments at one point in time.
type Sealed struct {
	Segments   []SealedSegment
	generation int64
	refills    uint32 // see folder.refills
}

// Sealed lists all segments except the active segment. It releases the log's lock after each segment,
// so that appends do not wait long. If segments are removed in the meantime, the error is ErrChanged.
//
// The list is empty while records are missing: the cleaner would remove tombstones and markers that apply to them.
func (l *Log) Sealed() (Sealed, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := Sealed{generation: l.truncations, refills: l.dir.refills}
	segs := l.segs
	if len(l.defects.holes()) > 0 {
		return out, nil
	}
	for i := 0; i+1 < len(segs); i++ {
		if !l.segs.contains(segs[i]) || l.truncations != out.generation {
			return out, l.errf("list segments", ErrChanged)
		}
		s, err := l.describe(segs[i], segs[i+1].Base)
		if err != nil {
			return out, l.errf("list segments", err)
		}
		out.Segments = append(out.Segments, s)
		l.mu.Unlock() // lets appends run
		l.mu.Lock()
	}
	return out, nil
}

// describe returns a segment's description for a cleaner. Callers hold mu.
func (l *Log) describe(s *segment.Segment, next ids.Offset) (SealedSegment, error) {
	out, cfg := SealedSegment{Base: s.Base, Next: next, MaxTimestamp: math.MaxInt64}, l.config.Load()
	hasLag := cfg.MinCompactionLagMs > 0 || cfg.MaxCompactionLagMs != math.MaxInt64
	var err error
	if out.Size, err = s.Size(); err == nil && hasLag {
		out.MaxTimestamp, err = l.newest(s, cfg)
	}
	out.Oldest = out.MaxTimestamp
	if err == nil && cfg.MaxCompactionLagMs != math.MaxInt64 {
		out.Oldest, err = l.oldest(s, out.MaxTimestamp)
	}
	return out, err
}

// oldest returns the timestamp of a segment's first batch. If there is no such timestamp, it returns
// the argument `newest`.
func (l *Log) oldest(s *segment.Segment, newest int64) (int64, error) {
	defer l.unloadAgain(s, s.Loaded())
	first, err := s.FirstTimestamp()
	if first < 0 {
		first = newest
	}
	return first, err
}

// ActiveBase returns the base offset of the active segment, or the end offset if there is no segment.
// A cleaner can clean only the segments before this offset.
func (l *Log) ActiveBase() ids.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.segs.active(); s != nil {
		return s.Base
	}
	return l.end
}

// TruncationCount returns how often the log was truncated. If it changes, positions that
// were read before are invalid.
func (l *Log) TruncationCount() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncations
}

// OpenSegment opens a segment's log file for reading. The segment is given by its base offset. The
// caller must release the file.
func (l *Log) OpenSegment(base ids.Offset) (*segment.File, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, l.errf("open a segment", ErrClosed)
	}
	i := l.segs.floor(base)
	if i < 0 || l.segs[i].Base != base {
		return nil, l.errf("open a segment", ErrChanged)
	}
	l.markUsed()
	f, err := l.segs[i].Log()
	if err != nil {
		return nil, l.errf("open a segment", err)
	}
	return l.dir.sequential(f.Acquire(), sizeOf(l.segs[i])), nil
}

// CleanedDir returns the directory in which a cleaner writes its files. It is the log's directory, but
// all file names end with .cleaned.
func (l *Log) CleanedDir() *segment.Dir {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &segment.Dir{FS: l.dir.FS, Path: l.dir.Path, NameSuffix: segment.CleanedSuffix}
}

// Replace installs a cleaned segment in place of the segments from which it was made. The argument
// base is the base offset of the cleaned segment, and the last argument has the base offsets of the
// old segments. The files of the cleaned segment must be synced already. After a crash either the old
// segments or the cleaned segment exist; see finishSwaps. If the log has changed since Sealed listed
// its segments, the error is ErrChanged and the cleaned files are removed.
func (l *Log) Replace(was Sealed, base ids.Offset, old []ids.Offset) error {
	isCurrent := func() bool {
		return l.truncations == was.generation && l.dir.refills == was.refills && len(l.defects.holes()) == 0
	}
	return l.replace(replacement{base: base, old: old, suffix: segment.CleanedSuffix, isCurrent: isCurrent})
}

// replacement describes a new segment whose files are complete and synced. Its functions are called under wmu and mu.
type replacement struct {
	base   ids.Offset
	old    []ids.Offset // base offsets of the consecutive segments that it replaces
	suffix string       // of its files
	// isCurrent reports whether the log is still in the state for which the new segment was written.
	isCurrent func() bool
	// isNeedless reports whether the new segment must be discarded without an error. It may be nil.
	isNeedless func() bool
	// installed is called with the new segment before readers see it. It may be nil.
	installed func(*segment.Segment) error
}

func (l *Log) replace(r replacement) error {
	base, old := r.base, r.old
	l.mu.Lock()
	list := l.unlist(old[0], old[len(old)-1]+1)
	l.mu.Unlock()
	if err := list.write(); err != nil {
		return l.readFailed("replace segments", err)
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	first := slices.IndexFunc(l.segs, func(s *segment.Segment) bool { return s.Base == old[0] })
	if r.isNeedless != nil && r.isNeedless() {
		return l.dir.removeSuffixed(base, r.suffix)
	}
	if first < 0 || !r.isCurrent() || first+len(old) >= len(l.segs) || l.segs[first+len(old)-1].Base != old[len(old)-1] {
		return errors.Join(l.errf("replace segments", ErrChanged), l.dir.removeSuffixed(base, r.suffix))
	}
	l.mu.Unlock() // readers do not use these files, and wmu keeps the segments as they are
	err := l.dir.renameCleaned(base, r.suffix)
	l.mu.Lock()
	if err != nil { // the old segments are unchanged
		l.dir.fileCount++ // the names of the removed files may still be on disk, see namesDirty
		err = l.failUnlessTemporary("replace segments", err)
		return errors.Join(err, l.dir.removeSuffixed(base, r.suffix), l.dir.removeSuffixed(base, segment.SwapSuffix))
	}
	if err := l.swap(first, base, len(old), r.installed); err != nil {
		return l.fail("replace segments", err)
	}
	if _, err := l.dir.FS.Stat(l.dir.Path + "/" + segment.FileName(base, segment.TxnSuffix)); err == nil {
		l.segs[first].ExpectAborts()
	}
	if l.defects.forgetHoles() { // the log start had passed them
		return l.planList().write()
	}
	l.addToList(first, first+1)
	return nil
}

// renameCleaned gives the files of a cleaned segment the suffix .swap, durably.
func (d *folder) renameCleaned(base ids.Offset, suffix string) error {
	for i := len(segment.Suffixes) - 1; i >= 0; i-- {
		name := d.Path + "/" + segment.FileName(base, segment.Suffixes[i])
		if err := d.FS.Rename(name+suffix, name+segment.SwapSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.FS.SyncDir(d.Path)
}

func (l *Log) swap(first int, base ids.Offset, n int, installed func(*segment.Segment) error) error {
	now, files := l.env.Clock(), l.dir.fileCount
	for _, s := range l.segs[first : first+n] {
		if err := l.discard(s, now+l.config.Load().FileDeleteDelayMs, deletion.Compacted); err != nil {
			return err
		}
	}
	if err := l.syncEntries(); err != nil {
		return err
	}
	if n > 1 && l.dir.fileCount > files { // not durable yet, and after a power cut an old segment could overlap the new one
		if err := l.dir.FS.SyncDir(l.dir.Path); err != nil {
			return err
		}
	}
	if err := renameSwap(&l.dir.Dir, base); err != nil {
		return err
	}
	fresh := segment.ExistingVerified(&l.dir.Dir, base, now)
	segs := append([]*segment.Segment(nil), l.segs[:first]...)
	l.segs = append(append(segs, fresh), l.segs[first+n:]...)
	if installed != nil {
		if err := installed(fresh); l.rebuildIsFatal(err) {
			return err
		}
	}
	next := l.segs[first+1].Base // the snapshots between `base` and `next` belong to the merged segments and are removed
	if err := l.producers.dropSnapshots(func(off ids.Offset) bool { return off > base && off < next }); err != nil {
		return err
	}
	l.mu.Unlock() // the new segment can be read during the sync
	err := l.dir.FS.SyncDir(l.dir.Path)
	l.mu.Lock()
	if l.space.asShortage(err) != nil {
		l.dir.fileCount++ // see namesDirty
		return nil
	}
	return err
}
