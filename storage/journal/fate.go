package journal

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// entryFate says what the entries of a segment mean for the files as they are now.
type entryFate uint8

const (
	obsolete entryFate = iota // the segment was synced, or removed on purpose
	applies                   // the segment may lack the entries
	foreign                   // another server has opened the log, and may have written other records
	noFolder                  // the log's folder is missing or has no segment; only the owner knows whether that is a loss
)

// Key identifies the segment and the token of an entry.
func (e *Entry) Key() partlog.Place {
	key := e.Place
	key.Position = 0
	return key
}

// path returns the name of the log file that an entry is a part of.
func (e *Entry) path(dir string) string {
	return dir + "/" + e.TP.String() + "/" + segment.FileName(e.Segment, segment.LogSuffix)
}

// fate compares an entry with its log's folder.
func (e *Entry) fate(fsys vfs.FS, dir string) (entryFate, error) {
	folder := dir + "/" + e.TP.String()
	names, err := fsys.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return obsolete, err
	}
	token, segments := partlog.Inventory(names)
	switch {
	case token == 0 && len(segments) == 0:
		return noFolder, nil
	case !slices.Contains(segments, e.Segment):
		return obsolete, nil
	case token == e.Token && slices.Max(segments) == e.Segment:
		return applies, nil
	case token != 0:
		return obsolete, nil
	}
	id, err := partlog.ReadMetadata(fsys, folder)
	if err != nil || id != e.TopicID || id == (ids.TopicID{}) {
		return obsolete, err
	}
	return foreign, nil
}

// joined returns the entries of a segment without overlaps, and with adjacent ones combined.
func joined(entries []Entry) (runs []Entry) {
	for _, e := range entries {
		n := len(runs)
		if n == 0 || e.Position > runs[n-1].end() {
			runs = append(runs, e)
		} else if last := &runs[n-1]; e.end() > last.end() {
			last.Data = append(last.Data, e.Data[last.end()-e.Position:]...)
		}
	}
	return runs
}

func (e *Entry) end() int64 { return e.Position + int64(len(e.Data)) }

// patches returns what must be written to a segment of the given size, for its entries that apply. `detached` are those
// after a gap, which only damage or a truncation leaves.
func patches(entries []Entry, size int64) (fitting, detached []Entry) {
	runs := joined(entries)
	for i := range runs {
		if runs[i].Position > size {
			return runs[:i], runs[i:]
		}
		size = max(size, runs[i].end())
	}
	return runs, nil
}
