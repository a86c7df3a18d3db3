package partlog

import (
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/storage/segment"
)

// Saving is a flush that leaves the files of a log as Kafka does after a clean shutdown: a producer snapshot at the end offset,
// trimmed files and complete indexes. It has steps, so that many logs can share two syncs of their file system:
//
//	BeginSave, Write, sync, Rename, sync, End
//
// Appends and reads continue meanwhile. Other flushes of the log wait until End is called.
type Saving struct {
	l      *Log
	job    *flushJob
	active *segment.Segment
	err    error
	damage error // a damaged batch hides the producer state, so there is no snapshot
}

// BeginSave writes the snapshot and the indexes without a sync. If the result is not nil, the caller must call End.
func (l *Log) BeginSave() (*Saving, error) {
	l.flushMu.Lock()
	s, err := l.planSave()
	if s == nil {
		l.flushMu.Unlock()
	}
	return s, err
}

// planSave returns nil if all files are complete and durable.
func (l *Log) planSave() (*Saving, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || !l.dir.exists || l.complete() {
		return nil, err
	}
	used := l.used
	defer func() { l.used = used }() // loading the producer state is no use of the log
	if _, err := l.activeForAppend(l.config.Load()); err != nil {
		return nil, err
	}
	damage := l.producers.takeSnapshot(l.end)
	if damage != nil && !errors.Is(damage, ErrCorrupt) {
		return nil, damage
	}
	var indexes []string
	for _, s := range l.segs {
		if err := completeFiles(s, l.Config().IndexIntervalBytes); err != nil && !errors.Is(err, ErrMissing) {
			return nil, l.failUnlessTemporary("save an index", err)
		}
		indexes = append(indexes, s.UnsyncedIndexes()...)
	}
	l.listActive()
	job, err := l.newFlushJob()
	if err != nil {
		return nil, err
	}
	if name := l.dir.snapshotName(l.end); !slices.Contains(job.others, name) {
		job.others = append(job.others, name)
	}
	job.others, job.names = append(job.others, indexes...), true
	slices.Sort(job.others)
	job.others = slices.Compact(job.others) // the flush has some of the indexes already
	return &Saving{l: l, job: job, active: l.segs.active(), damage: damage}, nil
}

// complete reports whether the files are as after a clean shutdown. A leader epoch without records need not be saved.
// Callers hold mu.
func (l *Log) complete() bool {
	if n := len(l.producers.snapshots); l.producers.state != nil && l.end > 0 && (n == 0 || l.producers.snapshots[n-1] < l.end) {
		return false
	}
	return l.untouched && l.recovered == l.end && !(l.epochsDirty && l.epochsRebuilt) &&
		!slices.ContainsFunc(l.segs, func(s *segment.Segment) bool { return s.IndexFilesStale || s.HasUnsavedIndexes() })
}

// completeFiles trims a segment and writes its indexes, without a sync. Callers hold wmu and mu.
func completeFiles(s *segment.Segment, indexInterval int32) error {
	if s.IndexFilesStale {
		if err := s.Activate(indexInterval); err != nil {
			return err
		}
	}
	if s.Active { // preallocated space would be read as batches when the segment is opened again
		if _, err := s.Trim(); err != nil {
			return err
		}
	}
	return s.SaveIndexes(false, true)
}

// Write writes the leader epochs to a temporary file, without a sync.
func (s *Saving) Write() {
	if s.err = s.job.awaitRetention(); s.err == nil && s.job.epochs != nil {
		s.err = s.job.writeEpochs(false)
	}
}

// Rename gives the file of Write its name. The file must be durable.
func (s *Saving) Rename() {
	if s.err == nil && s.job.epochs != nil {
		s.err = s.job.installEpochs()
	}
}

// End raises the recovery point, unless a step has failed. The argument is the error of the syncs.
func (s *Saving) End(synced error) error {
	l := s.l
	defer l.flushMu.Unlock()
	if err := l.endFlush(s.job, errors.Join(s.err, synced)); err != nil {
		return err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	sameRecords := l.end == s.job.end && l.truncations == s.job.generation
	if l.recovered < l.end || !sameRecords || l.segs.active() != s.active { // the log was changed in the meantime
		return l.producers.dropStraySnapshots()
	}
	l.untouched = s.damage == nil
	l.dir.createdSynced.Store(l.dir.created.Load() + 1)
	for _, seg := range l.segs {
		if seg.Loaded() && !seg.HasUnsavedIndexes() {
			seg.IndexesSynced()
		}
	}
	return errors.Join(s.damage, l.producers.dropStraySnapshots())
}

// save does the steps of a Saving for one log, and syncs each file.
func (l *Log) save() error {
	for {
		s, err := l.BeginSave()
		if s == nil {
			return err
		}
		if err := s.End(s.job.run()); err != errRenamed {
			return err
		}
	}
}

// SaveIfGrown saves the log if its active segment has grown by minBytes since the last save, and reports whether it has
// tried. A recovery reads only what follows a save. A preallocated segment is left alone, because a save would trim it.
func (l *Log) SaveIfGrown(minBytes int64) (bool, error) {
	l.mu.Lock()
	due := l.usable() == nil && !l.Config().Preallocate && l.producers.bytesAfterSnapshot() >= minBytes
	l.mu.Unlock()
	if !due {
		return false, nil
	}
	return true, l.save()
}

// Idle reports whether the log is in use, but was not used for the given time, in ms.
func (l *Log) Idle(now, idle int64) bool {
	if !l.inUse.Load() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.closed && l.failed == nil && !l.used && max(now-l.lastUse, l.lastUse-now) >= idle
}

// Unsaved reports whether CloseIdle or a clean Close would write files.
func (l *Log) Unsaved() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usable() == nil && l.dir.exists && !l.complete()
}

// CloseIdle closes a log that was not used for the given time, in ms: it saves the log, and releases files and memory.
// It reports whether it closed the log. The next use loads everything again.
//
// The producer state is kept while a transaction is undecided, that is, until the high watermark has passed the
// transaction's marker.
func (l *Log) CloseIdle(now, idle int64) (bool, error) {
	if !l.Idle(now, idle) {
		return false, nil
	}
	err := l.save()
	damaged := errors.Is(err, ErrCorrupt) // it was reported, and another attempt would fail too
	if err != nil && !damaged {
		return false, err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.failed != nil || l.used || l.dir.exists && !l.complete() && !(damaged && l.recovered == l.end) {
		return false, nil
	}
	l.producers.release()
	l.releaseList()
	l.unloadAll()
	l.inUse.Store(l.trash != nil && len(l.trash.files) > 0)
	return true, nil
}

// Close closes the log. If clean is true, it first saves the log; see Saving. If clean is false, it
// writes nothing, as if the process had been killed.
func (l *Log) Close(clean bool) error {
	var err error
	if clean && l.Unsaved() {
		err = l.save()
	}
	if clean {
		err = errors.Join(err, l.updateList())
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.producers.count()
	l.trash.awaitRenamed()
	l.withListFile(func(list *segmentList) { list.closed = true })
	l.unloadAll()
	return err
}
