package partlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// cutName returns a slash and the name of the file for the bytes of a segment from a position on.
// That file is in a stray folder, and is durable before the segment is cut.
func cutName(base ids.Offset, pos int64) string {
	return "/" + segment.FileName(base, fmt.Sprintf(".from-byte-%d%s", pos, segment.CutSuffix))
}

// strayDir is the directory for the data that Open or TruncateAside takes out of a log. It may have the last copy of records, so it
// stays until the leader is known to have them. It is created with its first file.
type strayDir struct {
	l          *Log
	newPath    func() string // see Options.SetAside
	path       string
	used       bool
	durableEnd ids.Offset // the recovery point of the checkpoint
	// onlyDeleted says that the remaining segments have only records that were deleted on request, so take removes them.
	onlyDeleted bool
}

// crashExplainsStart reports whether the log ends before its start because a power cut has taken its unflushed end: a new log
// start is saved at once, without a flush of the log. Otherwise the checkpoint may belong to other files.
func (o *opening) crashExplainsStart() bool {
	return !o.CleanShutdown && o.log.dir.idKnown && o.RecoveryPoint <= o.log.end
}

func (d *strayDir) create() error {
	if d.path != "" {
		return nil
	}
	d.path = d.newPath()
	if err := d.l.dir.FS.MkdirAll(d.path); err != nil {
		return err
	}
	return d.l.dir.FS.SyncDir(filepath.Dir(d.path))
}

// take moves a segment's log file, whose name has the given suffix, to the directory and removes its indexes. The reason
// applies to a log that sets nothing aside.
func (d *strayDir) take(base ids.Offset, suffix string, why deletion.Reason) error {
	from, name := &d.l.dir.Dir, "/"+segment.FileName(base, segment.LogSuffix)
	if d.onlyDeleted {
		return segment.Remove(from, base, suffix, deletion.Retention)
	}
	if d.newPath == nil {
		return segment.Remove(from, base, suffix, why)
	}
	info, err := from.FS.Stat(from.Path + name + suffix)
	if err == nil && info.Size > 0 {
		if suffix != "" {
			err = d.move(from.Path+name+suffix, cutName(base, 0), info.Size) // Apache Kafka removes *.deleted also from a stray
		} else {
			err = d.move(from.Path+name, name, info.Size)
		}
	}
	if err != nil {
		return err
	}
	return segment.Remove(from, base, suffix, deletion.Copied)
}

func (d *strayDir) move(file, name string, size int64) error {
	if err := d.create(); err != nil {
		return err
	}
	fsys := d.l.dir.FS
	if fsys.Rename(file, d.path+name) == nil {
		d.used = true
		return errors.Join(vfs.SyncFile(fsys, d.path+name), fsys.SyncDir(d.path)) // the journal no longer covers the file
	}
	f, err := fsys.OpenFile(file, os.O_RDONLY) // the partition's folder may be a link to another file system
	if err != nil {
		return err
	}
	defer f.Close()
	return d.copy(f, 0, size, name)
}

// tailKeeper returns the function for segment.RecoverOptions.Keep.
func (d *strayDir) tailKeeper(base ids.Offset) func(segment.Source, int64, int64) error {
	if d.newPath == nil {
		return nil
	}
	return func(f segment.Source, from, to int64) error {
		return d.copy(f, from, to, cutName(base, from))
	}
}

// copy writes the bytes [from, to) of a file to a new file, durably.
func (d *strayDir) copy(f io.ReaderAt, from, to int64, name string) error {
	if err := d.create(); err != nil {
		return err
	}
	fsys := d.l.dir.FS
	out, err := fsys.OpenFile(d.path+name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.NewSectionReader(f, from, to-from))
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		_ = deletion.Remove(fsys, d.path+name, deletion.Unfinished) // each attempt on a full disk would leave a part
		return fmt.Errorf("the end of the log is cut off only when the disk has room for a copy of its %d bytes: %w", to-from, err)
	}
	d.used = true
	return fsys.SyncDir(d.path)
}

// report warns of the directory, or removes it if no file could be put there.
func (d *strayDir) report() {
	if d.used {
		d.l.warn("data that does not continue the log was set aside: if no other replica has these records, read them with 'gregor dump'; then delete the directory", errors.New(d.path))
	} else if d.path != "" {
		_ = deletion.Remove(d.l.dir.FS, d.path, deletion.NoRecords)
	}
}
