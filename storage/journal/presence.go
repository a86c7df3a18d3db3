package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// The file privatefile.Incarnation has Options.Incarnation as one line. It is created after the journal's files, and
// removed before them. So a start that finds it alone knows that the journal was lost.

// create replaces both files by empty ones. The segments must have all entries on the disk.
func (j *Journal) create(pause func(time.Duration) bool) error {
	if !j.acquire(pause, 0, 1) {
		return nil
	}
	err := j.writeFiles()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.files.writing = [2]bool{}
	j.closeIfStopped()
	if err == nil {
		j.files.created()
		clear(j.logs[:])
	}
	return err
}

func (j *Journal) writeFiles() error {
	for i, old := range j.handles {
		if j.handles[i] = nil; old != nil {
			_ = old.Close() // each write was synced
		}
		f, err := j.o.FS.OpenFile(j.path(i), os.O_RDWR|os.O_CREATE|vfs.Direct)
		if err != nil {
			return err
		}
		j.handles[i] = f
		err = deletion.Truncate(f, 0, deletion.Copied)
		if err == nil {
			err = writeHeader(f, uint64(i), blockBytes)
		}
		if err != nil {
			return err
		}
	}
	if err := j.o.FS.SyncDir(j.o.Dir); err != nil {
		return err
	}
	return partlog.ReplaceFile(j.o.FS, j.o.Dir+"/"+privatefile.Incarnation, fmt.Appendln(nil, j.o.Incarnation))
}

// Verify returns an error, once, if somebody has removed or shortened a file. The journal then has no room until the next
// checkpoint has synced the segments, and has created the files again.
func (j *Journal) Verify() error {
	j.mu.Lock()
	before, isStopped := j.files, j.failed != nil
	j.mu.Unlock()
	for i := 0; i < len(fileNames) && before.exist && !isStopped; i++ {
		info, err := j.o.FS.Stat(j.path(i))
		if err == nil || errors.Is(err, fs.ErrNotExist) { // a write meets any other error too
			j.checkSize(i, info.Size, before.durableSize[i])
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	lost := j.lost
	j.lost = nil
	return lost
}

// checkSize reports whether a file is whole, and otherwise requests its replacement. durableSize was read before the size.
func (j *Journal) checkSize(file int, size, durableSize int64) bool {
	if size >= durableSize {
		return true
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if size >= j.files.durableSize[file] { // a checkpoint has cut the file meanwhile
		return true
	}
	if j.files.exist {
		j.files.exist, j.lost = false, fmt.Errorf("%s was removed or shortened", j.path(file))
		j.requestCheckpoint()
	}
	return false
}

// readIncarnation returns zero for an invalid file. The bool reports whether the file exists.
func readIncarnation(fsys vfs.FS, dir string) (ids.UUID, bool, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+privatefile.Incarnation, 1<<20)
	if errors.Is(err, fs.ErrNotExist) {
		return ids.UUID{}, false, nil
	}
	id, invalid := ids.ParseUUID(strings.TrimSpace(string(b)))
	if invalid != nil {
		return ids.UUID{}, true, err
	}
	return id, true, err
}

// Remove durably removes the files of a directory's journal. The segments must have all entries on the disk.
func Remove(fsys vfs.FS, dir string) error {
	if err := removeFiles(fsys, dir, privatefile.Incarnation); err != nil {
		return err
	}
	return removeFiles(fsys, dir, fileNames[:]...)
}

func removeFiles(fsys vfs.FS, dir string, names ...string) error {
	removed := false
	for _, name := range names {
		err := deletion.Remove(fsys, dir+"/"+name, deletion.Copied)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		removed = removed || err == nil
	}
	if !removed {
		return nil
	}
	return fsys.SyncDir(dir)
}
