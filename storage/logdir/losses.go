package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Loss describes offsets of a partition that are missing, although nobody has deleted them.
type Loss = extensions.Loss

// LossFile names the records that a partition has gone on without, until the operator deletes the file. Each line has
// the topic, the partition, the first lost offset, and the offset after the last one.
const LossFile = privatefile.LostRecords

// RecordLoss adds a line to LossFile, durably.
func (d *Dir) RecordLoss(tp ids.TopicPartition, from, to ids.Offset) error {
	f, err := d.fs.OpenFile(d.Path+"/"+LossFile, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err == nil {
		_, err = f.WriteAt(fmt.Appendf(nil, "%s %d %d %d\n", tp.Topic, tp.Partition, from, to), size)
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), d.fs.SyncDir(d.Path))
}

// Losses returns the lines of the directory's LossFile, or nothing if it cannot be read.
func (d *Dir) Losses() []Loss {
	list, _ := ReadLosses(d.fs, d.Path)
	return list
}

// ReadLosses returns the valid lines of a directory's LossFile.
func ReadLosses(fsys vfs.FS, dir string) (list []Loss, err error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+LossFile, 1<<30)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(b)) {
		l := Loss{Final: true}
		if _, err := fmt.Sscan(line, &l.Topic, &l.Partition, &l.From, &l.To); err == nil {
			list = append(list, l)
		}
	}
	return list, err
}

// findVanished records the partitions that have records according to the checkpoints, but no folder. A partition that was deleted
// shortly before a crash still has its renamed folder, and an offline directory may have any partition.
func (s *Set) findVanished() {
	if len(s.OfflineDirs()) > 0 {
		return
	}
	explained := map[ids.TopicPartition]bool{}
	for _, d := range s.dirs {
		for _, name := range d.renamedAtStart {
			explained[name] = true
		}
		d.renamedAtStart = nil
	}
	for _, d := range s.dirs {
		for _, offsets := range []Offsets{d.recovery, s.watermark} {
			for tp, end := range offsets {
				if end > 0 && s.found[tp] == nil && !explained[tp] {
					was := s.vanished[tp]
					s.vanished[tp] = defects.Defect{Kind: defects.LostEnd, From: max(was.From, d.starts[tp]), To: max(was.To, end), Certain: true}
				}
			}
		}
	}
}

// TakeVanished returns the lost ends of the partitions whose folders were removed while the broker was stopped. The
// checkpoints keep their recovery points until this call.
func (s *Set) TakeVanished() map[ids.TopicPartition]defects.Defect {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := s.vanished
	s.vanished = nil
	for _, d := range s.dirs {
		d.unsaved = d.unsaved || len(taken) > 0
	}
	return taken
}
