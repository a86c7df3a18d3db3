package partlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A replacement puts one new segment in the place of consecutive sealed segments. The cleaner and Refill use it.
//
// Invariants:
//   - The new segment has the base offset of the first old one. The active segment is never replaced.
//   - The new files are synced before the first old file is renamed.
//   - A read finds the old segments or the new one, never both. A reader that holds an old file can finish.
//   - The new segment is installed only if the log is still in the state for which it was written (isCurrent).
//     So a cleaning neither undoes a truncation or a refill, nor hides a hole.
//   - SegmentListFile lists no old segment as complete while the files change. Open would report a hole otherwise.
//
// Locks: steps 1 and 2 write without a lock of the log, so the log may change in any way until step 3 checks it. From
// step 3 on, wmu is held, so nothing else changes l.segs or the directory's path. mu is held too, except in steps 4
// and 7: readers continue during those syncs.
//
//	step                                                after a crash, Open
//	1. The caller writes and syncs the .cleaned files.  removes them
//	2. The old segments leave the list, durably.        lists them again
//	3. The log is checked. Nothing is written.
//	4. The new files are renamed to .swap, the .log     keeps the old segments; it may also continue with
//	   file last. The directory is synced.              step 5 once the .log.swap file exists
//	5. The old files are renamed to .deleted. The       removes the old segments that the new one overlaps,
//	   directory is synced.                             and continues with step 6
//	6. The new files lose .swap, the .log file last.    renames the rest, or rebuilds the indexes
//	   l.segs changes, and snapshots inside the new
//	   segment are removed.
//	7. The directory is synced.                         finds the new segment
//	8. The new segment enters the list.                 lists it
//
// finishswap.go implements the right column. A rejection in step 3, or a shortage up to step 4, leaves the old segments
// in the log, although not in the list. Other errors from step 4 on stop the log. The exceptions are a sync that a
// shortage postpones, and the errors that rebuildIsFatal tolerates.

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
func (l *Log) CleanedDir() *segment.Dir { return l.dirOf(segment.CleanedSuffix) }

// dirOf returns the log's directory for files whose names end with a suffix.
func (l *Log) dirOf(suffix string) *segment.Dir {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &segment.Dir{FS: l.dir.FS, Path: l.dir.Path, NameSuffix: suffix}
}

// Replace installs a cleaned segment in place of the segments with the base offsets `old`. Its own base offset is
// old[0], and its files must be synced. If the log has changed since Sealed listed its segments, the error is
// ErrChanged and the cleaned files are removed.
func (l *Log) Replace(was Sealed, base ids.Offset, old []ids.Offset) error {
	invariant.Check(base == old[0], "%s: the segment at %d replaces those from %d on", l.tp, base, old[0])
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

// replace takes the steps 2 to 8.
func (l *Log) replace(r replacement) error {
	const op = "replace segments"
	l.mu.Lock()
	list := l.unlist(r.base, r.old[len(r.old)-1]+1)
	l.mu.Unlock()
	if err := list.write(); err != nil {
		return l.readFailed(op, err)
	}

	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if list.omitsHole() { // Open needs the hole's entry to finish a refill
		return errors.Join(l.errf(op, ErrFileUnavailable), l.dir.removeSuffixed(r.base, r.suffix))
	}
	if r.isNeedless != nil && r.isNeedless() {
		return l.dir.removeSuffixed(r.base, r.suffix)
	}
	first, found := l.segs.findSealed(r.old)
	if !found || !r.isCurrent() {
		return errors.Join(l.errf(op, ErrChanged), l.dir.removeSuffixed(r.base, r.suffix))
	}

	if err := l.withoutMu(func() error { return l.dir.renameToSwap(r.base, r.suffix) }); err != nil {
		l.dir.fileCount++ // the names of the removed files may still be on disk, see namesDirty
		err = l.failUnlessTemporary(op, err)
		return errors.Join(err, l.dir.removeSuffixed(r.base, r.suffix), l.dir.removeSuffixed(r.base, segment.SwapSuffix))
	}
	now := l.env.Clock()
	if err := l.discardReplaced(l.segs[first:first+len(r.old)], now); err != nil {
		return l.fail(op, err)
	}
	if err := l.installNew(r, first, now); err != nil {
		return l.fail(op, err)
	}
	err := l.withoutMu(func() error { return l.dir.FS.SyncDir(l.dir.Path) })
	if l.space.asShortage(err) != nil {
		l.dir.fileCount++ // see namesDirty
	} else if err != nil {
		return l.fail(op, err)
	}
	return l.listNew(first)
}

// withoutMu releases mu while it calls f. Callers hold wmu and mu.
func (l *Log) withoutMu(f func() error) error {
	l.mu.Unlock()
	defer l.mu.Lock()
	return f()
}

// findSealed returns the index of the segment at bases[0], and whether the given segments are still there and sealed.
func (all segments) findSealed(bases []ids.Offset) (first int, found bool) {
	first = slices.IndexFunc(all, func(s *segment.Segment) bool { return s.Base == bases[0] })
	last := first + len(bases) - 1
	return first, first >= 0 && last+1 < len(all) && all[last].Base == bases[len(bases)-1]
}

// renameToSwap is step 4. The files of the new segment end with `suffix`.
func (d *folder) renameToSwap(base ids.Offset, suffix string) error {
	for _, kind := range slices.Backward(segment.Suffixes[:]) {
		name := d.Path + "/" + segment.FileName(base, kind)
		if err := d.FS.Rename(name+suffix, name+segment.SwapSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return d.FS.SyncDir(d.Path)
}

// discardReplaced is step 5. Its sync may be postponed only for a single segment. Otherwise a power cut could bring
// back an old segment that overlaps the new one.
func (l *Log) discardReplaced(old segments, now int64) error {
	files := l.dir.fileCount
	for _, s := range old {
		if err := l.discard(s, now+l.config.Load().FileDeleteDelayMs, deletion.Compacted); err != nil {
			return err
		}
	}
	if err := l.syncEntries(); err != nil {
		return err
	}
	if isPostponed := l.dir.fileCount > files; isPostponed && len(old) > 1 {
		return l.dir.FS.SyncDir(l.dir.Path)
	}
	return nil
}

// installNew is step 6. The old segments begin at the index `first` of l.segs.
func (l *Log) installNew(r replacement, first int, now int64) error {
	if err := renameSwap(&l.dir.Dir, r.base); err != nil {
		return err
	}
	fresh := segment.ExistingVerified(&l.dir.Dir, r.base, now)
	l.segs = slices.Concat(l.segs[:first], segments{fresh}, l.segs[first+len(r.old):])
	if r.installed != nil {
		if err := r.installed(fresh); l.rebuildIsFatal(err) {
			return err
		}
	}
	next := l.segs[first+1].Base
	return l.producers.dropSnapshots(func(off ids.Offset) bool { return r.base < off && off < next })
}

// listNew is step 8, for the segment with the index i.
func (l *Log) listNew(i int) error {
	s := l.segs[i]
	if _, err := l.dir.FS.Stat(l.dir.Path + "/" + segment.FileName(s.Base, segment.TxnSuffix)); err == nil {
		s.ExpectAborts()
	}
	if l.defects.forgetHoles() { // a merged segment had a hole before the local start, or was lost during step 4
		return l.planList().write()
	}
	l.addToList(i, i+1)
	return nil
}
