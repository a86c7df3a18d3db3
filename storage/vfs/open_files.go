package vfs

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	// removedSuffix ends the name of a removed file that is still open. ReadDir leaves it out.
	removedSuffix = ".gregor-removed"
	// trashSuffix ends the name of a segment that only waits for its removal, and that a slow reader may keep open.
	trashSuffix = ".log.deleted"
)

// openFiles is the FS of KeepMovable.
type openFiles struct {
	FS
	locks pathLocks // a path is locked while it is opened or changed, so that the index agrees with the disk
	index *pathIndex
}

// KeepMovable keeps the promise of FS about open files on a disk with the rules of NTFS. It also repeats for a moment
// what another program's open file prevents. Its files cannot be sent with sendfile. On Windows, OS includes it.
func KeepMovable(disk FS) FS { return &openFiles{FS: disk, index: newPathIndex()} }

// change runs op with the lock of the paths, and waits without it.
func (o *openFiles) change(op func() error, paths ...string) error {
	return repeatWhileBusy(shortWait, func() error { return o.locks.with(op, paths...) })
}

func (o *openFiles) OpenFile(name string, flag int) (File, error) {
	path := filepath.Clean(name)
	f := &movableFile{owner: o, name: name, flag: flag & os.O_RDWR}
	err := o.change(func() (err error) {
		if f.file, err = o.FS.OpenFile(name, flag); err == nil {
			o.index.add(f, path)
		}
		return err
	}, path)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (o *openFiles) Rename(oldName, newName string) error {
	from, to := filepath.Clean(oldName), filepath.Clean(newName)
	return o.change(func() error {
		err := o.rename(from, to)
		if !errors.Is(err, ErrBusy) {
			return err
		}
		// An open file cannot be replaced. Other targets must be replaced atomically, and are read only briefly.
		if strings.HasSuffix(to, trashSuffix) {
			_ = o.remove(to) // the rename reports what is still in its way
		}
		for _, f := range o.index.below(from) {
			if o.index.pathOf(f) != from { // a folder cannot be renamed while a file in it is open
				f.suspend()
				defer f.resume() // if it fails, the file's next operation tries again
			}
		}
		return o.rename(from, to)
	}, from, to)
}

func (o *openFiles) rename(from, to string) error {
	replaced := o.index.at(to)
	if err := resumeAll(replaced); err != nil {
		return err
	}
	if err := o.FS.Rename(from, to); err != nil || from == to {
		return err
	}
	o.index.drop(replaced...)
	o.index.move(from, to)
	return nil
}

// resumeAll is for files that are about to lose their name, without which they could never be opened again.
func resumeAll(files []*movableFile) error {
	for _, f := range files {
		if err := f.resume(); err != nil {
			return err
		}
	}
	return nil
}

func (o *openFiles) Remove(name string) error {
	path := filepath.Clean(name)
	return o.change(func() error { return o.remove(path) }, path)
}

// remove renames an open file first. On FAT, shares and older Windows, a removed file keeps its name until it is closed.
func (o *openFiles) remove(path string) error {
	files := o.index.at(path)
	if len(files) == 0 {
		return o.FS.Remove(path)
	}
	if err := resumeAll(files); err != nil {
		return err
	}
	hidden := filepath.Join(filepath.Dir(path), rand.Text()+removedSuffix)
	if err := o.rename(path, hidden); err != nil {
		return err
	}
	if err := o.FS.Remove(hidden); err != nil {
		return errors.Join(err, o.rename(hidden, path))
	}
	o.index.drop(files...)
	return nil
}

func (o *openFiles) RemoveAll(name string) error {
	top := filepath.Clean(name)
	return o.change(func() error {
		for _, f := range o.index.below(top) {
			if path := o.index.pathOf(f); path != "" {
				if err := o.remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return err
				}
			}
		}
		return o.FS.RemoveAll(name)
	}, top)
}
