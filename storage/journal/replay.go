package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ReplayOptions are the arguments of Replay.
type ReplayOptions struct {
	FS       *vfs.Pool
	Dir      string
	Parallel int // the number of segments that are written at a time
	// SetAside must durably keep entries that a segment lacks and cannot take: another server has opened its log, or the
	// entries before them are damaged.
	SetAside func([]Entry) error
	// OnSynced is called for each log whose files are all durable when Replay has succeeded. It may be called concurrently.
	OnSynced func(ids.TopicPartition)
	// Warn reports damage of the journal.
	Warn func(error)
}

// Replay writes the entries that a crash has left to their segments, syncs those, and removes the journal. It must run before
// a log of the directory is opened. After an error the journal is kept.
func Replay(o ReplayOptions) error {
	c, err := Read(o.FS, o.Dir)
	if err != nil || len(c.files) == 0 {
		return err
	}
	for _, damage := range c.Damage {
		o.Warn(damage)
	}
	errs := make([]error, len(c.Segments))
	unapplied := make([][]Entry, len(c.Segments))
	parallel.For(o.Parallel, len(c.Segments), func(i int) { unapplied[i], errs[i] = o.replaySegment(c.Segments[i]) })
	err = errors.Join(errs...)
	for _, entries := range unapplied {
		if err == nil && len(entries) > 0 {
			err = o.SetAside(entries)
		}
	}
	if err == nil && len(c.Segments) > 0 && o.FS.CanSyncAll(o.Dir) {
		err = o.FS.SyncAll()
	}
	if err != nil {
		return fmt.Errorf("write the records of %s to their segments: %w", c.files[0], err)
	}
	return Remove(o.FS, o.Dir)
}

// replaySegment applies the entries of one segment. It returns those that must be set aside.
func (o *ReplayOptions) replaySegment(entries []Entry) ([]Entry, error) {
	fate, err := entries[0].fate(o.FS, o.Dir)
	if err != nil || fate == obsolete {
		return nil, err
	}
	f, err := o.FS.OpenFile(entries[0].path(o.Dir), os.O_RDWR)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if fate == foreign {
		return lacking(f, joined(entries))
	}
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	// Bytes that seem to be there are written too. After a failed sync they may be only in the page cache.
	fitting, detached := patches(entries, size)
	for _, e := range fitting {
		if _, err := f.WriteAt(e.Data, e.Position); err != nil {
			return nil, err
		}
	}
	if len(detached) > 0 && partlog.IsTruncating(o.FS, filepath.Dir(f.Name())) {
		detached = nil
	}
	if o.FS.CanSyncAll(f.Name()) {
		return detached, nil
	}
	o.OnSynced(entries[0].TP) // its names and earlier segments were durable before it got an entry
	return detached, f.Sync()
}

// lacking returns the entries whose bytes differ from those of the file.
func lacking(f vfs.File, entries []Entry) (out []Entry, _ error) {
	for _, e := range entries {
		has := make([]byte, len(e.Data))
		n, err := f.ReadAt(has, e.Position)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if !bytes.Equal(has[:n], e.Data) {
			out = append(out, e)
		}
	}
	return out, nil
}

// Remove durably removes the files of a directory's journal. The segments must have all entries on the disk.
func Remove(fsys vfs.FS, dir string) error {
	removed := false
	for _, name := range fileNames {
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
