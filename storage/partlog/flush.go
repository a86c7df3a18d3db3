package partlog

import (
	"errors"
	"io/fs"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/segment"
)

// EpochsFlushFile is the name of the temporary file with which a flush replaces leader-epoch-checkpoint.
const EpochsFlushFile = epochs.FileName + ".flush.tmp"

// Flush makes everything before the end offset durable and raises the recovery point to this offset.
// Callers that arrive during a flush share the next flush. Index files are written when a segment is
// rolled or closed: an incomplete index file only makes a recovery slower.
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
	err = job.run(l)
	for _, f := range job.files {
		f.Release()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// If there was no space or no file descriptor for the epochs or the transaction indexes, the next
		// flush writes them.
		l.epochsDirty = l.epochsDirty || job.epochs != nil
		l.txnsDirty = l.txnsDirty || len(job.txns) > 0
		if errors.Is(err, fs.ErrNotExist) && l.dir.Path != job.dir {
			return true, errRenamed
		}
		return true, l.failUnlessTemporary("flush", err)
	}
	if job.names {
		l.fileCountSynced = max(l.fileCountSynced, job.named)
	}
	l.unflushed = max(l.unflushed-job.bytes, 0)
	// A truncation during the flush may have lowered the end offset.
	if l.generation() == job.generation {
		l.recovered = max(l.recovered, min(job.end, l.end))
	}
	l.lastFlush = l.env.Clock()
	return true, nil
}

type flushJob struct {
	dir        string // the log's directory when the flush was planned
	end        ids.Offset
	generation int64
	bytes      int64 // appended since the previous flush
	files      []*segment.File
	txns       []*segment.Segment
	snapshots  []string  // snapshot files of the producer state that were written when segments were rolled
	epochs     []byte    // nil if the file is up to date
	named      int64     // the new value of fileCountSynced after this flush
	after      *detached // the flush waits until these segments are renamed; may be nil
	names      bool      // the directory must be synced
}

// generation returns a number that changes with every truncation.
func (l *Log) generation() int64 { return l.truncations }

// planFlush collects what must be synced. It returns nil if nothing must be synced.
func (l *Log) planFlush(target ids.Offset) (*flushJob, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return nil, err
	}
	if l.recovered >= target && !l.epochsDirty && !l.namesDirty() || !l.dirExists {
		return nil, nil
	}
	if _, err := l.activeForAppend(l.config.Load()); err != nil {
		return nil, err
	}
	job := &flushJob{dir: l.dir.Path, end: l.end, generation: l.generation(), bytes: l.unflushed, named: l.fileCount, names: l.namesDirty()}
	if d := l.detached; d != nil && d.unflushed {
		job.after = d
	}
	for _, s := range l.unflushedSegs() {
		f, err := s.Log()
		if err != nil {
			return nil, l.failUnlessTemporary("flush", err)
		}
		job.files = append(job.files, f.Acquire())
		if l.txnsDirty {
			if err := s.SaveTxns(); err != nil {
				return nil, l.failUnlessTemporary("flush", err)
			}
			job.txns, job.names = append(job.txns, s), true // the index file may be new, so the directory is synced too
		}
	}
	for _, off := range l.snapshots {
		if off > l.recovered {
			job.snapshots = append(job.snapshots, l.snapshotName(off))
		}
	}
	if l.epochsDirty {
		job.epochs = l.epochs.Encode()
	}
	l.epochsDirty, l.txnsDirty = false, false
	return job, nil
}

// unflushedSegs returns the segments that may hold batches after the recovery point, and always the
// active segment. Callers hold mu.
func (l *Log) unflushedSegs() []*segment.Segment {
	for i := range l.segs {
		if i+1 == len(l.segs) || l.segs[i+1].Base > l.recovered {
			return l.segs[i:]
		}
	}
	return nil
}

func (j *flushJob) run(l *Log) error {
	if j.after != nil {
		if <-j.after.renamed; j.after.err != nil {
			return j.after.err
		}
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
	if err := l.syncFiles(j.snapshots); err != nil {
		return err
	}
	if j.epochs != nil {
		if err := l.flushEpochs(j); err != nil {
			return err
		}
	}
	switch {
	case j.names:
		return l.syncNames(l.Dir())
	case j.epochs != nil:
		return l.dir.FS.SyncDir(l.Dir())
	}
	return nil
}

// flushEpochs replaces leader-epoch-checkpoint. A truncation may write the same file at any time, because
// the locks that exclude it are not held. So flushEpochs uses another temporary file, and a truncation that
// began after the flush was planned wins.
func (l *Log) flushEpochs(j *flushJob) error {
	dir := l.Dir() + "/"
	if err := writeFile(l.dir.FS, dir+EpochsFlushFile, j.epochs, true); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.generation() != j.generation {
		l.epochsDirty = true // the next flush writes the current history
		return nil
	}
	return l.dir.FS.Rename(dir+EpochsFlushFile, dir+epochs.FileName)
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
	trashErr := l.emptyTrash(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.failed != nil {
		return l.failed
	}
	if l.producers != nil {
		l.producers.Expire(now, l.env.producerExpirationMs())
	}
	if l.used {
		l.used, l.lastUse = false, now
	}
	return errors.Join(trashErr, l.saveActiveIndexes(), l.unloadSealed())
}

// CloseIdle closes a log that was not used for the given time, in ms: it flushes the log, saves the
// producer state, and releases files and memory. It reports whether it closed the log. The next use
// loads everything again.
func (l *Log) CloseIdle(now, idle int64) (bool, error) {
	if !l.inUse.Load() || !l.idle(now, idle) {
		return false, nil
	}
	if err := l.Flush(); err != nil {
		return true, err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.failed != nil || l.used || l.recovered < l.end {
		return false, nil
	}
	if err := l.unload(); err != nil {
		return true, err
	}
	l.inUse.Store(len(l.trash) > 0)
	return true, nil
}

func (l *Log) idle(now, idle int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.closed && l.failed == nil && !l.used && max(now-l.lastUse, l.lastUse-now) >= idle
}

// repeatMs is the time, in ms, for which an unused log can still recognize every batch that a producer
// sends again. Java's clients stop retrying a batch after 2 minutes, librdkafka after 5 minutes.
const repeatMs = 15 * 60_000

// unload releases files and memory. It keeps the producer state while a transaction is undecided, that
// is, until the high watermark has passed the transaction's marker. If the snapshot does not contain
// the whole producer state, unload also keeps the state for repeatMs.
//
// If the process can open no more files, unload still closes the open files, so that their descriptors
// become free. The next call saves what could not be saved.
func (l *Log) unload() error {
	var short error
	if l.producers != nil && !l.producers.Empty() {
		if short = l.takeSnapshot(l.end, true); short != nil && !errors.Is(short, ErrTooManyFiles) {
			return short
		}
	}
	if short == nil && l.producers != nil && !l.producers.ExceedsSnapshot(l.env.producerExpirationMs()) {
		l.dropProducers()
	}
	for _, s := range l.segs {
		err := l.saveBeforeUnload(s)
		if err != nil && !errors.Is(err, ErrTooManyFiles) {
			return err
		}
		short = errors.Join(short, err)
	}
	if short == nil {
		short = l.dropStraySnapshots()
	}
	l.unloadAll()
	return short
}

// dropProducers releases the producer state, except while a transaction is undecided. The caller must
// have saved the state in a snapshot.
func (l *Log) dropProducers() {
	if _, unstable := l.unstableOffset(); !unstable {
		l.producers, l.decided = nil, l.decided || l.producers != nil
	}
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
	s := l.active()
	if s == nil || !s.Active || l.sizeOf(s) == 0 {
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
	if s := l.active(); s != nil && s.Base > l.recovered {
		return s.Base, true
	}
	return 0, false
}

func (l *Log) saveBeforeUnload(s *segment.Segment) error {
	var err error
	if s.IndexFilesStale {
		err = s.Activate(l.config.Load().IndexIntervalBytes)
	}
	if err == nil && s.Active { // without Trim, the preallocated space would be read as batches when the segment is opened again
		err = s.Trim()
	}
	if err == nil {
		err = s.SaveIndexes(true, true) // the log file needs no sync, because CloseIdle has flushed the log
	}
	if err != nil {
		s.IndexFilesStale = true
		return l.failUnlessTemporary("save an index", err)
	}
	return nil
}

// unloadSealed unloads the sealed segments that were not read since the last Tick and are durable. A
// file that must still be synced stays open: if one of its writes fails, a sync through another
// descriptor may not report the error. Callers hold mu, which is released during syncs.
func (l *Log) unloadSealed() error {
	for i := 0; i+1 < len(l.segs); i++ {
		s := l.segs[i]
		if !s.Loaded() || s.UsedSinceTick || l.segs[i+1].Base > l.recovered {
			s.UsedSinceTick = false
			continue
		}
		err := s.SaveIndexes(false, false)
		if err == nil {
			names := s.UnsyncedIndexes()
			l.mu.Unlock()
			err = l.syncFiles(names)
			l.mu.Lock()
		}
		if l.closed {
			return nil
		}
		if err != nil {
			s.IndexFilesStale = true // if too many files are open, the index is not saved now; the segment is still unloaded, to close its files
			if err = l.failUnlessTemporary("save an index", err); !errors.Is(err, ErrTooManyFiles) {
				return err
			}
		} else if s == l.active() || s.UsedSinceTick || s.HasUnsavedIndexes() {
			continue // it was used during the sync
		} else {
			s.IndexesSynced()
		}
		s.Unload()
	}
	return nil
}

// saveActiveIndexes writes the index entries of the active segment for tools that read the files. Callers hold mu.
func (l *Log) saveActiveIndexes() error {
	if s := l.active(); s != nil && s.Active {
		if err := s.Save(false, false); err != nil && !FilesRanOut(err) {
			return l.failUnlessTemporary("save an index", err)
		}
	}
	return nil
}

// Close closes the log. If clean is true, it first flushes, and leaves the same files as Kafka: a
// producer snapshot at the end offset, trimmed files and complete indexes. If clean is false, it
// writes nothing, as if the process had been killed.
func (l *Log) Close(clean bool) error {
	var err error
	if clean && l.Err() == nil {
		err = l.closeCleanly()
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	l.awaitDetached()
	l.unloadAll()
	return err
}

func (l *Log) closeCleanly() error {
	l.mu.Lock()
	if l.closed || !l.dirExists || l.untouched && l.recovered == l.end {
		l.mu.Unlock()
		return nil // nothing was written since the last clean shutdown
	}
	l.mu.Unlock()
	if err := l.Flush(); err != nil {
		return err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.producers != nil || len(l.segs) > 0 && l.segs[len(l.segs)-1].Active {
		if err := l.takeSnapshot(l.end, true); err != nil {
			return err
		}
	}
	for _, s := range l.segs {
		if s.IndexFilesStale {
			if err := s.Activate(l.config.Load().IndexIntervalBytes); err != nil {
				return l.fail("close", err)
			}
		}
		if !s.Loaded() {
			continue
		}
		if s.Active {
			if err := s.Trim(); err != nil {
				return l.fail("close", err)
			}
		}
		if err := s.Save(true, true); err != nil {
			return l.fail("close", err)
		}
	}
	if err := l.syncNames(l.dir.Path); err != nil {
		return l.fail("close", err)
	}
	return nil
}
