package partlog

import (
	"errors"
	"io/fs"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A sync makes only the batches durable, and leaves the recovery point unchanged. After a crash, the epochs, indexes and
// producer state are rebuilt from the batches. A flush (flush.go) saves these too, and so needs more writes.

// unknownBytes is the value of syncedBytes until a sync has covered the active segment, its name and the token.
const unknownBytes = -1

// syncState says how much of the active segment is durable, for the journal (tail.go).
type syncState struct {
	token Token
	// syncedBytes are durable, in the segment or in the journal, and so are all earlier segments.
	syncedBytes int32
	// writtenBytes were synced in the segment, or passed to StartWriteback.
	writtenBytes int32
}

// durableEnd returns the offset before which all batches survive a power cut. Callers hold mu.
func (l *Log) durableEnd() ids.Offset { return max(l.recovered, l.synced) }

// SyncDue reports whether Config.Sync is set and some batches are not durable. Only the records before the returned offset
// then count as stored on this replica. The others wait for FlushIfDue, or for a journal (see Tail).
func (l *Log) SyncDue() (durable ids.Offset, due bool) {
	if !l.config.Load().Sync {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.durableEnd(), l.durableEnd() < l.end
}

// FlushDue reports whether flush.messages or more records are not durable. If so, only the records before the returned
// offset may be acknowledged, even with acks=1, and the others must wait for FlushIfDue.
func (l *Log) FlushDue() (durable ids.Offset, due bool) {
	c := l.config.Load()
	if c.FlushMessages == math.MaxInt64 {
		return 0, false // the default value costs no lock
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.durableEnd(), int64(l.end-l.durableEnd()) >= c.FlushMessages
}

// FlushIfDue flushes the log if FlushDue says so, and otherwise syncs it if SyncDue says so. Appends and reads continue
// meanwhile.
//
// The batches are already in the log, so a lack of space or file descriptors must not be an error: the producer would
// assume that its records were refused. In that case a sync replaces the flush. If even that lacks a descriptor, the
// error is ErrFileUnavailable, and the caller must try again. After any other error the log fails.
func (l *Log) FlushIfDue() error {
	if _, due := l.FlushDue(); due {
		if err := l.Flush(); !errors.Is(err, ErrDiskFull) && !errors.Is(err, ErrFileUnavailable) {
			return err
		}
	} else if _, due := l.SyncDue(); !due {
		return nil
	}
	return l.syncBatches(true)
}

// syncJob is a sync of the log files that may hold batches which are not durable.
type syncJob struct {
	flushJob
	active *segment.Segment
	size   int64 // of the active segment
	// replacesToken: the journal has batches that a truncation has removed.
	replacesToken bool
}

// syncBatches syncs the log files, which also makes a truncation durable. New batches also need the names of their files,
// which costs up to three more syncs, once for each segment.
func (l *Log) syncBatches(withNames bool) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	for {
		if err := l.syncOnce(withNames); err != errRenamed {
			return err
		}
	}
}

func (l *Log) syncOnce(withNames bool) error {
	job, err := l.planSync(withNames)
	if err == nil {
		err = job.run()
	}
	job.releaseFiles()
	return l.finishSync(&job, withNames, err)
}

// finishSync records the result of a job.
func (l *Log) finishSync(job *syncJob, withNames bool, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	isTemporary := errors.Is(err, ErrMissing) || vfs.Unavailable(err)
	switch {
	case l.closed: // its directory may be gone, which is no failure of the disk
		return l.errf("flush", ErrClosed)
	case errors.Is(err, fs.ErrNotExist) && l.dir.Path != job.dir:
		return errRenamed
	case isTemporary && l.failed == nil:
		return l.failUnlessTemporary("flush", err)
	case err != nil:
		return l.fail("flush", err)
	case l.truncations == job.generation:
		l.endSync(job, withNames)
	}
	return nil
}

// planSync returns the job of a sync. The caller releases its files, also after an error.
func (l *Log) planSync(withNames bool) (syncJob, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	job := syncJob{flushJob: flushJob{log: l, dir: l.dir.Path, end: l.end, generation: l.truncations, named: l.dir.fileCount}}
	if err := l.usable(); err != nil || len(l.segs) == 0 {
		return job, err
	}
	if withNames && l.config.Load().Sync {
		l.ensureToken()
	}
	job.active, job.size = l.segs.active(), sizeOf(l.segs.active())
	job.replacesToken = l.truncationUnsynced && l.journaled
	job.names = withNames && l.syncedBytes == unknownBytes || job.replacesToken
	if d := l.trash.renaming(); d != nil && d.unflushed {
		job.after = d
	}
	for _, s := range l.segs[max(l.segs.floor(l.durableEnd()), 0):] {
		f, err := s.Log()
		if err != nil {
			return job, err
		}
		job.files = append(job.files, f.Acquire())
	}
	return job, nil
}

func (j *syncJob) run() error {
	l := j.log
	if err := j.awaitRetention(); err != nil {
		return err
	}
	for _, f := range j.files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	if j.replacesToken {
		if err := j.replaceToken(); err != nil {
			return err
		}
	}
	if j.names {
		if err := l.dir.syncNames(j.dir); err != nil {
			return err
		}
	}
	return l.awaitOtherSyncs()
}

// replaceToken does nothing if an append has made the truncation durable meanwhile, or another truncation has followed.
func (j *syncJob) replaceToken() error {
	l := j.log
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || !l.truncationUnsynced || l.truncations != j.generation {
		return err
	}
	return l.replaceToken()
}

// endSync records the result of a sync that no truncation has overtaken. Callers hold mu.
func (l *Log) endSync(job *syncJob, withNames bool) {
	if job.replacesToken && l.truncationUnsynced {
		l.journaled = false
	}
	l.endTruncation()
	if job.names {
		l.dir.fileCountSynced = max(l.dir.fileCountSynced, job.named)
	}
	if !withNames && !job.names {
		return
	}
	l.synced = max(l.synced, job.end)
	if job.active != nil && job.active == l.segs.active() {
		l.syncedBytes = max(l.syncedBytes, int32(job.size))
		l.writtenBytes = max(l.writtenBytes, int32(job.size))
	}
}

// forgetSyncedBytes is called when the active segment is replaced or cut. The next sync covers its name too. Callers hold mu.
func (l *Log) forgetSyncedBytes() { l.syncedBytes, l.writtenBytes = unknownBytes, 0 }

// assumeSynced is called by Open if all files of the log are durable.
func (l *Log) assumeSynced() {
	l.synced = l.end
	if s := l.segs.active(); s != nil && !l.truncationUnsynced {
		l.syncedBytes, l.writtenBytes = int32(sizeOf(s)), int32(sizeOf(s))
	}
}
