package logdir

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// SaveCheckpoints writes the recovery-point, log-start and replication checkpoints of
// all directories. Partitions that were not opened keep their entries.
func (s *Set) SaveCheckpoints(hw HighWatermarks) error {
	return s.checkpoint(s.OnlineDirs(), true, hw)
}

// SaveChangedCheckpoints does the work of SaveCheckpoints, but only for the directories in which a log
// was in use since the last call. Recovery points and log starts are saved less often, every
// Options.RecoveryIntervalMs, because they only make a recovery shorter.
func (s *Set) SaveChangedCheckpoints(hw HighWatermarks) error {
	now := s.o.Env.Clock()
	changed := s.inUse.changed()
	s.mu.Lock()
	for d := range changed {
		d.unsaved = true
	}
	all := max(now-s.saved, s.saved-now) >= s.o.RecoveryIntervalMs
	var dirs []*Dir
	for _, d := range s.OnlineDirs() {
		if changed[d] || all && d.unsaved {
			dirs = append(dirs, d)
		}
		d.unsaved = d.unsaved && !all
	}
	if all {
		s.saved = now
	}
	s.mu.Unlock()
	failures := make(chan error, len(dirs))
	s.eachWorking(dirs, func(d *Dir) { failures <- s.checkpoint([]*Dir{d}, all, hw) })
	var errs []error
	for range len(failures) {
		errs = append(errs, <-failures)
	}
	return errors.Join(errs...)
}

func (s *Set) checkpoint(dirs []*Dir, all bool, hw HighWatermarks) error {
	if len(dirs) == 0 {
		return nil
	}
	var errs []error
	for _, d := range dirs {
		var err error
		if all {
			err = s.checkpointRecovery(d)
		}
		if err == nil {
			err = s.checkpointWatermarks(d, hw)
		}
		if err != nil && ioFailure(err) {
			s.FailDir(d, err)
		} else if err != nil {
			s.saveSoon(d)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// checkpointRecovery saves the recovery points and log starts, including those of
// copies. It leaves out the given partitions, which must not be open in d.
func (s *Set) checkpointRecovery(d *Dir, without ...ids.TopicPartition) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	recovery, starts := Offsets{}, Offsets{}
	keep := func(tp ids.TopicPartition) {
		if off, ok := d.recovery[tp]; ok {
			recovery[tp] = off
		}
		if off, ok := d.starts[tp]; ok {
			starts[tp] = off
		}
	}
	s.mu.Lock()
	for tp, in := range s.found {
		if in == d || s.secondDirs[tp] == d {
			keep(tp)
		}
	}
	for _, r := range d.retired.queue { // a replica that will wait takes its entries along
		keep(r.tp)
	}
	for tp := range s.vanished {
		if s.logs[tp] == nil {
			keep(tp)
		}
	}
	for tp, f := range s.futures {
		if f.dir == d && f.log == nil {
			keep(tp)
		}
	}
	s.mu.Unlock()
	for _, tp := range without {
		delete(recovery, tp)
		delete(starts, tp)
	}
	for _, e := range s.openLogs() {
		if e.dir != d || !e.log.HasDirectory() {
			continue
		}
		recovery[e.log.TP()] = e.log.RecoveryPoint()
		if start, needed := e.log.StartToSave(); needed {
			starts[e.log.TP()] = start
		}
	}
	if err := WriteOffsets(d.fs, d.Path, RecoveryFile, recovery); err != nil {
		return err
	}
	d.recovery = recovery
	if err := WriteOffsets(d.fs, d.Path, StartFile, starts); err != nil {
		return err
	}
	d.starts = starts
	return nil
}

// dropEntries takes the recovery point and the log start of an earlier partition with the same name out of the checkpoints. After a
// crash they would apply to the new partition.
func (s *Set) dropEntries(d *Dir, tp ids.TopicPartition) error {
	d.checkpointMu.Lock()
	_, flushed := d.recovery[tp]
	_, started := d.starts[tp]
	d.checkpointMu.Unlock()
	if !flushed && !started {
		return nil
	}
	return s.checkpointRecovery(d, tp)
}

// unlistRemoved takes the renamed partitions out of the checkpoints, and reports whether it has succeeded. Until then only their
// folders show that they are not lost (findVanished).
func (s *Set) unlistRemoved(d *Dir) bool {
	d.retired.finishMu.Lock()
	defer d.retired.finishMu.Unlock()
	if d.listsRemoved.Swap(false) && s.checkpoint([]*Dir{d}, true, nil) != nil {
		d.listsRemoved.Store(true)
		return false
	}
	return true
}

// saveSoon lets the next SaveChangedCheckpoints write all checkpoints of d.
func (s *Set) saveSoon(d *Dir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved, d.unsaved = 0, true
}

// watermarkLine is a partition in the checkpoint of high watermarks.
type watermarkLine struct {
	tp      ids.TopicPartition
	log     *partlog.Log // nil if it is not open
	offset  ids.Offset
	rank    int32 // of the topic's name, see sortLines
	unsaved bool  // Set.watermark has another offset, or none
}

// checkpointWatermarks saves the high watermarks. If hw is nil, it saves the values of the last
// checkpoint again. One busy partition makes it run every few seconds, so it builds no map of the partitions.
func (s *Set) checkpointWatermarks(d *Dir, hw HighWatermarks) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	lines, deleted := s.watermarkLines(d)
	lines = slices.DeleteFunc(lines, func(l watermarkLine) bool { return l.log != nil && !l.log.HasDirectory() })
	sortLines(lines)
	b := appendHeader(make([]byte, 0, 16+32*len(lines)), len(lines))
	for i := range lines {
		l := &lines[i]
		if l.log != nil && hw != nil {
			if off, ok := hw(l.tp); ok && off != l.offset {
				l.offset, l.unsaved = off, true
			}
		}
		b = appendOffset(b, l.tp, l.offset)
	}
	err := partlog.ReplaceFile(d.fs, d.Path+"/"+ReplicationFile, b)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.savesWatermarks = false; err != nil {
		return err
	}
	for _, l := range lines {
		if !l.unsaved {
			continue
		}
		if e := s.logs[l.tp]; e != nil && e.log == l.log { // it may have been deleted meanwhile
			s.watermark[l.tp] = l.offset
		}
	}
	for tp, in := range deleted {
		if in == d {
			delete(s.deleted, tp)
		}
	}
	return nil
}

// watermarkLines returns the partitions of d with their saved high watermarks, and a copy of s.deleted from the same moment.
func (s *Set) watermarkLines(d *Dir) (lines []watermarkLine, deleted map[ids.TopicPartition]*Dir) {
	lines = make([]watermarkLine, 0, max(d.partitions.Load(), 0))
	s.mu.Lock()
	defer s.mu.Unlock()
	d.savesWatermarks = true
	for tp, e := range s.logs {
		if e.dir == d {
			off, saved := s.watermark[tp]
			lines = append(lines, watermarkLine{tp: tp, log: e.log, offset: off, unsaved: !saved})
		}
	}
	for tp, in := range s.found {
		if off, saved := s.watermark[tp]; saved && in == d {
			lines = append(lines, watermarkLine{tp: tp, offset: off})
		}
	}
	return lines, maps.Clone(s.deleted)
}

// sortLines sorts by topic and partition. It compares the names of topics only among themselves, not for each partition.
func sortLines(lines []watermarkLine) {
	ranks := map[string]int32{}
	for i := range lines {
		ranks[lines[i].tp.Topic] = 0
	}
	for i, topic := range slices.Sorted(maps.Keys(ranks)) {
		ranks[topic] = int32(i)
	}
	for i := range lines {
		lines[i].rank = ranks[lines[i].tp.Topic]
	}
	slices.SortFunc(lines, func(a, b watermarkLine) int {
		if a.rank != b.rank {
			return cmp.Compare(a.rank, b.rank)
		}
		return cmp.Compare(a.tp.Partition, b.tp.Partition)
	})
}
