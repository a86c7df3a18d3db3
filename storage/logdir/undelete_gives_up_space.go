package logdir

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// The replicas that wait for gregor topic undelete give way to any other data. Appends and Tick call reclaim.

// keptReserves is the free space below which waiting replicas are given up, in units of Reserve.
const keptReserves = 3

// Usable adds the waiting replicas on the file system of d to a result of d.Space, because they give way to any other data.
func (w *Waiting) Usable(d *Dir, free, total int64) int64 {
	for _, other := range w.s.dirs {
		bytes := other.retired.waiting.bytes.Load()
		if bytes == 0 || other.Err() != nil {
			continue
		}
		_, size := other.LastSpace()
		if other == d || size == total && d.sharesVolume(other) { // quotas divide a file system
			free = min(free+bytes, total)
		}
	}
	return free
}

// reclaim deletes waiting replicas, oldest first, until the disk has enough space after an append of `bytes`. It reports
// whether the directory had any. It may run under the locks of a log, so it does not take Set.mu.
func (w *Waiting) reclaim(d *Dir, bytes int) bool {
	if !d.retired.waiting.hasFolders.Load() {
		return false
	}
	d.retired.waiting.reclaimMu.Lock()
	defer d.retired.waiting.reclaimMu.Unlock()
	short := func() bool {
		free, total, err := d.Space()
		return err == nil && total > 0 && free-int64(bytes) < keptReserves*Reserve(total)
	}
	refused := d.SpaceLevel() == partlog.SpaceForNone // with a quota, only a failed write shows it
	if !refused && !short() {
		return true
	}
	list := slices.DeleteFunc(w.in(d), func(l *waitingLog) bool {
		mayBeInUse := l.replayed && !w.current.Load()
		return l.path == "" || mayBeInUse || l.newer
	})
	slices.SortFunc(list, func(a, b *waitingLog) int {
		return cmp.Or(cmp.Compare(a.deletedAt, b.deletedAt), slices.Compare(a.key.Topic[:], b.key.Topic[:]))
	})
	for i, l := range list {
		first := i == 0 || l.key.Topic != list[i-1].key.Topic
		if first && i > 0 && !short() {
			break
		}
		removed := w.removeEarly(l)
		if removed && first {
			w.s.warn(ids.TopicPartition{},
				"the replicas of a deleted topic are removed early, because the disk needs the space", errors.New(l.path))
		}
	}
	return true
}

// removeEarly skips a replica that is in use. It renames the folder first, so that a part of it cannot count as the log after a crash.
func (w *Waiting) removeEarly(l *waitingLog) bool {
	returned := w.current.Load() && w.factsOf(l).Returns(w.status(l.key))
	if returned || !l.mu.TryLock() {
		return false
	}
	defer l.mu.Unlock()
	if l.gone {
		return false
	}
	w.forget(l)
	d, path := l.dir, retired.Renamed(l.path, newToken(l.dir.random), retired.DeleteSuffix)
	if d.fs.Rename(l.path, path) != nil {
		path = l.path
	}
	_ = d.fs.SyncDir(d.Path) // the space is needed in any case
	if err := d.emptyFolder(path); err != nil && ioFailure(err) {
		w.s.FailDir(d, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	d.retired.waiting.replaced = append(d.retired.waiting.replaced, &waitingLog{dir: d, path: path})
	return true
}
