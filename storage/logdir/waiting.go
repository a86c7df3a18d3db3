package logdir

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
)

// The replica of a deleted topic waits for gregor topic undelete under a name that ends in -delete, and has a line in WaitingFile.
// Apache Kafka knows only the name, and removes the folder when it starts.

// Waiting has the replicas of deleted topics that can return. They use no open file.
type Waiting struct {
	s      *Set
	status func(ids.TopicIDPartition) retired.Status

	changed   atomic.Bool            // Review has work
	compacted func(ids.TopicID) bool // may be nil
	current   atomic.Bool            // Review was called, so the metadata is not that of an earlier time
	mu        sync.Mutex             // no other lock is acquired while it is held
	logs      map[ids.TopicIDPartition]*waitingLog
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
	// becomesStray is set when the replica is given up, if it must not be deleted.
	becomesStray bool

	mu       bubble.Mutex // held while the folder is used
	gone     bool         // the folder is no longer at path
	examined *Copy        // set while the files are as after a clean shutdown
}

// SetStatusSource registers the source of the metadata. It must be called before the first removal, and must not block.
func (w *Waiting) SetStatusSource(f func(ids.TopicIDPartition) retired.Status) { w.status = f }

// SetPolicySource registers the function that says whether a topic may be compacted. The rules of SetStatusSource apply.
func (w *Waiting) SetPolicySource(compacted func(ids.TopicID) bool) { w.compacted = compacted }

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
	l.dir.retired.waiting.bytes.Add(l.bytes)
	w.mu.Lock()
	old := w.logs[l.key]
	if old != nil && (old.deletedAt > l.deletedAt || old.deletedAt == l.deletedAt && old.end > l.end) {
		old, l = l, old
	}
	w.logs[l.key] = l
	if old != nil {
		old.becomesStray = old.newer
		old.dir.retired.waiting.replaced = append(old.dir.retired.waiting.replaced, old)
	}
	w.mu.Unlock()
	w.changed.Store(true)
}

// forget is called with l.mu.
func (w *Waiting) forget(l *waitingLog) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !l.gone {
		l.dir.retired.waiting.bytes.Add(-l.bytes)
	}
	l.gone = true
	if w.logs[l.key] == l {
		delete(w.logs, l.key)
	}
	l.dir.retired.waiting.unsaved.Store(true)
}

// isEmpty reports whether a deleted partition that no directory has must be recorded as empty. The caller holds Set.mu.
func (w *Waiting) isEmpty(tp ids.TopicPartition, evidence []retired.Evidence) bool {
	sawDeparture := len(evidence) > 0 && evidence[0].Before == retired.AnyEpoch
	if w.status == nil || !sawDeparture {
		return false
	}
	if mayHaveRecords := w.s.watermark[tp] > 0 || len(w.s.OfflineDirs()) > 0; mayHaveRecords {
		return false
	}
	key := ids.TopicIDPartition{Topic: evidence[0].Topic, Partition: tp.Partition}
	return w.status(key).State == retired.CanReturn && !w.Has(key)
}

// newLog describes a replica whose fate is retired.Wait. The log is not flushed, so that a deletion stays fast.
func (w *Waiting) newLog(d *Dir, r *removal, f retired.Facts, decision retired.Decision) *waitingLog {
	l := &waitingLog{dir: d, waitingLine: waitingLine{
		key:       ids.TopicIDPartition{Topic: f.Topic, Partition: r.tp.Partition},
		token:     noFolder,
		deletedAt: f.Status.DeletedAt,
		closedAt:  w.s.o.Env.Clock(),
		watermark: r.watermark,
		certain:   decision.Certain,
		newer:     decision.Newer,
		described: f.Status.Metadata,
	}}
	if !f.HasFolder {
		return l
	}
	l.token = retired.WaitingToken(newToken(l.dir.random))
	l.path = d.Path + "/" + retired.Name(r.tp, l.token, decision.Suffix())
	if r.log != nil {
		l.start, l.flushed, l.end = r.log.StartOffset(), r.log.RecoveryPoint(), r.log.EndOffset()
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
	w.current.Store(true)
	if !w.changed.Swap(false) {
		return nil
	}
	for _, d := range w.s.OnlineDirs() {
		waits := map[ids.TopicID]retired.Status{}
		for _, l := range w.in(d) {
			status, known := waits[l.key.Topic]
			if !known {
				status = w.status(l.key)
			}
			if status.State == retired.CanReturn {
				waits[l.key.Topic] = status
				w.confirm(l, status)
				continue
			}
			log, _, open := w.s.Partition(ids.TopicPartition{Topic: status.Name, Partition: l.key.Partition})
			facts := w.factsOf(l)
			if facts.Returns(status) && (!open || log.TopicID() != l.key.Topic) {
				returned = append(returned, l.key)
				w.changed.Store(true)
				continue
			}
			w.giveUp(l, facts.Fate(status))
		}
	}
	return returned
}

func (w *Waiting) factsOf(l *waitingLog) retired.Waiting {
	w.mu.Lock()
	defer w.mu.Unlock()
	return retired.Waiting{Newer: l.newer, Described: l.described}
}

// confirm notes that recovered metadata has the deletion too, so that its purge counts. It may have only an earlier one.
func (w *Waiting) confirm(l *waitingLog, status retired.Status) {
	w.mu.Lock()
	defer w.mu.Unlock()
	outdated := l.described == ids.OffsetAndEpoch{} || status.WentBack(l.described)
	if outdated && status.DeletedAt >= l.deletedAt && status.Metadata != l.described {
		l.described = status.Metadata
		l.dir.retired.waiting.unsaved.Store(true)
	}
}

func (w *Waiting) giveUp(l *waitingLog, fate retired.Fate) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.logs[l.key] == l {
		delete(w.logs, l.key)
		l.becomesStray = fate != retired.Delete
		l.dir.retired.waiting.replaced = append(l.dir.retired.waiting.replaced, l)
	}
}

// tick moves the replicas that were given up to the trash or the strays, and saves WaitingFile first.
func (w *Waiting) tick(d *Dir) {
	w.mu.Lock()
	list := d.retired.waiting.replaced
	d.retired.waiting.replaced = nil
	w.mu.Unlock()
	var due []trash
	for _, l := range list {
		l.mu.Lock()
		switch {
		case l.gone || l.path == "":
		case l.becomesStray:
			w.s.report(ids.TopicPartition{}, d, w.makeStray(l))
		default:
			due = append(due, trash{path: l.path})
		}
		w.forget(l)
		l.mu.Unlock()
	}
	if d.retired.waiting.unsaved.Load() {
		d.retired.finishMu.Lock()
		w.s.report(ids.TopicPartition{}, d, w.save(d, nil))
		d.retired.finishMu.Unlock()
	}
	w.s.Retired.addTrash(d, due...)
}

// makeStray gives the folder a name that no start deletes, before its line is removed. The caller holds l.mu.
func (w *Waiting) makeStray(l *waitingLog) error {
	d, stray := l.dir, retired.Renamed(l.path, l.token, retired.StraySuffix)
	if stray == l.path {
		d.retired.strays.add(stray)
		return nil
	}
	if err := d.fs.Rename(l.path, stray); err != nil {
		return err
	}
	d.retired.strays.add(stray)
	w.s.warn(ids.TopicPartition{}, "the replica of a deleted topic is kept as a stray, because the metadata may have lost its deletion",
		errors.New(stray))
	return d.fs.SyncDir(d.Path)
}
