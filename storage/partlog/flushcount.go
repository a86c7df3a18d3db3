package partlog

import (
	"errors"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// FlushDue reports whether flush.messages or more records are not durable, or a transactional batch with FlushTransactions.
// If so, only the records before the returned offset may be acknowledged, and the others must wait for FlushIfDue.
func (l *Log) FlushDue() (durable ids.Offset, due bool) {
	c := l.config.Load()
	if c.FlushMessages == math.MaxInt64 && !c.FlushTransactions {
		return 0, false // the default value costs no lock
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	durable = max(l.recovered, l.synced)
	return durable, int64(l.end-durable) >= c.FlushMessages || c.FlushTransactions && l.end-l.plainTail > durable
}

// FlushIfDue flushes the log if FlushDue says so. Appends and reads continue meanwhile.
//
// The batches are already in the log, so a lack of space or file descriptors must not be an error: the producer would
// assume that its records were refused. In that case only the batches are synced. After a crash, epochs and transaction
// indexes are rebuilt from the batches. If even that lacks a descriptor, the error is ErrFileUnavailable, and the
// caller must try again. After any other error the log fails.
func (l *Log) FlushIfDue() error {
	if _, due := l.FlushDue(); !due {
		return nil
	}
	err := l.Flush()
	if errors.Is(err, ErrDiskFull) || errors.Is(err, ErrFileUnavailable) {
		err = l.syncBatches(true)
	}
	return err
}

// syncBatches syncs the log files, and leaves the recovery point unchanged. That makes a truncation durable. Batches
// also need their files' names, which costs up to three more syncs.
func (l *Log) syncBatches(withNames bool) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	job, err := l.unsynced()
	for _, f := range job.files {
		if err == nil {
			err = f.Sync()
		}
		f.Release()
	}
	if err == nil && withNames {
		err = l.dir.syncNames(job.dir)
	}
	if err == nil {
		err = l.awaitOtherSyncs()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.closed: // its directory may be gone, which is no failure of the disk
		return l.errf("flush", ErrClosed)
	case vfs.Unavailable(err) && l.failed == nil:
		return l.failUnlessTemporary("flush", err)
	case err != nil:
		return l.fail("flush", err)
	case l.truncations == job.generation:
		if withNames {
			l.synced = job.end
		}
		l.endTruncation()
	}
	return nil
}

// unsynced returns a job with the log files that may hold batches after the recovery point. The
// caller releases them.
func (l *Log) unsynced() (flushJob, error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	job := flushJob{log: l, dir: l.dir.Path, end: l.end, generation: l.truncations}
	if err := l.usable(); err != nil {
		return job, err
	}
	for _, s := range l.unflushedSegs() {
		f, err := s.Log()
		if err != nil {
			return job, err
		}
		job.files = append(job.files, f.Acquire())
	}
	return job, nil
}
