package vfs

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/gregorbroker/gregor/internal/netpoll"
)

// OS is the operating system's file system.
var OS = systemFS()

const separator = string(os.PathSeparator)

// The modes of new files and directories. Logs contain records and SCRAM keys, so other users get no access, whatever
// the umask is. The group may read, because a sidecar or a backup agent often runs as another user.
const (
	fileMode = 0o640
	dirMode  = 0o750
)

type osFS struct{}

type osFile struct{ *os.File }

func (f osFile) ReadAt(p []byte, off int64) (int, error) {
	defer netpoll.Begin(f.Fd(), len(p)).End()
	n, err := f.File.ReadAt(p, off)
	return n, portable(err)
}

func (f osFile) WriteAt(p []byte, off int64) (int, error) {
	defer netpoll.Begin(f.Fd(), len(p)).End()
	n, err := f.File.WriteAt(p, off)
	return n, portable(err)
}

func (f osFile) Truncate(size int64) error { return portable(f.File.Truncate(size)) }

func (f osFile) Sync() error {
	netpoll.HandOff()
	return f.File.Sync()
}

// Size is called before each append. After an fstat, Linux gives the next write a new modification time, and must journal
// the inode. No other method uses the file's position.
func (f osFile) Size() (int64, error) { return f.Seek(0, io.SeekEnd) }

func (f osFile) Allocate(size int64) error {
	if err := fallocate(f.File, size); err != nil {
		return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
	}
	return f.Truncate(size)
}

func (f osFile) StartWriteback(off, n int64) { startWriteback(f.File, off, n) }

func (f osFile) Forget(off, n int64) error {
	if err := forget(f.File, off, n); err != nil {
		return &os.PathError{Op: "fadvise", Path: f.Name(), Err: err}
	}
	return nil
}

// OpenFile opens name.
func (osFS) OpenFile(name string, flag int) (File, error) {
	if flag&Direct != 0 {
		return openDirect(name, flag&^Direct)
	}
	var f *os.File
	var err error
	if flag == OnlyCached {
		f, err = openCached(name)
	} else {
		f, err = openFile(name, flag, fileMode)
	}
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

// Remove deletes a file or an empty directory.
func (osFS) Remove(name string) error { return nameError(os.Remove(SystemPath(name))) }

// RemoveAll deletes a directory and its contents. A missing directory is no error. If name is a symbolic link, the
// link and the files in its target are deleted. The target itself is kept, because it may be a mount point.
func (osFS) RemoveAll(name string) error {
	name = SystemPath(name)
	if st, err := os.Lstat(name); err == nil && st.Mode()&os.ModeSymlink != 0 {
		list, err := os.ReadDir(name)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		for _, e := range list {
			if e.IsDir() {
				continue // not part of a log, for example lost+found
			}
			if err := os.Remove(name + separator + e.Name()); err != nil {
				return nameError(err)
			}
		}
	}
	err := os.RemoveAll(name)
	if errors.Is(err, os.ErrExist) { // not empty: a removed file is still open, or a file manager has just added one
		return withCause(err, ErrBusy)
	}
	return nameError(err)
}

// Rename renames a file and replaces newName atomically.
func (osFS) Rename(oldName, newName string) error {
	return nameError(os.Rename(SystemPath(oldName), SystemPath(newName)))
}

// MkdirAll creates name and its parents.
func (osFS) MkdirAll(name string) error { return portable(os.MkdirAll(SystemPath(name), dirMode)) }

// ReadDir lists names in ascending order. A symbolic link to a directory counts as a directory.
func (osFS) ReadDir(name string) ([]Entry, error) {
	d, err := os.Open(SystemPath(name))
	if err != nil {
		return nil, portable(err)
	}
	defer d.Close()
	list, err := d.ReadDir(-1)
	if err != nil {
		return nil, err
	}
	out := make([]Entry, len(list))
	for i, e := range list {
		out[i] = Entry{Name: e.Name(), IsDir: e.IsDir()}
		if e.Type()&os.ModeSymlink != 0 {
			st, err := os.Stat(SystemPath(name + separator + e.Name()))
			out[i].IsDir = err == nil && st.IsDir()
		}
	}
	return listing(out), nil
}

// Stat returns size, modification time and type of name.
func (osFS) Stat(name string) (Info, error) {
	st, err := os.Stat(SystemPath(name))
	if err != nil {
		return Info{}, err
	}
	return Info{Size: st.Size(), ModTime: st.ModTime(), IsDir: st.IsDir()}, nil
}

// SetModTime implements FS.
func (osFS) SetModTime(name string, t time.Time) error {
	return os.Chtimes(SystemPath(name), time.Time{}, t)
}

// SyncDir makes the entries of the directory durable.
func (osFS) SyncDir(name string) error { return syncDir(name) }

// Space returns the free and total bytes of the file system that holds name.
func (osFS) Space(name string) (free, total int64, err error) { return space(name) }

// Lock creates the file if necessary and locks it. It fails if a Java process has locked the file, and
// Java cannot lock a file that Lock has locked.
func (osFS) Lock(name string) (io.Closer, error) {
	var f *os.File
	err := repeatWhileBusy(shortWait, func() (err error) {
		f, err = os.OpenFile(SystemPath(name), os.O_RDWR|os.O_CREATE, fileMode)
		return portable(err)
	})
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, &os.PathError{Op: "lock", Path: name, Err: err}
	}
	return lockedFile{f}, nil
}

type lockedFile struct{ f *os.File }

func (l lockedFile) Close() error {
	unlockFile(l.f)
	return l.f.Close()
}
