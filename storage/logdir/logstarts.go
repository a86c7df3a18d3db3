package logdir

import (
	"errors"
	"maps"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// SaveLogStarts saves the log start offsets of partitions at once, instead of with the next checkpoint. Otherwise,
// deleted records could return after a crash. It only writes to directories in which a log start has changed. A full
// disk is no error, because deletions must remain possible there. The next checkpoint then saves the offsets.
func (s *Set) SaveLogStarts(partitions []ids.TopicPartition) error {
	byDir := map[*Dir][]ids.TopicPartition{}
	for _, tp := range partitions {
		if _, dir := s.startToSave(tp); dir != nil {
			byDir[dir] = append(byDir[dir], tp)
		}
	}
	var errs []error
	for d, list := range byDir {
		if err := s.saveStarts(d, list); shortage(err) {
			s.saveSoon(d)
		} else if err != nil {
			if ioFailure(err) {
				s.FailDir(d, err)
			}
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// startToSave returns the log start offset of a partition and its directory. The directory is nil if the checkpoint needs
// no entry.
func (s *Set) startToSave(tp ids.TopicPartition) (ids.Offset, *Dir) {
	log, dir, open := s.Partition(tp)
	if !open || dir.Err() != nil {
		return 0, nil
	}
	if start, needed := log.StartToSave(); needed {
		return start, dir
	}
	return 0, nil
}

// saveStarts adds log start offsets to the checkpoint file. It reads them under the lock, so that the offset of a deleted
// partition is not saved after a new partition has got its name.
func (s *Set) saveStarts(d *Dir, partitions []ids.TopicPartition) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	all := Offsets{}
	maps.Copy(all, d.starts)
	for _, tp := range partitions {
		if start, in := s.startToSave(tp); in == d {
			all[tp] = start
		}
	}
	if maps.Equal(all, d.starts) {
		return nil
	}
	if err := WriteOffsets(d.fs, d.Path, StartFile, all); err != nil {
		return err
	}
	d.starts = all
	return nil
}
