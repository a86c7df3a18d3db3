package logdir

import "github.com/gregorbroker/gregor/protocol/ids"

// CleanerOffset returns the offset up to which the partition was compacted, or 0. The
// checkpoint is read on first use.
func (d *Dir) CleanerOffset(tp ids.TopicPartition) ids.Offset {
	d.cleanerMu.Lock()
	defer d.cleanerMu.Unlock()
	d.loadCleaner()
	return d.cleaned[tp]
}

// SetCleanerOffset durably stores the offset up to which the partition was compacted.
func (d *Dir) SetCleanerOffset(tp ids.TopicPartition, off ids.Offset) error {
	d.cleanerMu.Lock()
	defer d.cleanerMu.Unlock()
	d.loadCleaner()
	d.cleaned[tp] = off
	return WriteOffsets(d.fs, d.Path, CleanerFile, d.cleaned)
}

// lowerCleaner lowers the partition's entry in the cleaner checkpoint to the offset to which the log
// will be truncated. It is called before the truncation.
func (d *Dir) lowerCleaner(tp ids.TopicPartition, off ids.Offset) error {
	if d.CleanerOffset(tp) <= off {
		return nil
	}
	return d.SetCleanerOffset(tp, off)
}

// loadCleaner reads the checkpoint. If there is no valid checkpoint, compaction starts at the
// beginning of each log.
func (d *Dir) loadCleaner() {
	if d.cleaned != nil {
		return
	}
	o, err := ReadOffsets(d.fs, d.Path, CleanerFile)
	if err != nil {
		o = Offsets{}
	}
	d.cleaned = o
}

// forgetCleaner removes the partitions' entries from the cleaner checkpoint. Otherwise a new partition
// with the same name would get such an entry.
func (d *Dir) forgetCleaner(partitions ...ids.TopicPartition) error {
	d.cleanerMu.Lock()
	defer d.cleanerMu.Unlock()
	d.loadCleaner()
	before := len(d.cleaned)
	for _, tp := range partitions {
		delete(d.cleaned, tp)
	}
	if len(d.cleaned) == before {
		return nil
	}
	return WriteOffsets(d.fs, d.Path, CleanerFile, d.cleaned)
}
