package logdir

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// The replica of a deleted topic waits for gregor topic undelete under a name that ends in -delete, and has a line in WaitingFile.
// Apache Kafka and older releases know only the name, and remove the folder when they start.

// Status is what the metadata says about a replica's folder.
type Status struct {
	State State
	Name  string // of a topic that has returned
	// Before is above all leader epochs of a topic that waits. A log with such an epoch was written after the topic had returned.
	Before    ids.LeaderEpoch
	DeletedAt int64 // ms
}

// State says whether the folder of a deleted replica is needed.
type State uint8

// The states.
const (
	Unneeded State = iota
	Waits          // the topic is deleted, and can return
	Returned       // the topic has returned, and this broker has the replica
)

// Waiting has the replicas of deleted topics that can return. They use no open file.
type Waiting struct {
	s      *Set
	status func(ids.TopicIDPartition) Status

	changed atomic.Bool // Review has work
	current atomic.Bool // Review was called, so the metadata is not that of an earlier time
	mu      sync.Mutex  // no other lock is acquired while it is held
	logs    map[ids.TopicIDPartition]*waitingLog
}

// waitingLog is one such replica.
type waitingLog struct {
	waitingLine
	dir  *Dir
	path string // "" if the log never had a folder
	// bytes is the space that reclaim can get from it.
	bytes int64
	// replayed is set if a starting broker has removed the replica. Later metadata may show that it is in use.
	replayed bool

	mu       bubble.Mutex // held while the folder is used
	gone     bool         // the folder is no longer at path
	examined *Copy        // set while the files are as after a clean shutdown
}

// SetStatusSource registers the source of the metadata. It must be called before the first removal, and must not block.
func (w *Waiting) SetStatusSource(f func(ids.TopicIDPartition) Status) { w.status = f }

// MetadataChanged makes the next Review ask for the status of all replicas.
func (w *Waiting) MetadataChanged() { w.changed.Store(true) }

// Has reports whether a replica waits.
func (w *Waiting) Has(key ids.TopicIDPartition) bool { return w.get(key) != nil }

func (w *Waiting) get(key ids.TopicIDPartition) *waitingLog {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.logs[key]
}

// in returns the replicas in a directory.
func (w *Waiting) in(d *Dir) (list []*waitingLog) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.logs {
		if l.dir == d {
			list = append(list, l)
		}
	}
	return list
}

// add registers a replica. Of two copies, the one from the earlier deletion is given up.
func (w *Waiting) add(l *waitingLog) {
	if l.newer || l.path == "" {
		l.bytes = 0
	} else if l.bytes == 0 {
		l.bytes = l.dir.sizeOf(l.path)
	}
	l.dir.waiting.bytes.Add(l.bytes)
	w.mu.Lock()
	old := w.logs[l.key]
	if old != nil && (old.deletedAt > l.deletedAt || old.deletedAt == l.deletedAt && old.end > l.end) {
		old, l = l, old
	}
	if w.logs[l.key] = l; old != nil {
		old.dir.waiting.replaced = append(old.dir.waiting.replaced, old)
	}
	w.mu.Unlock()
	w.changed.Store(true)
}

// forget is called with l.mu.
func (w *Waiting) forget(l *waitingLog) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !l.gone {
		l.dir.waiting.bytes.Add(-l.bytes)
	}
	if l.gone = true; w.logs[l.key] == l {
		delete(w.logs, l.key)
	}
	l.dir.waiting.unsaved.Store(true)
}

// isEmpty reports whether a deleted partition that no directory has must be recorded as empty. The caller holds Set.mu.
func (w *Waiting) isEmpty(tp ids.TopicPartition, evidence []Evidence) bool {
	if w.status == nil || len(evidence) == 0 || evidence[0].Before != AnyEpoch || w.s.watermark[tp] > 0 || len(w.s.OfflineDirs()) > 0 {
		return false
	}
	key := ids.TopicIDPartition{Topic: evidence[0].Topic, Partition: tp.Partition}
	return w.status(key).State == Waits && !w.Has(key)
}

// keep returns the waiting replica that a removal makes, or nil. The log is not flushed, so that a deletion stays fast.
func (w *Waiting) keep(d *Dir, r *removal, why deletion.Reason) *waitingLog {
	if w.status == nil || !r.original || why != 0 && why != deletion.TopicDeleted {
		return nil
	}
	l := &waitingLog{dir: d, replayed: !w.current.Load()}
	l.key = ids.TopicIDPartition{Topic: r.topicID(d.fs), Partition: r.tp.Partition}
	status := w.status(l.key)
	if status.State == Unneeded {
		return nil
	}
	seen := slices.ContainsFunc(r.evidence, func(e Evidence) bool { return e.Topic == l.key.Topic && e.Before == AnyEpoch })
	l.deletedAt, l.closedAt, l.token, l.watermark = status.DeletedAt, w.s.o.Env.Clock(), noFolder, r.watermark
	if r.path == "" || r.log != nil && !r.log.HasDirectory() {
		if l.certain = true; !seen || r.watermark > 0 {
			return nil
		}
		return l
	}
	suffix := deleteSuffix
	if l.newer = !seen && r.lastEpoch(d.fs) >= status.Before; l.newer {
		suffix = straySuffix // no program removes it, also without WaitingFile
	}
	l.path = d.Path + "/" + renamedWith(r.tp, waitingToken(), suffix)
	l.token, l.certain = tokenOf(l.path), d.clean && d.epoch >= 0
	if r.log != nil {
		l.start, l.flushed, l.end, l.certain = r.log.StartOffset(), r.log.RecoveryPoint(), r.log.EndOffset(), seen
		l.bytes = r.log.Size()
		return l
	}
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	l.start, l.flushed, l.end = d.starts[r.tp], d.recovery[r.tp], max(d.recovery[r.tp], r.watermark)
	return l
}

// Review gives up the replicas that are no longer needed, and returns those whose topics have returned. OpenPartition takes them
// back. The goroutine that calls Tick must call it, but only while the metadata is current.
func (w *Waiting) Review() (returned []ids.TopicIDPartition) {
	if w.current.Store(true); !w.changed.Swap(false) {
		return nil
	}
	for _, d := range w.s.OnlineDirs() {
		list, waits := w.in(d), map[ids.TopicID]bool{}
		for _, l := range list {
			if waits[l.key.Topic] {
				continue
			}
			status := w.status(l.key)
			if status.State == Waits {
				waits[l.key.Topic] = true
				continue
			}
			log, _, open := w.s.Partition(ids.TopicPartition{Topic: status.Name, Partition: l.key.Partition})
			if status.State == Returned && (!open || log.TopicID() != l.key.Topic) {
				returned = append(returned, l.key)
				w.changed.Store(true)
				continue
			}
			w.mu.Lock()
			if w.logs[l.key] == l {
				delete(w.logs, l.key)
				d.waiting.replaced = append(d.waiting.replaced, l)
			}
			w.mu.Unlock()
		}
	}
	return returned
}

// tick moves the replicas that were given up to the trash, and saves WaitingFile first.
func (w *Waiting) tick(d *Dir) {
	w.mu.Lock()
	list := d.waiting.replaced
	d.waiting.replaced = nil
	w.mu.Unlock()
	var due []trash
	for _, l := range list {
		l.mu.Lock()
		switch {
		case l.gone || l.path == "":
		case l.newer: // nobody has asked to delete these records
			d.strays.add(l.path)
		default:
			due = append(due, trash{dir: d, path: l.path})
		}
		w.forget(l)
		l.mu.Unlock()
	}
	if d.waiting.unsaved.Load() {
		d.removalMu.Lock()
		w.s.report(ids.TopicPartition{}, d, w.save(d, nil))
		d.removalMu.Unlock()
	}
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	w.s.trash = append(w.s.trash, due...)
}

// Usable adds the waiting replicas on the file system of d to a result of d.Space, because they give way to any other data.
func (w *Waiting) Usable(d *Dir, free, total int64) int64 {
	for _, other := range w.s.dirs {
		bytes := other.waiting.bytes.Load()
		if bytes == 0 || other.Err() != nil {
			continue
		}
		if _, size := other.LastSpace(); other == d || size == total && d.sharesVolume(other) { // quotas divide a file system
			free = min(free+bytes, total)
		}
	}
	return free
}

// keptReserves is the free space below which waiting replicas are given up, in units of Reserve.
const keptReserves = 3

// reclaim deletes waiting replicas, oldest first, until the disk has enough space after an append of `bytes`. It reports
// whether the directory had any. It may run under the locks of a log, so it does not take Set.mu.
func (w *Waiting) reclaim(d *Dir, bytes int) bool {
	if !d.waiting.hasFolders.Load() {
		return false
	}
	d.waiting.reclaimMu.Lock()
	defer d.waiting.reclaimMu.Unlock()
	short := func() bool {
		free, total, err := d.Space()
		return err == nil && total > 0 && free-int64(bytes) < keptReserves*Reserve(total)
	}
	refused := d.SpaceLevel() == partlog.SpaceForNone // with a quota, only a failed write shows it
	if !refused && !short() {
		return true
	}
	list := slices.DeleteFunc(w.in(d), func(l *waitingLog) bool {
		return l.path == "" || l.newer || l.replayed && !w.current.Load()
	})
	slices.SortFunc(list, func(a, b *waitingLog) int {
		return cmp.Or(cmp.Compare(a.deletedAt, b.deletedAt), slices.Compare(a.key.Topic[:], b.key.Topic[:]))
	})
	for i, l := range list {
		first := i == 0 || l.key.Topic != list[i-1].key.Topic
		if first && i > 0 && !short() {
			break
		}
		if w.removeEarly(l) && first && w.s.o.Env.Warn != nil {
			w.s.o.Env.Warn(ids.TopicPartition{}, "the replicas of a deleted topic are removed early, because the disk needs the space", errors.New(l.path))
		}
	}
	return true
}

// removeEarly skips a replica that is in use. It renames the folder first, so that a part of it cannot count as the log after a crash.
func (w *Waiting) removeEarly(l *waitingLog) bool {
	if w.current.Load() && w.status(l.key).State == Returned || !l.mu.TryLock() {
		return false
	}
	defer l.mu.Unlock()
	if l.gone {
		return false
	}
	w.forget(l)
	d, path := l.dir, strings.TrimSuffix(l.path, l.token+deleteSuffix)+token()+deleteSuffix
	if d.fs.Rename(l.path, path) != nil {
		path = l.path
	}
	_ = d.fs.SyncDir(d.Path) // the space is needed in any case
	if err := d.emptyFolder(path); err != nil && ioFailure(err) {
		w.s.FailDir(d, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	d.waiting.replaced = append(d.waiting.replaced, &waitingLog{dir: d, path: path})
	return true
}
