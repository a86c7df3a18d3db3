package partlog

import (
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/privatefile"
)

// truncationMark is an empty file that exists while a truncation is not durable. If the process is killed meanwhile, the
// next one does the sync. The file itself needs none, because a power cut decides the truncation either way. Apache Kafka
// removes it because of its suffix.
const truncationMark = privatefile.TruncationMark

// deferTruncationSync prepares a truncation without a sync. It returns false if the truncation must be synced at once,
// as on a full disk. Callers hold wmu and mu.
func (l *Log) deferTruncationSync() bool {
	if !l.truncationUnsynced {
		l.truncationUnsynced = writeFile(l.dir.FS, l.dir.Path+"/"+truncationMark, nil, false) == nil
	}
	return l.truncationUnsynced
}

// endTruncation is called when all truncations are durable in the segments. They end only when the journal cannot undo them
// either. Callers hold mu.
func (l *Log) endTruncation() {
	if l.truncationUnsynced && !l.journaled {
		l.truncationUnsynced = false
		_ = deletion.Remove(l.dir.FS, l.dir.Path+"/"+truncationMark, deletion.NoRecords) // if it stays, it costs one sync
	}
}

// TruncationUnsynced reports whether the next append would first have to sync a truncation.
func (l *Log) TruncationUnsynced() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncationUnsynced
}

// SyncTruncation makes the latest truncation durable. Unlike the sync of an append, it blocks no writer. After
// ErrFileUnavailable the caller may try again. After any other error the log is unusable.
func (l *Log) SyncTruncation() error {
	if !l.TruncationUnsynced() {
		return nil
	}
	return l.syncBatches(false)
}

// syncTruncationToWrite makes the latest truncation of the active segment durable. Callers hold wmu and mu. It
// releases mu during the sync.
func (l *Log) syncTruncationToWrite() error {
	s := l.segs.active()
	if !l.truncationUnsynced || s == nil {
		return nil
	}
	f, err := s.Log()
	if err != nil {
		return l.failUnlessTemporary("truncate", err)
	}
	defer f.Acquire().Release()
	l.mu.Unlock()
	err = f.Sync()
	l.mu.Lock()
	if err != nil {
		return l.fail("truncate", err)
	}
	if l.truncationUnsynced && l.journaled {
		if err := l.retireEntries(); err != nil {
			return l.failUnlessTemporary("truncate", err)
		}
	}
	l.endTruncation()
	return nil
}

// retireEntries durably replaces the token. Callers hold wmu and mu. It releases mu during the sync.
func (l *Log) retireEntries() error {
	if err := l.replaceToken(); err != nil {
		return err
	}
	dir := l.dir.Path
	l.mu.Unlock()
	err := l.dir.FS.SyncDir(dir)
	l.mu.Lock()
	if err == nil {
		l.journaled = false
	}
	return err
}
