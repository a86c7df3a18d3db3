package logdir

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// A partition is removed in three steps:
//
//  1. RemovePartition forgets it in memory. This needs neither the disk nor a lock of the log.
//  2. FinishRemovals closes the logs, renames their directories and syncs each log directory once.
//  3. Tick removes the files after file.delete.delay.ms, unless the topic can return (waiting.go).
//
// A new partition of the same name is opened only after step 2. After a crash before step 2, the next process
// finds a directory with a topic id that the metadata does not have. It deletes the directory if the metadata log still
// has the record of the deletion (evidence.go).

// removal is a partition's directory that must be renamed.
type removal struct {
	tp        ids.TopicPartition
	path      string       // may be "" if the log is open, or if the partition has no directory
	log       *partlog.Log // nil if the log is not open
	evidence  []Evidence   // without a match, the directory becomes stray
	original  bool         // it is not the copy of a move
	watermark ids.Offset
}

// RemoveNow is RemovePartition without new evidence, and renames the directories before it returns.
func (s *Set) RemoveNow(partitions ...ids.TopicPartition) error {
	for _, tp := range partitions {
		s.RemovePartition(tp)
	}
	for _, tp := range partitions {
		if err := s.finishRemovalOf(tp, s.finishRemovalsIn); err != nil {
			return err
		}
	}
	return nil
}

// RemovePartition removes a partition and its copy from the set. Their directories are deleted if the given or earlier
// evidence matches them, and become stray otherwise. It does no I/O: the caller must call FinishRemovals soon.
func (s *Set) RemovePartition(tp ids.TopicPartition, evidence ...Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	evidence = slices.Concat(evidence, s.evidence[tp])
	delete(s.evidence, tp)
	d, log := s.found[tp], (*partlog.Log)(nil)
	if e := s.logs[tp]; e != nil {
		d, log = e.dir, e.log
	}
	if d != nil {
		if _, saved := s.watermark[tp]; saved || d.savesWatermarks {
			s.deleted[tp] = d
		}
		s.queueRemoval(d, removal{tp, d.Path + "/" + tp.String(), log, evidence, true, s.watermark[tp]})
	} else if s.Waiting.isEmpty(tp, evidence) {
		s.dirs[0].partitions.Add(1)
		s.queueRemoval(s.dirs[0], removal{tp: tp, evidence: evidence[:1], original: true})
	}
	if f := s.futures[tp]; f != nil {
		s.queueRemoval(f.dir, removal{tp: tp, path: f.path, log: f.log, evidence: evidence})
	}
	delete(s.logs, tp)
	delete(s.found, tp)
	delete(s.futures, tp)
	delete(s.watermark, tp)
	delete(s.preferred, tp)
}

// queueRemoval adds r to the removals of d. Callers hold s.mu.
func (s *Set) queueRemoval(d *Dir, r removal) {
	d.partitions.Add(-1)
	d.removals = append(d.removals, r)
	s.removing[r.tp] = append(s.removing[r.tp], d)
}

// FinishRemovals renames the directories of the deleted partitions, durably. The log directories do not wait for each other.
func (s *Set) FinishRemovals() error {
	dirs := s.OnlineDirs()
	s.mu.Lock()
	dirs = slices.DeleteFunc(dirs, func(d *Dir) bool { return len(d.removals) == 0 })
	s.mu.Unlock()
	errs := make([]error, len(dirs))
	parallel(len(dirs), len(dirs), func(i int) { errs[i] = s.finishRemovalsIn(dirs[i]) })
	return errors.Join(errs...)
}

// finishRemovalOf returns when no directory of a deleted partition has the name tp, or if that is not possible now.
func (s *Set) finishRemovalOf(tp ids.TopicPartition, finishIn func(*Dir) error) error {
	s.mu.Lock()
	dirs := slices.Clone(s.removing[tp])
	s.mu.Unlock()
	for _, d := range dirs {
		if d.Err() != nil {
			continue
		}
		if err := finishIn(d); err != nil {
			return err
		}
	}
	return nil
}

// freeName is finishRemovalOf for a partition that is being opened. A request waits for it, and may also be for other disks.
func (s *Set) freeName(tp ids.TopicPartition) error {
	return s.finishRemovalOf(tp, func(d *Dir) error {
		return s.unlessStalled(d, func() error { return s.finishRemovalsIn(d) })
	})
}

// finishRemovalsIn does the queued removals of d. A removal stays in the queue until it has succeeded.
func (s *Set) finishRemovalsIn(d *Dir) error {
	d.removalMu.Lock()
	defer d.removalMu.Unlock()
	s.mu.Lock()
	list := d.removals // others only append
	s.mu.Unlock()
	if len(list) == 0 {
		return nil
	}
	names := make([]ids.TopicPartition, len(list))
	for i, r := range list {
		names[i] = r.tp
		if r.log != nil {
			if len(r.evidence) == 0 {
				_ = r.log.Flush() // the operator may bring the directory back; it is kept also without the flush
			}
			_ = r.log.Close(false) // it writes nothing, so it cannot fail
			s.inUse.remove(r.log)
		}
	}
	done, err := s.renameAll(d, list)
	err = errors.Join(err, d.forgetCleaner(names[:done]...))
	s.mu.Lock()
	d.removals = append([]removal(nil), d.removals[done:]...)
	for _, tp := range names[:done] {
		i := slices.Index(s.removing[tp], d)
		if s.removing[tp] = slices.Delete(s.removing[tp], i, i+1); len(s.removing[tp]) == 0 {
			delete(s.removing, tp)
		}
	}
	s.mu.Unlock()
	if err == nil {
		return nil
	}
	if ioFailure(err) {
		s.FailDir(d, err)
	}
	return fmt.Errorf("remove partitions from %s: %w", d.Path, err)
}

// renameAll renames directories of partitions and makes the new names durable. It returns how many it has renamed.
// Tick later removes those with deleteSuffix.
func (s *Set) renameAll(d *Dir, list []removal) (done int, err error) {
	var removed []trash
	var renames []Removed
	reasons, kept := make([]deletion.Reason, len(list)), make([]*waitingLog, len(list))
	var lines []*waitingLog
	for i := range list {
		reasons[i] = list[i].reason(d.fs)
		if kept[i] = s.Waiting.keep(d, &list[i], reasons[i]); kept[i] != nil {
			reasons[i], lines = deletion.TopicDeleted, append(lines, kept[i])
		}
	}
	if len(lines) > 0 {
		if err := s.Waiting.save(d, lines); err != nil {
			return 0, err
		}
	}
	for i, r := range list {
		why, suffix, waits := reasons[i], deleteSuffix, kept[i] != nil
		if why == 0 {
			suffix = straySuffix
		}
		to, delay, exists := d.Path+"/"+renamed(r.tp, suffix), int64(60000), true
		if waits {
			to = kept[i].path
		}
		if r.log == nil {
			if exists = r.path != ""; exists {
				err = d.fs.Rename(r.path, to)
			}
		} else if exists = r.log.HasDirectory(); exists {
			delay, err = r.log.Config().FileDeleteDelayMs, r.log.Rename(to)
		} else {
			err = r.log.Close(false)
		}
		if err != nil {
			break
		}
		if waits {
			s.Waiting.add(kept[i])
		}
		if done++; !exists {
			continue
		}
		if renames = append(renames, Removed{r.tp, to, why, waits}); why == 0 {
			r.path = to
			d.strays.committed.Store(to, r.committed(d.fs))
			d.strays.add(to)
		} else if !waits {
			removed = append(removed, trash{d, to, s.o.Env.Clock() + delay, r.log})
		}
	}
	if len(renames) > 0 {
		d.listsRemoved.Store(true)
		s.saveSoon(d) // an operator may remove the folders
		if s.onRemoval != nil {
			s.onRemoval(renames)
		}
		if e := d.fs.SyncDir(d.Path); !partlog.FilesRanOut(e) { // otherwise the next checkpoint makes the names durable
			err = errors.Join(err, e)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.trash = append(s.trash, removed...)
	return done, err
}

// discard renames the directory of a log that a move no longer needs. The parameter `log` is the open log, or nil.
func (s *Set) discard(d *Dir, tp ids.TopicPartition, path string, log *partlog.Log, evidence ...Evidence) error {
	if _, err := s.renameAll(d, []removal{{tp: tp, path: path, log: log, evidence: evidence}}); err != nil {
		return s.openError(tp, d, err)
	}
	return nil
}

// hasRemovals reports whether d has a deleted partition that still has its name. Its log was not flushed.
func (s *Set) hasRemovals(d *Dir) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(d.removals) > 0
}
