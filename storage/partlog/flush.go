package partlog

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// EpochsFlushFile is the name of the temporary file with which a flush replaces leader-epoch-checkpoint.
const EpochsFlushFile = epochs.FileName + ".flush.tmp"

// Flush makes everything before the end offset durable and raises the recovery point to this offset.
// Callers that arrive during a flush share the next flush. The offset and time index of the active segment are synced only
// after a truncation: a recovery finds the entries that they lack.
//
// A failed sync stops the log. The kernel may have dropped the written pages. The next sync would then
// succeed although the data of these pages is lost.
func (l *Log) Flush() error {
	_, err := l.flushTo(l.EndOffset())
	return err
}

// flushTo makes all records before the target offset durable. It reports whether anything had to be
// flushed.
func (l *Log) flushTo(target ids.Offset) (bool, error) {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	for {
		flushed, err := l.flushOnce(target)
		if err != errRenamed {
			return flushed, err
		}
	}
}

// errRenamed means that a flush failed because MoveTo has renamed the directory in the meantime.
var errRenamed = errors.New("the log's directory was renamed")

func (l *Log) flushOnce(target ids.Offset) (bool, error) {
	job, err := l.planFlush(target)
	if err != nil || job == nil {
		return false, err
	}
	return true, l.endFlush(job, job.run())
}

// endFlush records the result of a flush. The argument err is the error of its writes and syncs.
func (l *Log) endFlush(job *flushJob, err error) error {
	job.releaseFiles()
	if err == nil {
		if failed := l.awaitOtherSyncs(); failed != nil {
			return failed
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// If there was no space or no file descriptor for the epochs or the transaction indexes, the next
		// flush writes them.
		l.epochsDirty = l.epochsDirty || job.epochs != nil
		l.txnsDirty = l.txnsDirty || len(job.txns) > 0
		l.indexesCut = l.indexesCut || job.indexesCut
		if errors.Is(err, fs.ErrNotExist) && l.dir.Path != job.dir {
			return errRenamed
		}
		if errors.Is(err, ErrClosed) {
			return err
		}
		return l.failUnlessTemporary("flush", err)
	}
	if job.names {
		l.dir.fileCountSynced = max(l.dir.fileCountSynced, job.named)
	}
	if job.listed > 0 {
		l.list.synced = job.listed
	}
	l.unflushed = max(l.unflushed-job.bytes, 0)
	// A truncation during the flush may have lowered the end offset.
	if l.truncations == job.generation {
		was := max(l.segs.floor(l.recovered), 0)
		l.recovered = max(l.recovered, min(job.end, l.end))
		l.appendToList(was, l.segs.floor(l.recovered))
		l.endTruncation()
	}
	l.lastFlush = l.env.Clock()
	return nil
}

// awaitOtherSyncs returns the error that has stopped the log, if any. A flush calls it after its syncs have succeeded.
// A roll may have synced the same file meanwhile, and Linux reports a failed write to only one of the calls. The roll holds
// wmu until it has recorded its error.
func (l *Log) awaitOtherSyncs() error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	return l.Err()
}

type flushJob struct {
	log        *Log
	dir        string // the log's directory when the flush was planned
	end        ids.Offset
	generation int64 // the number of truncations
	bytes      int64 // appended since the previous flush
	files      []*segment.File
	txns       []*segment.Segment
	others     []string  // further files to sync, such as the producer snapshots that rolls have written
	epochs     []byte    // nil if the file is up to date
	named      int32     // the new value of fileCountSynced after this flush
	listed     int64     // the version of the segment list that is synced, or 0
	after      *detached // the flush waits until these segments are renamed; may be nil
	names      bool      // the directory must be synced
	indexesCut bool      // `others` has the indexes that a truncation has cut
}

func (j *flushJob) releaseFiles() {
	for _, f := range j.files {
		f.Release()
	}
}

// planFlush collects what must be synced. It returns nil if nothing must be synced.
func (l *Log) planFlush(target ids.Offset) (*flushJob, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return nil, err
	}
	if l.recovered >= target && !l.epochsDirty && !l.dir.namesDirty() || !l.dir.exists {
		return nil, nil
	}
	if _, err := l.activeForAppend(l.config.Load()); err != nil {
		return nil, err
	}
	if err := l.producers.indexRecoveredAborts(); err != nil {
		return nil, err
	}
	return l.newFlushJob()
}

// newFlushJob returns the job that makes the whole log durable. Callers hold wmu and mu.
func (l *Log) newFlushJob() (*flushJob, error) {
	job := &flushJob{log: l, dir: l.dir.Path, end: l.end, generation: l.truncations, bytes: l.unflushed, named: l.dir.fileCount, names: l.dir.namesDirty()}
	if d := l.trash.renaming(); d != nil && d.unflushed {
		job.after = d
	}
	for _, s := range l.unflushedSegs() {
		f, err := s.Log()
		if err != nil {
			return nil, l.failUnlessTemporary("flush", err)
		}
		job.files = append(job.files, f)
		if l.indexesCut || s != l.segs.active() { // Apache Kafka relies on the indexes before the recovery point
			job.others = append(job.others, s.UnsyncedIndexes()...)
		}
		if l.txnsDirty {
			if err := s.SaveTxns(); err != nil {
				return nil, l.failUnlessTemporary("flush", err)
			}
			job.txns, job.names = append(job.txns, s), true // the index file may be new, so the directory is synced too
		}
	}
	for _, f := range job.files {
		f.Acquire()
	}
	first, _ := slices.BinarySearch(l.producers.snapshots, l.recovered+1)
	for _, off := range l.producers.snapshots[first:] {
		job.others = append(job.others, l.dir.snapshotName(off))
	}
	if job.names && l.start > 0 && l.producers.state != nil && l.producers.state.Len() > 0 { // a roll may have replaced it, and it alone knows deleted batches
		job.others = append(job.others, l.dir.recentName())
	}
	if l.list != nil && l.list.synced != l.list.version {
		job.others, job.listed = append(job.others, l.dir.Path+"/"+SegmentListFile), l.list.version
	}
	if l.epochsDirty {
		job.epochs = l.epochs.Encode()
	}
	job.indexesCut = l.indexesCut
	l.epochsDirty, l.txnsDirty, l.indexesCut = false, false, false
	return job, nil
}

// unflushedSegs returns the segments that may hold batches after the recovery point, and always the
// active segment. Callers hold mu.
func (l *Log) unflushedSegs() []*segment.Segment {
	return l.segs[max(l.segs.floor(l.recovered), 0):]
}

// awaitRetention waits until segments that retention has removed unflushed cannot return after a crash.
func (j *flushJob) awaitRetention() error {
	if j.after == nil {
		return nil
	}
	<-j.after.renamed
	return j.after.err
}

func (j *flushJob) run() error {
	l := j.log
	if err := j.awaitRetention(); err != nil {
		return err
	}
	for _, f := range j.files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	for _, s := range j.txns {
		if err := s.SyncTxns(); err != nil {
			return err
		}
	}
	if err := l.dir.syncFiles(j.others); err != nil {
		return err
	}
	if j.epochs != nil {
		if err := j.writeEpochs(true); err != nil {
			return err
		}
		if err := j.installEpochs(); err != nil {
			return err
		}
	}
	switch {
	case j.names:
		return l.dir.syncNames(l.Dir())
	case j.epochs != nil:
		return l.dir.FS.SyncDir(l.Dir())
	}
	return nil
}

// writeEpochs writes the file that installEpochs renames to leader-epoch-checkpoint. A truncation may write the
// checkpoint at any time, because the locks that exclude it are not held. So a flush uses another temporary file.
func (j *flushJob) writeEpochs(sync bool) error {
	return writeFile(j.log.dir.FS, j.log.Dir()+"/"+EpochsFlushFile, j.epochs, sync)
}

// installEpochs replaces leader-epoch-checkpoint, unless a truncation began after the flush was planned.
func (j *flushJob) installEpochs() error {
	l := j.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return l.errf("flush", ErrClosed)
	}
	if l.truncations != j.generation {
		l.epochsDirty = true // the next flush writes the current history
		return nil
	}
	return l.dir.FS.Rename(l.dir.Path+"/"+EpochsFlushFile, l.dir.Path+"/"+epochs.FileName)
}

// Tick does the periodic work of a log. It rolls an old segment, flushes rolled segments and records
// that are older than flush.ms, removes deleted files, expires producers, and unloads sealed segments
// that were not read since the last Tick. It returns the error that stopped the log, if any. If the
// log is not in use, Tick costs only one atomic load.
func (l *Log) Tick(now int64) error {
	if !l.inUse.Load() || l.isClosed() {
		return nil
	}
	cfg := l.config.Load()
	if err := l.rollByTime(now, cfg); err != nil {
		return err
	}
	if target, due := l.flushDue(now, cfg); due {
		if _, err := l.flushTo(target); err != nil {
			return err
		}
	}
	filesErr := errors.Join(l.emptyTrash(now), l.updateList(), l.dropToken())
	l.mu.Lock()
	defer l.mu.Unlock()
	savesIndexes := !l.used || l.skipSaves == 0
	if s := l.segs.active(); s != nil && savesIndexes && s.HasUnsavedIndexes() {
		_ = l.unlockedFor(s, l.dir.indexEndsPrefetch(s.Base)) // the state is examined again
	}
	if l.closed || l.failed != nil {
		return l.failed
	}
	if l.producers.state != nil {
		l.producers.state.Expire(l.env.ExpiryTime(now), l.env.producerExpirationMs())
	}
	l.hints.tick(l.end)
	l.producers.count()
	busy := l.used
	if busy {
		l.used, l.lastUse = false, now
	}
	return errors.Join(filesErr, l.saveActiveIndexes(busy), l.unloadSealed())
}

// TickBacklog returns the number of segments whose files Tick may have to sync or remove.
func (l *Log) TickBacklog(now int64) (segments int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, s := range l.segs {
		if s.Loaded() || i+1 < len(l.segs) && l.segs[i+1].Base > l.recovered {
			segments++
		}
	}
	return segments + len(l.trash.due(l.space.trashTime(now)))
}

func (l *Log) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed || l.failed != nil
}

// rollByTime rolls a segment without timestamps that is older than segment.ms. Segments
// with timestamps are rolled by appends.
func (l *Log) rollByTime(now int64, cfg *Config) error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segs.active()
	if s == nil || !s.Active || sizeOf(s) == 0 {
		return nil
	}
	first, err := s.FirstTimestamp()
	if err != nil || first >= 0 || now-s.Created <= cfg.rollMs()-l.jitter {
		return err
	}
	return l.roll(now)
}

// flushAhead is the number of unflushed bytes at which Tick flushes a compacted log. A roll of a
// compacted log must sync the bytes that are still unflushed (see sealActive), and appends wait for
// the roll.
const flushAhead = 8 << 20

// flushDue returns the offset up to which Tick must flush. It returns false if no flush is necessary.
func (l *Log) flushDue(now int64, cfg *Config) (ids.Offset, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	unflushed := int64(l.end - l.recovered)
	if unflushed > 0 && (unflushed >= cfg.FlushMessages || max(now-l.lastFlush, l.lastFlush-now) >= cfg.FlushMs || cfg.Compact && l.unflushed >= flushAhead) {
		return l.end, true
	}
	if s := l.segs.active(); s != nil && s.Base > l.recovered {
		return s.Base, true
	}
	return 0, false
}

// unloadSealed unloads the sealed segments that were not read since the last Tick and are durable. A
// segment that must still be synced stays loaded: if one of its writes fails, a sync of a newly opened
// file may not report the error. Callers hold mu, which is released during syncs.
func (l *Log) unloadSealed() error {
	for i := 0; i+1 < len(l.segs); i++ {
		s := l.segs[i]
		if !s.Loaded() || s.UsedSinceTick || l.segs[i+1].Base > l.recovered {
			s.UsedSinceTick = false
			continue
		}
		err := s.SaveIndexes(false, true)
		if err == nil {
			names := s.UnsyncedIndexes()
			l.mu.Unlock()
			err = l.dir.syncFiles(names)
			l.mu.Lock()
		}
		if l.closed {
			return nil
		}
		if err != nil {
			s.IndexFilesStale = true // if too many files are open, the index is not saved now; the segment is still unloaded, to close its files
			if err = l.failUnlessTemporary("save an index", err); !errors.Is(err, ErrFileUnavailable) {
				return err
			}
		} else if s == l.segs.active() || s.UsedSinceTick || s.HasUnsavedIndexes() {
			continue // it was used during the sync
		} else {
			s.IndexesSynced()
		}
		s.Unload()
	}
	return nil
}

// indexTicks is the number of ticks between two writes of the offset and time indexes of a log that is used in each tick. A
// write opens two files, which costs as much as several small appends.
const indexTicks = 60

// saveActiveIndexes writes the index entries of the active segment for tools that read the files. Callers hold mu.
func (l *Log) saveActiveIndexes(busy bool) (err error) {
	s := l.segs.active()
	if s == nil || !s.Active {
		return nil
	}
	if busy && l.skipSaves > 0 {
		l.skipSaves--
		err = s.SaveTxns()
	} else {
		l.skipSaves = indexTicks - 1
		err = s.Save(false, false)
	}
	if err != nil && !vfs.Unavailable(err) {
		return l.failUnlessTemporary("save an index", err)
	}
	return nil
}
