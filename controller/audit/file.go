package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/gregorbroker/gregor/storage/vfs"
)

const (
	// createDelay is the time that logrotate gets to create the new file after it has renamed the old one. If the
	// node is first, logrotate moves the node's file to an unusual name.
	createDelay = 50 * time.Millisecond
	// postrotateTime is the time after a rotation by another program in which SIGHUP counts as a part of that rotation.
	postrotateTime = time.Minute
	// chainFileSize is the fixed size of the file with the end of the chain, so that it can be overwritten on a full disk.
	chainFileSize = 128
	// rotatedLayout is the format of the time in the name of a rotated file.
	rotatedLayout = "20060102T150405Z"
)

// logFile is the file that has the name gregor.audit.log.file. Other programs may rename, delete or truncate it at
// any time. The chain of hashes continues in the next file. Its methods must not be called concurrently.
type logFile struct {
	path     string
	maxBytes int64 // gregor.audit.log.max.bytes
	log      *zap.Logger

	file      *os.File
	size      int64 // of the complete lines, in bytes
	chain     Chain
	chainFile *os.File  // has a copy of chain, for a start with an empty file; nil if it cannot be opened
	rotated   time.Time // when a rotation by another program was noticed
	stuckAt   int64     // the size at which the last rotation failed, or 0
}

// open opens the file at the start, and verifies its end. It removes an incomplete last line.
func (f *logFile) open() (err error) {
	if f.file, err = vfs.OpenForAppend(f.path); err != nil {
		return err
	}
	if f.chain, f.size, err = trimmedEnd(f.file); err != nil {
		return errors.Join(fmt.Errorf("%s: %w: move the file away to begin a new one", f.path, err), f.file.Close())
	}
	switch last := f.openChainFile(); {
	case f.size == 0:
		f.chain = last
	case last.Sequence >= f.chain.Sequence && last != f.chain:
		f.log.Warn("The end of the audit log was changed or removed, or was lost in a power failure", zap.String("file", f.path),
			zap.Int64("last_entry", f.chain.Sequence), zap.Int64("last_written", last.Sequence), zap.String("hash", last.Last))
	}
	f.saveChain()
	return nil
}

// openForAppend opens a file so that each write goes to its end, also after another program has truncated it.
// trimmedEnd returns the last entry and the size of a file, after it has removed an incomplete last line.
func trimmedEnd(file *os.File) (Chain, int64, error) {
	st, err := file.Stat()
	if err == nil && !st.Mode().IsRegular() {
		err = errors.New("not a regular file")
	}
	if err != nil {
		return Chain{}, 0, err
	}
	if isEmptyLine(file) {
		return Chain{}, 0, os.Truncate(file.Name(), 0)
	}
	end, size, err := VerifyEnd(file, st.Size())
	if err == nil && size < st.Size() {
		err = os.Truncate(file.Name(), size) // Windows cannot truncate through a handle for appending
	}
	return end, size, err
}

// isEmptyLine reports whether a file has only a line break, which "echo > FILE" leaves when it clears a log.
func isEmptyLine(file *os.File) bool {
	var head [3]byte
	n, _ := file.ReadAt(head[:], 0) // after an error the caller reads the file again
	return string(head[:n]) == "\n" || string(head[:n]) == "\r\n"
}

// openChainFile returns the entry that the node has written last, or zero. The name of the file begins with
// a dot, so that the patterns of logrotate do not match it.
func (f *logFile) openChainFile() (last Chain) {
	if f.chainFile != nil {
		f.chainFile.Close()
	}
	name := filepath.Join(filepath.Dir(f.path), "."+filepath.Base(f.path)+".chain")
	var err error
	if f.chainFile, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		f.log.Warn("The audit log's hash chain will restart if the node starts with an empty file", zap.Error(err))
	} else if json.NewDecoder(f.chainFile).Decode(&last) != nil {
		return Chain{}
	}
	return last
}

// saveChain ignores errors, because the log itself has the same information unless it is empty.
func (f *logFile) saveChain() {
	if raw, err := json.Marshal(f.chain); err == nil && f.chainFile != nil {
		_, _ = f.chainFile.WriteAt(fmt.Appendf(nil, "%-*s\n", chainFileSize-1, raw), 0)
	}
}

// write appends the line whose entry is next. After an error the file ends with the last complete line.
func (f *logFile) write(line []byte, next Chain, flush bool) error {
	if err := f.followPath(); err != nil {
		return err
	}
	if f.maxBytes > 0 && f.size > 0 && f.size-f.stuckAt+int64(len(line)) > f.maxBytes {
		if err := f.rotate(); err != nil {
			return err
		}
	}
	n, err := f.file.Write(line)
	if err == nil && flush {
		err = f.file.Sync()
	}
	if err != nil {
		if st, failed := f.file.Stat(); failed == nil && n > 0 && f.isAtPath(st) {
			err = errors.Join(err, os.Truncate(f.path, max(0, st.Size()-int64(n))))
		}
		return err
	}
	f.chain, f.size = next, f.size+int64(n)
	f.saveChain()
	return nil
}

func (f *logFile) isAtPath(open fs.FileInfo) bool {
	named, err := os.Stat(f.path)
	return err == nil && os.SameFile(named, open)
}

// followPath opens the path again if another program has renamed, deleted or changed the file.
func (f *logFile) followPath() error {
	st, err := f.file.Stat()
	if err == nil && st.Size() == f.size && f.isAtPath(st) {
		return nil
	}
	if _, err := os.Stat(f.path); errors.Is(err, fs.ErrNotExist) && time.Since(f.rotated) > 10*createDelay {
		time.Sleep(createDelay)
	}
	f.rotated = time.Now()
	return f.reopen()
}

// reopen continues the chain in the file that has the path now. If this file has other entries, it is moved away first.
func (f *logFile) reopen() error {
	next, err := vfs.OpenForAppend(f.path)
	if err != nil {
		return err
	}
	end, size, err := trimmedEnd(next)
	if errors.Is(err, ErrBroken) || err == nil && size > 0 && end != f.chain {
		next.Close()
		var name string
		if name, err = f.moveAway(); err != nil {
			return err
		}
		f.log.Warn("Another program has changed the end of the audit log; the chain continues in a new file", zap.String("changed_file", name))
		size = 0
		next, err = vfs.OpenForAppend(f.path)
	}
	if err != nil {
		next.Close()
		return err
	}
	_ = f.file.Sync() // only logins and refusals are not on disk yet, and they never fail
	f.file.Close()
	f.file, f.size, f.stuckAt = next, size, 0
	f.openChainFile() // the whole directory may be new
	f.saveChain()
	if f.chainFile != nil {
		_ = f.chainFile.Sync() // see saveChain
	}
	if err := vfs.OS.SyncDir(filepath.Dir(f.path)); err != nil {
		f.log.Warn("The new audit log may be lost in a power failure", zap.Error(err))
	}
	f.log.Info("The audit log continues in a new file", zap.String("file", f.path), zap.Int64("after_entry", f.chain.Sequence), zap.String("hash", f.chain.Last))
	return nil
}

// rotate begins a new file. If the present one cannot be renamed, it remains in use.
func (f *logFile) rotate() error {
	if _, err := f.moveAway(); err != nil {
		f.stuckAt = f.size
		f.log.Warn("Cannot rotate the audit log; the file continues to grow", zap.Error(err))
		return nil
	}
	old, unknown := f.file.Stat()
	err := f.reopen()
	if err == nil && unknown == nil {
		_ = f.file.Chmod(old.Mode()) // for a program that ships the log; the node itself does not need it
	}
	return err
}

// moveAway gives the file a name with the time and the number of the last entry. It keeps a symbolic link to the file.
func (f *logFile) moveAway() (string, error) {
	target, err := filepath.EvalSymlinks(f.path)
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("%s.%s-%012d", target, time.Now().UTC().Format(rotatedLayout), f.chain.Sequence)
	for _, err := os.Lstat(name); err == nil; _, err = os.Lstat(name) {
		name += "_"
	}
	return name, os.Rename(target, name)
}

// hangup begins a new file, unless another program has just done so.
func (f *logFile) hangup() error {
	if err := f.followPath(); err != nil {
		return err
	}
	postrotate := time.Since(f.rotated) < postrotateTime
	if f.rotated = (time.Time{}); postrotate || f.size == 0 {
		return nil
	}
	return f.rotate()
}

func (f *logFile) closeFiles() error {
	if f.chainFile != nil {
		_ = f.chainFile.Sync() // see saveChain
		f.chainFile.Close()
	}
	return errors.Join(f.file.Sync(), f.file.Close())
}
