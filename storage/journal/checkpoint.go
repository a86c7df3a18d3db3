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

// Checkpoint syncs the segments that one file names, and frees that file. If a file is missing, it does so for both files, and
// creates them. It calls pause to wait, and gives up if that returns false. If it has given up, or lacked space or a
// file descriptor, the next call continues with the same work.
func (j *Journal) Checkpoint(pause func(time.Duration) bool) {
	j.mu.Lock()
	j.files.seal()
	file, exist := j.files.other(), j.files.exist
	if !exist {
		for l := range j.logs[j.files.active()] {
			j.addLog(file, l)
		}
	}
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
	if err == nil && exist {
		err = j.free(file, pause)
	} else if err == nil {
		err = j.create(pause)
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

// free empties the sealed file, whose segments are synced. It removes what earlier laps have left, and marks the frames of the
// latest lap as obsolete. Their blocks stay allocated for the next lap.
func (j *Journal) free(file int, pause func(time.Duration) bool) error {
	if !j.acquire(pause, file) {
		return nil
	}
	j.mu.Lock()
	used, size, lap := j.files.used[file], j.files.size[file], j.files.lap+1
	j.files.durableSize[file] = used
	j.mu.Unlock()
	err := writeHeader(j.handles[file], lap, used) // first, because the frames name a larger size
	if err == nil && size > used {
		err = deletion.Truncate(j.handles[file], used, deletion.Copied)
	}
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

// acquire sets files.writing, after the commit that may have begun just before the checkpoint. It returns false if the journal
// has stopped, or if pause returns false.
func (j *Journal) acquire(pause func(time.Duration) bool, files ...int) bool {
	j.mu.Lock()
	for slices.ContainsFunc(files, func(i int) bool { return j.files.writing[i] }) {
		j.mu.Unlock()
		if !pause(writePoll) {
			return false
		}
		j.mu.Lock()
	}
	defer j.mu.Unlock()
	for _, i := range files {
		j.files.writing[i] = j.failed == nil
	}
	return j.failed == nil
}

func writeHeader(f vfs.File, lap uint64, durableSize int64) error {
	block := vfs.AlignedBuffer(blockBytes)[:blockBytes]
	sealFrame(block[:prefixBytes], lap, durableSize)
	return writeDurably(f, block, 0)
}
