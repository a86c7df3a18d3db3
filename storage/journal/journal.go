package journal

import (
	"errors"
	"fmt"
	"sync"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// MaxFileBytes is the largest useful size of each of the two files. It limits what a start after a crash replays.
const MaxFileBytes = 64 << 20

// ErrNoRoom means that a frame was not written, because the journal or the disk is full. Its logs must sync themselves.
var ErrNoRoom = errors.New("the journal has no room")

var errShortened = errors.New("its file was shortened")

var fileNames = [2]string{privatefile.JournalA, privatefile.JournalB}

// Options are the arguments of New.
type Options struct {
	FS        vfs.FS
	Dir       string // the log directory; Replay must have removed its journal files
	FileBytes int64  // the size to which each file may grow
	// Incarnation identifies this process. The next Replay returns it if the directory has lost nothing.
	Incarnation ids.UUID
	// SyncLogs makes the journaled bytes of logs durable in their segments.
	SyncLogs func([]*partlog.Log) error
	// OnFailure is called when a write or sync has failed.
	OnFailure func(error)
}

// Journal is the journal of one log directory. One goroutine at a time may call Add and Commit, and another one Checkpoint.
type Journal struct {
	o Options
	// Due receives a value when a file is full or lost, so that its checkpoint must not wait for Interval.
	Due chan struct{}

	// Only Add and Commit use these fields.
	frame []byte // begins at a page, for vfs.Direct; empty if it has no entry
	added []*partlog.Log

	handles [2]vfs.File // nil until Checkpoint has created the file; only the goroutine that has set files.writing uses a handle

	mu     sync.Mutex // never held during I/O
	files  files
	logs   [2]map[*partlog.Log]struct{} // those with entries in each file
	failed error
	lost   error // for the next Verify
}

// New returns a journal that has no room until Checkpoint has created its files.
func New(o Options) *Journal {
	return &Journal{o: o, Due: make(chan struct{}, 1), files: files{capacity: o.FileBytes / blockBytes * blockBytes}}
}

func (j *Journal) path(file int) string { return j.o.Dir + "/" + fileNames[file] }

// Room returns the number of bytes that the next frame may have. It is 0 after a failure.
func (j *Journal) Room() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed != nil {
		return 0
	}
	return j.files.room()
}

// Fits reports whether a tail of this directory can be added to the frame without exceeding `room`.
func (j *Journal) Fits(t *partlog.Tail, room int) bool {
	return t.IsIn(j.o.FS) && max(len(j.frame), prefixBytes)+entrySize(&t.Place, t.Bytes) <= room
}

// Add copies a tail to the frame. After an error, as when the log was truncated meanwhile, the frame is unchanged.
func (j *Journal) Add(t *partlog.Tail) error {
	before := len(j.frame)
	start := max(before, prefixBytes)
	end := start + entrySize(&t.Place, t.Bytes)
	j.reserve(end)
	j.frame = appendEntryHeader(j.frame[:start], &t.Place, t.Bytes)
	if err := t.Read(j.frame[len(j.frame):end]); err != nil {
		j.frame = j.frame[:before]
		return err
	}
	j.frame = j.frame[:end]
	j.added = append(j.added, t.Log)
	return nil
}

// reserve makes the frame's buffer large enough for n bytes.
func (j *Journal) reserve(n int) {
	if n > cap(j.frame) {
		j.frame = append(vfs.AlignedBuffer(min(2*n, maxFrameBytes+maxGrowthBytes)), j.frame...)
	}
}

// Commit writes the frame, and returns when it is durable. It begins a new frame in any case. An error other than ErrNoRoom
// stops the journal.
func (j *Journal) Commit() error {
	if len(j.frame) == 0 {
		return nil
	}
	defer func() {
		clear(j.added)
		j.frame, j.added = j.frame[:0], j.added[:0]
	}()
	size := wholeBlocks(len(j.frame))
	w, err := j.begin(size)
	if err != nil {
		return err
	}
	sealFrame(j.frame, w.lap, w.durableSize)
	j.reserve(w.bytes)
	clear(j.frame[len(j.frame):w.bytes])
	if err = j.write(w, j.frame[:w.bytes]); err != nil {
		size = 0
	}
	j.mu.Lock()
	j.files.end(w, size)
	j.closeIfStopped()
	j.mu.Unlock()
	if partlog.IsShortage(err) || err == errShortened {
		return fmt.Errorf("%w: %w", ErrNoRoom, err)
	}
	return j.fail(err)
}

// begin returns the place of the frame. Its logs belong to the file's checkpoint from now on.
func (j *Journal) begin(size int) (write, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed != nil {
		return write{}, j.failed
	}
	w, ok := j.files.begin(size)
	if !ok {
		return w, ErrNoRoom
	}
	for _, l := range j.added {
		j.addLog(w.file, l)
	}
	if w.seals {
		j.requestCheckpoint()
	}
	return w, nil
}

// addLog adds a log to the checkpoint of a file. Callers hold mu.
func (j *Journal) addLog(file int, l *partlog.Log) {
	if j.logs[file] == nil {
		j.logs[file] = map[*partlog.Log]struct{}{}
	}
	j.logs[file][l] = struct{}{}
}

func (j *Journal) requestCheckpoint() {
	select {
	case j.Due <- struct{}{}:
	default: // a value is pending already
	}
}

// write checks the file's size first, because the write would hide a cut from Verify.
func (j *Journal) write(w write, b []byte) error {
	f := j.handles[w.file]
	size, err := f.Size()
	if err != nil {
		return err
	}
	if !j.checkSize(w.file, size, w.durableSize) {
		return errShortened
	}
	return writeDurably(f, b, w.position)
}

func writeDurably(f vfs.File, b []byte, position int64) error {
	if _, err := f.WriteAt(b, position); err != nil {
		return err
	}
	return f.Sync()
}

// fail stops the journal, unless err is nil.
func (j *Journal) fail(err error) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w: journal: %w", partlog.ErrFailed, err)
	j.mu.Lock()
	isFirst := j.failed == nil
	if isFirst {
		j.failed = err
	}
	j.mu.Unlock()
	if isFirst {
		j.o.OnFailure(err)
	}
	return err
}

// Close stops the journal, and keeps its files. A checkpoint that is still running frees no file afterwards.
func (j *Journal) Close() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed == nil {
		j.failed = partlog.ErrClosed
	}
	j.closeIfStopped()
}

// closeIfStopped closes the files that nobody writes. A write that hangs closes its file when it returns. Callers hold mu.
func (j *Journal) closeIfStopped() {
	for i := range j.handles {
		if j.failed != nil && !j.files.writing[i] && j.handles[i] != nil {
			_ = j.handles[i].Close() // each write was synced
			j.handles[i] = nil
		}
	}
}
