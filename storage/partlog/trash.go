package partlog

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// BusyPauseMs is the time until the next attempt to remove trash that a program has open.
const BusyPauseMs = 10_000

// skippedDelayMs is the part of file.delete.delay.ms that a nearly full disk skips. It is the default, because a longer
// delay is an operator's protection against mistakes.
const skippedDelayMs = 60_000

// trash has the segments that have left a log, until their files are removed. It is guarded by Log.mu. Its methods accept nil.
type trash struct {
	detached *detached // nil unless retention is renaming files
	files    []trashed
}

// renaming returns the segments whose files retention is renaming, or nil.
func (t *trash) renaming() *detached {
	if t == nil {
		return nil
	}
	return t.detached
}

// awaitRenamed waits until retention has renamed the files of its segments.
func (t *trash) awaitRenamed() {
	if d := t.renaming(); d != nil {
		<-d.renamed
	}
}

// due returns the base offsets of the segments whose files may be removed at a time in ms.
func (t *trash) due(now int64) (bases []ids.Offset) {
	if t == nil {
		return nil
	}
	for _, f := range t.files {
		if f.at <= now {
			bases = append(bases, f.base)
		}
	}
	return bases
}

// trashed is a segment whose files were renamed to .deleted. Tick removes them at a time in ms.
type trashed struct {
	base ids.Offset
	at   int64
}

// detached holds the oldest segments after retention has removed them from the log, while their files still have their
// names. A crash would bring these segments back.
type detached struct {
	dir       segment.Dir
	bases     []ids.Offset
	why       deletion.Reason
	snapshots []ids.Offset
	list      listUpdate
	// kept names the snapshot at the new local start and the recent batches, which must be durable first. They alone know the producers
	// of the removed records, and no flush syncs them if the roll was at the recovery point.
	kept    []string
	keptNew bool // their names may not be durable either
	// unflushed: the segments have batches after the recovery point. If they came back incomplete, a recovery would remove
	// all later segments. So a flush must wait until the files are renamed.
	unflushed bool
	renamed   chan struct{} // closed when the renaming has ended; this needs no lock of the log
	err       error         // valid when `renamed` is closed
}

// detachFront removes the first n segments from the log. Callers hold wmu and mu.
func (l *Log) detachFront(n int) *detached {
	d := &detached{dir: l.dir.Dir, why: deletion.Retention, renamed: make(chan struct{})}
	for _, s := range l.segs[:n] {
		s.Unload()
		l.defects.forgetDamage(s, 0)
		d.bases = append(d.bases, s.Base)
	}
	l.segs, l.hints = slices.Clone(l.segs[n:]), nil
	l.trash = cmp.Or(l.trash, &trash{})
	l.trash.detached = d
	first := l.end
	if len(l.segs) > 0 {
		first = l.segs[0].Base
	}
	l.defects.forgetHoles()
	d.list = l.planList()
	if first > l.start {
		l.moveStart(first)
	}
	if l.logStart < first { // remote storage has the records
		d.why = deletion.Copied
	}
	d.unflushed = l.recovered < first
	if slices.Contains(l.producers.snapshots, first) {
		d.kept, d.keptNew = []string{l.dir.snapshotName(first), l.dir.recentName()}, l.dir.namesDirty()
	}
	// The newest snapshot before the new start is kept: the batches alone do not have the whole producer state.
	if later, _ := slices.BinarySearch(l.producers.snapshots, first+1); later > 1 {
		d.snapshots, l.producers.snapshots = l.producers.snapshots[:later-1], slices.Clone(l.producers.snapshots[later-1:])
	}
	return d
}

// discardDetached renames the files of detached segments to .deleted, durably. Callers hold no lock.
func (l *Log) discardDetached(d *detached, now int64) error {
	d.err = d.rename()
	close(d.renamed)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trash.detached = nil
	l.addTrash(now+l.config.Load().FileDeleteDelayMs, d.bases...)
	if vfs.RanOut(d.err) {
		l.dir.fileCount++ // only the sync opens a file; see namesDirty
	} else if d.err != nil {
		return l.fail("delete a segment", d.err)
	}
	return nil
}

func (d *detached) rename() error {
	if err := d.list.write(); err != nil {
		return err
	}
	for _, name := range d.kept {
		// A truncation may have removed the file. A lack of descriptors must not keep the segments, which have left the log.
		if err := vfs.SyncFile(d.dir.FS, name); err != nil && !errors.Is(err, fs.ErrNotExist) && !vfs.Unavailable(err) {
			return err
		}
	}
	if d.keptNew {
		if err := d.dir.FS.SyncDir(d.dir.Path); err != nil && !vfs.Unavailable(err) {
			return err
		}
	}
	for _, off := range d.snapshots {
		if err := deletion.Remove(d.dir.FS, d.dir.Path+"/"+segment.FileName(off, segment.SnapshotSuffix), deletion.NoRecords); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for i, base := range d.bases {
		if i > 0 && d.unflushed { // if only a later rename survived a power cut, the recovery would end the log at that gap
			if err := d.dir.FS.SyncDir(d.dir.Path); err != nil && !vfs.Unavailable(err) {
				return err
			}
		}
		if err := segment.MarkDeleted(&d.dir, base, d.why); err != nil {
			return err
		}
	}
	return d.dir.FS.SyncDir(d.dir.Path)
}

// discard renames the files of a segment to .deleted, because removing a large file takes long. Tick removes them at the
// given time. The caller removes the segment from l.segs and syncs the directory. Callers hold wmu and mu.
func (l *Log) discard(s *segment.Segment, at int64, why deletion.Reason) error {
	s.Unload()
	l.hints = nil
	l.defects.forgetDamage(s, 0)
	l.addTrash(at, s.Base)
	return segment.MarkDeleted(&l.dir.Dir, s.Base, why)
}

// addTrash records segments whose .deleted files must be removed. Callers hold mu.
func (l *Log) addTrash(at int64, bases ...ids.Offset) {
	l.trash = cmp.Or(l.trash, &trash{})
	for _, base := range bases {
		l.trash.files = append(l.trash.files, trashed{base, at})
	}
	if !l.closed {
		l.markInUse()
	}
}

// trashTime returns the time up to which the trash is due.
func (r *DiskSpace) trashTime(now int64) int64 {
	if r != nil && r.NearlyFull.Load() {
		return now + skippedDelayMs
	}
	return now
}

// emptyTrash removes the .deleted files that are due. Callers hold no lock. If the directory is renamed meanwhile,
// the files remain until the log is opened again.
func (l *Log) emptyTrash(now int64) error {
	now = l.space.trashTime(now)
	l.mu.Lock()
	due := l.trash.due(now)
	if t := l.trash; t != nil {
		t.files = slices.DeleteFunc(t.files, func(f trashed) bool { return f.at <= now })
		if len(t.files) == 0 && t.detached == nil {
			l.trash = nil
		}
	}
	dir := l.dir.Dir
	l.mu.Unlock()
	var errs []error
	for _, base := range due {
		err := segment.Remove(&dir, base, segment.DeletedSuffix, deletion.Marked)
		if errors.Is(err, vfs.ErrBusy) {
			l.mu.Lock()
			l.addTrash(now+BusyPauseMs, base)
			l.mu.Unlock()
			continue
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
