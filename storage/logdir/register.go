package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/gregorbroker/gregor/internal/bubble"
	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/logdir/retired"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A partition leaves in three steps:
//
//  1. Set.RemovePartition forgets it in memory. This needs neither the disk nor a lock of the log.
//  2. Register.Finish closes the logs, asks retired.Decide, renames the folders and syncs each log directory once.
//  3. Its fate follows. Tick removes the trash (trash.go). A deleted topic waits (waiting.go) until it returns
//     (undelete.go), is purged, or the disk is short (undelete_gives_up_space.go). Strays are counted (strays.go),
//     and broker/replica compares them with the leader (strayreader.go).
//
// A new partition of the same name is opened only after step 2. After a crash before step 2, the next process finds a
// folder with a topic id that the metadata does not have, and decides again.

// Register has the retired folders of a Set: those that no partition uses any more.
type Register struct {
	Waiting Waiting

	s         *Set
	onRemoval func([]Removed) // may be nil

	// Set.mu guards these, because they change together with the partitions of the set.
	evidence map[ids.TopicPartition][]retired.Evidence // see AddEvidence
	queuedIn map[ids.TopicPartition][]*Dir             // the directories in which a removal of the partition is queued
}

// retiredFolders is the part of the Register that belongs to one log directory.
type retiredFolders struct {
	finishMu bubble.Mutex // held while removals are done
	queue    []removal    // guarded by Set.mu
	held     error        // why the queue is not empty, if that is vfs.ErrBusy; guarded by Set.mu
	trash    []trash      // guarded by Set.mu
	waiting  waitingDir
	strays   strayList
}

// removal is a partition's folder that must be renamed.
type removal struct {
	tp        ids.TopicPartition
	path      string       // may be "" if the log is open, or if the partition has no folder
	log       *partlog.Log // nil if the log is not open
	evidence  []retired.Evidence
	original  bool // it is not the copy of a move
	watermark ids.Offset
}

// Removed describes a partition's folder that was renamed.
type Removed struct {
	Partition ids.TopicPartition
	Path      string // the new name
	retired.Decision
}

func (g *Register) init(s *Set) {
	g.s = s
	g.evidence = map[ids.TopicPartition][]retired.Evidence{}
	g.queuedIn = map[ids.TopicPartition][]*Dir{}
	g.Waiting.s = s
	g.Waiting.logs = map[ids.TopicIDPartition]*waitingLog{}
}

func newToken(random io.Reader) string {
	var b [16]byte
	_, _ = io.ReadFull(random, b[:]) // never fails
	return retired.Token(b)
}

// newPath returns a new path for a retired folder of a partition.
func (d *Dir) newPath(tp ids.TopicPartition, suffix string) string {
	return d.Path + "/" + retired.Name(tp, newToken(d.random), suffix)
}

// OnRemoval registers a function that learns of renamed folders. Register it before the first removal.
func (g *Register) OnRemoval(f func([]Removed)) { g.onRemoval = f }

// AddEvidence records what a starting broker has found in old metadata. It removes nothing, because later metadata may
// bring the partition back. The evidence counts if the folder leaves the set before its log is opened.
func (g *Register) AddEvidence(tp ids.TopicPartition, evidence ...retired.Evidence) {
	s := g.s
	s.mu.Lock()
	defer s.mu.Unlock()
	exists := s.found[tp] != nil || s.futures[tp] != nil || s.logs[tp] != nil
	if exists && len(evidence) > 0 {
		g.evidence[tp] = append(g.evidence[tp], evidence...)
	}
}

// RemovePartition passes a partition and its copy to the Register, with the given and earlier evidence. It does no I/O:
// the caller must call Register.Finish soon.
func (s *Set) RemovePartition(tp ids.TopicPartition, evidence ...retired.Evidence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := &s.Retired
	evidence = slices.Concat(evidence, g.evidence[tp])
	delete(g.evidence, tp)
	d, log := s.found[tp], (*partlog.Log)(nil)
	if e := s.logs[tp]; e != nil {
		d, log = e.dir, e.log
	}
	if d != nil {
		if _, saved := s.watermark[tp]; saved || d.savesWatermarks {
			s.deleted[tp] = d
		}
		g.queue(d, removal{tp, d.Path + "/" + tp.String(), log, evidence, true, s.watermark[tp]})
	} else if g.Waiting.isEmpty(tp, evidence) {
		s.dirs[0].partitions.Add(1)
		g.queue(s.dirs[0], removal{tp: tp, evidence: evidence[:1], original: true})
	}
	if f := s.futures[tp]; f != nil {
		g.queue(f.dir, removal{tp: tp, path: f.path, log: f.log, evidence: evidence})
	}
	s.deletePartition(tp)
	delete(s.futures, tp)
	delete(s.preferred, tp)
	s.Names.refused.Delete(tp)
}

// RemoveNow is RemovePartition without new evidence, and renames the folders before it returns.
func (s *Set) RemoveNow(partitions ...ids.TopicPartition) error {
	for _, tp := range partitions {
		s.RemovePartition(tp)
	}
	for _, tp := range partitions {
		if err := s.Retired.finishPartition(tp, s.Retired.finishIn); err != nil {
			return err
		}
	}
	return nil
}

// queue adds r to the removals of d. Callers hold Set.mu.
func (g *Register) queue(d *Dir, r removal) {
	d.partitions.Add(-1)
	d.retired.queue = append(d.retired.queue, r)
	g.queuedIn[r.tp] = append(g.queuedIn[r.tp], d)
}

// hasQueued reports whether d has a removed partition that still has its name. Its log was not flushed.
func (g *Register) hasQueued(d *Dir) bool {
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	return len(d.retired.queue) > 0
}

// Queued reports whether removed partitions of a topic still have their names; "" means any topic. `held` is set if an
// open file delays them. Queued does no I/O.
func (g *Register) Queued(topic string) (queued bool, held error) {
	matches := func(r removal) bool { return topic == "" || r.tp.Topic == topic }
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	for _, d := range g.s.OnlineDirs() {
		if slices.ContainsFunc(d.retired.queue, matches) {
			queued, held = true, cmp.Or(held, d.retired.held)
		}
	}
	return queued, held
}

// Finish renames the folders of the removed partitions, durably. The log directories do not wait for each other.
func (g *Register) Finish() error {
	dirs := slices.DeleteFunc(g.s.OnlineDirs(), func(d *Dir) bool { return !g.hasQueued(d) })
	errs := make([]error, len(dirs))
	parallel.For(len(dirs), len(dirs), func(i int) { errs[i] = g.finishIn(dirs[i]) })
	return errors.Join(errs...)
}

// IsQueued reports whether opening a partition would first have to remove an earlier folder with its name.
func (g *Register) IsQueued(tp ids.TopicPartition) bool {
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	return len(g.queuedIn[tp]) > 0
}

// queuedWithIndex returns the removed partitions with this index whose folders still have their names, sorted.
func (g *Register) queuedWithIndex(index int32) (list []ids.TopicPartition) {
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	for tp := range g.queuedIn {
		if tp.Partition == index {
			list = append(list, tp)
		}
	}
	slices.SortFunc(list, ids.TopicPartition.Compare)
	return list
}

// finishPartition returns when no folder of a removed partition has the name tp, or if that is not possible now.
func (g *Register) finishPartition(tp ids.TopicPartition, finishIn func(*Dir) error) error {
	g.s.mu.Lock()
	dirs := slices.Clone(g.queuedIn[tp])
	g.s.mu.Unlock()
	for _, d := range dirs {
		if d.Err() != nil {
			continue
		}
		if err := finishIn(d); err != nil {
			return err
		}
	}
	return nil
}

// freeName is finishPartition for a partition that is being opened. A request waits for it, and may also be for other
// disks.
func (g *Register) freeName(tp ids.TopicPartition) error {
	return g.finishPartition(tp, func(d *Dir) error {
		return g.s.unlessStalled(d, func() error { return g.finishFor(d, &tp) })
	})
}

// finishIn does the queued removals of d. A removal stays in the queue until it has succeeded.
func (g *Register) finishIn(d *Dir) error { return g.finishFor(d, nil) }

// finishFor is like finishIn. But while some folder is held, it does only the removals of the needed partition, which
// must neither wait for that folder nor fail with it. nil means all partitions.
func (g *Register) finishFor(d *Dir, needed *ids.TopicPartition) error {
	d.retired.finishMu.Lock()
	defer d.retired.finishMu.Unlock()
	g.s.mu.Lock()
	list := d.retired.queue // others only append
	if needed != nil && d.retired.held != nil {
		own, others := removalsOf(*needed, list)
		list, d.retired.queue = own, slices.Concat(own, others)
	}
	g.s.mu.Unlock()
	if len(list) == 0 {
		return nil
	}
	if err := g.s.syncLeaving(d, list); err != nil && ioFailure(err) { // a shortage must not delay a deletion
		g.s.FailDir(d, err)
		return fmt.Errorf("remove partitions from %s: %w", d.Path, err)
	}
	names := make([]ids.TopicPartition, len(list))
	for i, r := range list {
		names[i] = r.tp
		if r.log != nil {
			if len(r.evidence) == 0 {
				_ = r.log.Flush() // the operator may bring the folder back; it is kept also without the flush
			}
			_ = r.log.Close(false) // it writes nothing, so it cannot fail
			g.s.inUse.remove(r.log)
		}
	}
	done, err := g.retire(d, list)
	err = errors.Join(err, d.forgetCleaner(names[:done]...))
	g.dequeue(d, names[:done])
	if err == nil {
		return nil
	}
	if errors.Is(err, vfs.ErrBusy) && done < len(list) {
		g.postponeFirst(d, err)
	}
	if ioFailure(err) {
		g.s.FailDir(d, err)
	}
	return fmt.Errorf("remove partitions from %s: %w", d.Path, err)
}

// postponeFirst lets the removals of other partitions pass one whose folder has an open file.
func (g *Register) postponeFirst(d *Dir, cause error) {
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	d.retired.held = cause
	postponed, others := removalsOf(d.retired.queue[0].tp, d.retired.queue)
	d.retired.queue = append(others, postponed...)
}

// removalsOf separates the removals of one partition from the others. Both keep their order.
func removalsOf(tp ids.TopicPartition, all []removal) (own, others []removal) {
	for _, r := range all {
		if r.tp == tp {
			own = append(own, r)
		} else {
			others = append(others, r)
		}
	}
	return own, others
}

// dequeue ends the first removals of d.
func (g *Register) dequeue(d *Dir, done []ids.TopicPartition) {
	g.s.mu.Lock()
	defer g.s.mu.Unlock()
	d.retired.queue = append([]removal(nil), d.retired.queue[len(done):]...)
	if len(d.retired.queue) == 0 {
		d.retired.held = nil
	}
	for _, tp := range done {
		i := slices.Index(g.queuedIn[tp], d)
		g.queuedIn[tp] = slices.Delete(g.queuedIn[tp], i, i+1)
		if len(g.queuedIn[tp]) == 0 {
			delete(g.queuedIn, tp)
		}
		g.s.Names.dropEndedClaim(d, tp)
	}
}

// discard retires the folder of a log that a move no longer needs. The parameter `log` is the open log, or nil.
func (g *Register) discard(d *Dir, tp ids.TopicPartition, path string, log *partlog.Log, evidence ...retired.Evidence) error {
	r := removal{tp: tp, path: path, log: log, evidence: evidence}
	done, err := g.retire(d, []removal{r})
	if done == 0 && errors.Is(err, vfs.ErrBusy) { // Tick repeats it
		g.s.mu.Lock()
		defer g.s.mu.Unlock()
		d.partitions.Add(1) // both the caller and queue subtract it
		g.queue(d, r)
		return nil
	}
	if err != nil {
		return g.s.openError(tp, d, err)
	}
	return nil
}

// retire decides the fates of folders, renames them, and makes the new names durable. It returns how many of the
// removals it has done.
func (g *Register) retire(d *Dir, list []removal) (done int, err error) {
	fates, waiting, err := g.decide(d, list)
	if err != nil {
		return 0, err
	}
	var renamed []Removed
	var deleted []trash
	for i, r := range list {
		to, exists := fates[i].Path, r.hasFolder()
		if err = r.rename(d, to); err != nil {
			break
		}
		done++
		if exists {
			renamed = append(renamed, fates[i])
		}
		switch fate := fates[i].Fate; {
		case fate == retired.Wait:
			g.Waiting.add(waiting[i])
		case !exists:
		case fate == retired.Delete:
			deleted = append(deleted, trash{path: to, at: g.s.o.Env.Clock() + r.deleteDelayMs(), log: r.log})
		case fate == retired.Compare:
			d.retired.strays.committed.Store(to, fates[i].Committed)
			d.retired.strays.add(to)
		case fate == retired.Keep:
			d.retired.strays.add(to)
		}
	}
	if len(renamed) > 0 {
		err = errors.Join(err, g.publish(d, renamed))
	}
	g.addTrash(d, deleted...)
	return done, err
}

// decide returns the fate and the new path of each folder. The replicas that wait are in `waiting`, at the same index,
// and are durably listed in WaitingFile.
func (g *Register) decide(d *Dir, list []removal) (fates []Removed, waiting []*waitingLog, err error) {
	fates, waiting = make([]Removed, len(list)), make([]*waitingLog, len(list))
	var lines []*waitingLog
	for i := range list {
		r := &list[i]
		replayed := !g.Waiting.current.Load() // before the status is read, which may be from old metadata until then
		facts := g.factsOf(d, r)
		decision := retired.Decide(facts)
		fates[i] = Removed{Partition: r.tp, Decision: decision}
		if decision.Fate != retired.Wait {
			fates[i].Path = d.newPath(r.tp, decision.Suffix())
			continue
		}
		waiting[i] = g.Waiting.newLog(d, r, facts, decision)
		waiting[i].replayed = replayed
		fates[i].Path = waiting[i].path
		lines = append(lines, waiting[i])
	}
	if len(lines) > 0 {
		err = g.Waiting.save(d, lines)
	}
	return fates, waiting, err
}

func (g *Register) factsOf(d *Dir, r *removal) retired.Facts {
	f := retired.Facts{
		Evidence:  r.evidence,
		Topic:     r.topicID(d.fs),
		LastEpoch: func() ids.LeaderEpoch { return r.lastEpoch(d.fs) },
		Watermark: r.watermark,
		HasFolder: r.hasFolder(),
		Open:      r.log != nil,
		Original:  r.original,
		CleanStop: d.clean && d.epoch >= 0,
	}
	if g.Waiting.status != nil {
		f.Status = g.Waiting.status(ids.TopicIDPartition{Topic: f.Topic, Partition: r.tp.Partition})
	}
	return f
}

// publish reports renamed folders, and makes their names durable.
func (g *Register) publish(d *Dir, renamed []Removed) error {
	d.listsRemoved.Store(true)
	g.s.saveSoon(d) // an operator may remove the folders
	if g.onRemoval != nil {
		g.onRemoval(renamed)
	}
	if err := d.fs.SyncDir(d.Path); !vfs.Unavailable(err) {
		return err
	}
	return nil // the next checkpoint makes the names durable
}

func (r *removal) hasFolder() bool {
	if r.log != nil {
		return r.log.HasDirectory()
	}
	return r.path != ""
}

// rename closes a log without a folder instead.
func (r *removal) rename(d *Dir, to string) error {
	switch {
	case r.log != nil && r.log.HasDirectory():
		return r.log.Rename(to)
	case r.log != nil:
		return r.log.Close(false)
	case r.path != "":
		return d.fs.Rename(r.path, to)
	}
	return nil
}

func (r *removal) deleteDelayMs() int64 {
	if r.log == nil {
		return 60_000 // the default of file.delete.delay.ms
	}
	return r.log.Config().FileDeleteDelayMs
}

// topicID returns the zero id if the folder's topic is unknown.
func (r *removal) topicID(fsys vfs.FS) ids.TopicID {
	switch {
	case r.log != nil:
		return r.log.TopicID()
	case r.path == "":
		return r.evidence[0].Topic
	}
	id, _ := partlog.ReadMetadata(fsys, r.path)
	return id
}

// lastEpoch implements retired.Facts.LastEpoch.
func (r *removal) lastEpoch(fsys vfs.FS) ids.LeaderEpoch {
	if r.log != nil {
		last, _ := r.log.LatestEpoch()
		return last
	}
	b, err := vfs.ReadFile(fsys, r.path+"/"+epochs.FileName, 64<<20)
	if errors.Is(err, os.ErrNotExist) { // the log was never flushed
		return ids.NoEpoch
	}
	h, invalid := epochs.Parse(b)
	if err != nil || invalid != nil {
		return retired.AnyEpoch
	}
	last, _ := h.Latest()
	return last.Epoch
}
