package journal

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Interval is the longest time between two checkpoints. It is shorter than the 30 s after which Linux writes all dirty
// files at once, which would delay the commits.
const Interval = 20 * time.Second

const (
	// stepLogs is the number of logs that a checkpoint passes to SyncLogs at a time, unless it is urgent.
	stepLogs = 32
	// writePoll is the time after which a checkpoint looks again whether a commit has ended.
	writePoll = 4 * time.Millisecond
)

// IsEmpty reports whether the journal needs no more checkpoint before its next commit.
func (j *Journal) IsEmpty() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.failed != nil || j.files.isEmpty()
}

// Checkpoint syncs the segments that one file names, and frees that file. It calls pause to wait, and gives up if that
// returns false. If it has given up, or lacked a file descriptor, the next call continues with the same file.
func (j *Journal) Checkpoint(pause func(time.Duration) bool) {
	j.mu.Lock()
	j.files.seal()
	file := j.files.other()
	logs := slices.Collect(maps.Keys(j.logs[file]))
	j.mu.Unlock()
	slices.SortFunc(logs, compareLogs) // simulations must not depend on the order of a map
	var err error
	for len(logs) > 0 && err == nil {
		if !pause(0) {
			return
		}
		n := j.nextStep(len(logs))
		err, logs = j.o.SyncLogs(logs[:n]), logs[n:]
	}
	if err == nil {
		err = j.free(file, pause)
	}
	if !partlog.IsShortage(err) {
		_ = j.fail(err) // OnFailure reports it
	}
}

func compareLogs(a, b *partlog.Log) int {
	return cmp.Or(strings.Compare(a.TP().Topic, b.TP().Topic), cmp.Compare(a.TP().Partition, b.TP().Partition))
}

// nextStep returns how many of the remaining logs are synced together. In small steps the commits never wait behind many
// writes. All at once costs the disk less, which matters when the journal is filling.
func (j *Journal) nextStep(remaining int) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.files.isUrgent() {
		return remaining
	}
	return min(remaining, stepLogs)
}

// free empties the sealed file, whose segments are synced.
func (j *Journal) free(file int, pause func(time.Duration) bool) error {
	j.mu.Lock()
	for j.files.writing[file] { // a commit has begun just before the file was sealed
		j.mu.Unlock()
		if !pause(writePoll) {
			return nil
		}
		j.mu.Lock()
	}
	used, size, isStopped := j.files.used[file], j.files.size[file], j.failed != nil
	j.files.writing[file] = !isStopped
	j.mu.Unlock()
	if isStopped {
		return nil
	}
	err := empty(j.handles[file], used, size)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files.writing[file] = false
	j.closeIfStopped()
	if err == nil {
		j.files.free()
		j.logs[file] = nil
	}
	return err
}

// empty removes what earlier laps have left in a file, and marks the frames of its latest lap as obsolete. Their blocks
// stay allocated for the next lap.
func empty(f vfs.File, used, size int64) error {
	if f == nil {
		return nil
	}
	if size > used {
		if err := deletion.Truncate(f, used, deletion.Copied); err != nil {
			return err
		}
	}
	if used == 0 {
		return nil
	}
	block := vfs.AlignedBuffer(blockBytes)[:blockBytes]
	sealFrame(block[:frameBytes], 0)
	if _, err := f.WriteAt(block, 0); err != nil {
		return err
	}
	return f.Sync()
}
