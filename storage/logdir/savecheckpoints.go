package logdir

import (
	"errors"

	"github.com/gregorbroker/gregor/protocol/ids"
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
