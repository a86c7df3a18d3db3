package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ReplayOptions are the arguments of Replay.
type ReplayOptions struct {
	FS       *vfs.Pool
	Dir      string
	Parallel int // the number of segments that are written at a time
	// IsLost reports whether a log has no folder although nobody has deleted or moved it.
	IsLost func(ids.TopicPartition, ids.TopicID) (bool, error)
	// SetAside must durably keep entries that their segment lacks and cannot take: it is lost, another server has opened its log,
	// or the entries before them are damaged. It may be called several times for one segment.
	SetAside func([]Entry) error
	// OnSynced is called for each log whose files are all durable when Replay has succeeded. It may be called concurrently.
	OnSynced func(ids.TopicPartition)
}

// Recovery is the result of Replay.
type Recovery struct {
	// WasOpen reports whether a process has had the journal open, and has not stopped cleanly.
	WasOpen bool
	// Survived is that process, if the directory has all records that it has synced, and otherwise zero.
	Survived ids.UUID
	// Damage describes the parts of the journal that are lost. They may have had acknowledged records.
	Damage []error
}

// replay is the state of one call of Replay.
type replay struct {
	ReplayOptions
	fates       map[partlog.Place]entryFate // by Entry.Key
	applied     []Entry                     // one for each segment that is written, without its data
	hasSetAside bool
}

// Replay writes the entries that a crash has left to their segments, syncs those, and removes the journal. It must run before
// a log of the directory is opened. After an error the journal is kept.
func Replay(o ReplayOptions) (Recovery, error) {
	r := replay{ReplayOptions: o, fates: map[partlog.Place]entryFate{}}
	c, err := read(o.FS, o.Dir, r.replayChunk)
	if err == nil {
		err = r.syncApplied()
	}
	if err != nil {
		return Recovery{}, fmt.Errorf("write the records of the journal in %s to their segments: %w", o.Dir, err)
	}
	if r.hasSetAside || len(c.damage) > 0 {
		c.incarnation = ids.UUID{}
	}
	return Recovery{WasOpen: c.isExpected, Survived: c.incarnation, Damage: c.damage}, Remove(o.FS, o.Dir)
}

func (r *replay) replayChunk(segments [][]Entry) error {
	for _, entries := range segments {
		if err := r.findFate(&entries[0]); err != nil {
			return err
		}
	}
	errs := make([]error, len(segments))
	unapplied := make([][]Entry, len(segments))
	parallel.For(r.Parallel, len(segments), func(i int) { unapplied[i], errs[i] = r.replaySegment(segments[i]) })
	err := errors.Join(errs...)
	for _, entries := range unapplied {
		if err == nil && len(entries) > 0 {
			r.hasSetAside = true
			err = r.SetAside(entries)
		}
	}
	return err
}

// findFate stores the fate of an entry's segment, unless it is known.
func (r *replay) findFate(e *Entry) error {
	if _, isKnown := r.fates[e.Key()]; isKnown {
		return nil
	}
	fate, err := e.fate(r.FS, r.Dir)
	if fate == noFolder {
		var isLost bool
		if isLost, err = r.IsLost(e.TP, e.TopicID); !isLost {
			fate = obsolete
		}
	}
	if fate == applies {
		r.applied = append(r.applied, Entry{Place: e.Place})
	}
	r.fates[e.Key()] = fate
	return err
}

// replaySegment writes the entries of one segment, without a sync. It returns those that must be set aside.
func (r *replay) replaySegment(entries []Entry) ([]Entry, error) {
	fate := r.fates[entries[0].Key()]
	switch fate {
	case obsolete:
		return nil, nil
	case noFolder:
		return joined(entries), nil
	}
	f, err := r.FS.OpenFile(entries[0].path(r.Dir), os.O_RDWR)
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
	if len(detached) > 0 && partlog.IsTruncating(r.FS, filepath.Dir(f.Name())) {
		detached = nil
	}
	return detached, nil
}

func (r *replay) syncApplied() error {
	errs := make([]error, len(r.applied))
	parallel.For(r.Parallel, len(r.applied), func(i int) {
		if e := &r.applied[i]; !r.FS.CanSyncAll(e.path(r.Dir)) {
			r.OnSynced(e.TP) // its names and earlier segments were durable before it got an entry
			errs[i] = vfs.SyncFile(r.FS, e.path(r.Dir))
		}
	})
	if len(r.applied) > 0 && r.FS.CanSyncAll(r.Dir) {
		errs = append(errs, r.FS.SyncAll())
	}
	return errors.Join(errs...)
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
