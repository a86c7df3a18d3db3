package partlog

import (
	"errors"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// maxTailBytes is the size from which a second copy in the journal costs a disk more than the writes of a sync.
const maxTailBytes = 128 << 10

// Place is a position in the log file of a segment.
type Place struct {
	TP       ids.TopicPartition
	TopicID  ids.TopicID
	Token    Token
	Segment  ids.Offset // its base offset
	Position int64
}

// Tail is the end of the active segment that is not durable yet. Once a journal has a durable copy, its owner calls Confirm.
type Tail struct {
	Log *Log
	Place
	Bytes int

	file       *segment.File
	end        ids.Offset
	generation int64 // the number of truncations
}

// Way says how the end of a log becomes durable.
type Way uint8

const (
	AlreadyDurable Way = iota
	ByJournal
	BySync // the caller must call FlushIfDue
	Locked // the log is busy, so the caller must ask again
)

// Way returns how the end of the log becomes durable now. It is never Locked.
func (l *Log) Way() Way {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.way()
}

// way is Way for callers that hold mu.
func (l *Log) way() Way {
	switch {
	case l.usable() != nil:
		return BySync // which returns the error
	case l.durableEnd() >= l.end:
		return AlreadyDurable
	case l.token == 0 || l.syncedBytes == unknownBytes || l.truncationUnsynced || !l.segs.active().Active:
		return BySync
	case sizeOf(l.segs.active())-int64(l.syncedBytes) > maxTailBytes:
		return BySync
	}
	return ByJournal
}

// Tail returns the tail for a journal, if the way is ByJournal. The caller must then call Release. Tail never waits, so
// that one log does not delay the others of its disk.
func (l *Log) Tail() (Tail, Way) {
	if !l.mu.TryLock() {
		return Tail{}, Locked
	}
	defer l.mu.Unlock()
	if way := l.way(); way != ByJournal {
		return Tail{}, way
	}
	s := l.segs.active()
	f, err := s.Log()
	if err != nil {
		return Tail{}, BySync
	}
	l.journaled = true
	from := int64(l.syncedBytes)
	return Tail{
		Log: l, Place: Place{TP: l.tp, TopicID: l.topicID, Token: l.token, Segment: s.Base, Position: from},
		Bytes: int(sizeOf(s) - from), file: f.Acquire(), end: l.end, generation: l.truncations,
	}, ByJournal
}

// IsIn reports whether the log is on the file system of a log directory. It may have moved since its sync was requested.
func (t *Tail) IsIn(fsys vfs.FS) bool { return t.Log.dir.FS == fsys }

// Read copies the tail to a buffer of its size. If the log is truncated meanwhile, the bytes are arbitrary. That does no
// harm, because the log grows only with another token.
func (t *Tail) Read(b []byte) error {
	_, err := t.file.ReadAt(b, t.Position)
	return err
}

// Release ends the use of the file. Confirm may still be called.
func (t *Tail) Release() { t.file.Release() }

// Confirm records that a journal has a durable copy of the tail.
func (t *Tail) Confirm() {
	l := t.Log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.truncations != t.generation || l.usable() != nil {
		return
	}
	l.synced = max(l.synced, t.end)
	if s := l.segs.active(); s != nil && s.Base == t.Segment && l.syncedBytes != unknownBytes {
		l.syncedBytes = max(l.syncedBytes, int32(t.Position)+int32(t.Bytes))
	}
}

// StartWriteback asks the kernel to write the bytes of the active segment that are durable only in a journal.
// It makes nothing durable.
func (l *Log) StartWriteback() {
	l.mu.Lock()
	s, from, n := l.segs.active(), int64(l.writtenBytes), int64(l.syncedBytes-l.writtenBytes)
	var f *segment.File
	if n > 0 && l.usable() == nil && l.recovered < l.end && s.Loaded() {
		if open, err := s.Log(); err == nil { // the sync reports an error
			f, l.writtenBytes = open.Acquire(), l.syncedBytes
		}
	}
	l.mu.Unlock()
	if f != nil {
		defer f.Release()
		f.StartWriteback(from, n)
	}
}

// IsJournaled reports whether a journal may have the only durable copy of some batches. SyncSegments ends that.
func (l *Log) IsJournaled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.journaled && !l.closed && l.recovered < l.end
}

// SyncSegments makes all batches durable in their own files, so that the journal's entries of this log are no longer needed.
// A closed log has nothing to do.
func (l *Log) SyncSegments() error {
	if errors.Is(l.Err(), segment.ErrCorrupt) { // the log has stopped, but its disk is healthy
		return vfs.SyncFile(l.dir.FS, l.activePath())
	}
	if err := l.syncBatches(true); !errors.Is(err, ErrClosed) {
		return err
	}
	return nil
}

// activePath returns "" if the log has no segment.
func (l *Log) activePath() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.segs.active(); s != nil {
		return s.Path()
	}
	return ""
}
