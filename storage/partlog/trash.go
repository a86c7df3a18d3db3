package partlog

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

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
	l.segs, l.hints, l.detached = slices.Clone(l.segs[n:]), nil, d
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
	l.detached = nil
	l.addTrash(now+l.config.Load().FileDeleteDelayMs, d.bases...)
	if FilesRanOut(d.err) {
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
		if err := vfs.SyncFile(d.dir.FS, name); err != nil && !errors.Is(err, fs.ErrNotExist) && !FilesRanOut(err) {
			return err
		}
	}
	if d.keptNew {
		if err := d.dir.FS.SyncDir(d.dir.Path); err != nil && !FilesRanOut(err) {
			return err
		}
	}
	for _, off := range d.snapshots {
		if err := deletion.Remove(d.dir.FS, d.dir.Path+"/"+segment.FileName(off, segment.SnapshotSuffix), deletion.NoRecords); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	for _, base := range d.bases {
		if err := segment.MarkDeleted(&d.dir, base, d.why); err != nil {
			return err
		}
	}
	return d.dir.FS.SyncDir(d.dir.Path)
}

// awaitDetached waits until retention has renamed the files of its segments. Callers hold mu.
func (l *Log) awaitDetached() {
	if l.detached != nil {
		<-l.detached.renamed
	}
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
	for _, base := range bases {
		l.trash = append(l.trash, trashed{base, at})
	}
	if !l.closed {
		l.markInUse()
	}
}

// emptyTrash removes the .deleted files that are due. Callers hold no lock. If the directory is renamed meanwhile,
// the files remain until the log is opened again.
func (l *Log) emptyTrash(now int64) error {
	l.mu.Lock()
	var due []ids.Offset
	l.trash = slices.DeleteFunc(l.trash, func(d trashed) bool {
		if d.at <= now {
			due = append(due, d.base)
		}
		return d.at <= now
	})
	if len(l.trash) == 0 {
		l.trash = nil
	}
	dir := l.dir.Dir
	l.mu.Unlock()
	var errs []error
	for _, base := range due {
		errs = append(errs, segment.Remove(&dir, base, segment.DeletedSuffix, deletion.Marked))
	}
	return errors.Join(errs...)
}
