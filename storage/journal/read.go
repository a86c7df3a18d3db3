package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Contents is what a crash has left in the journal of a log directory.
type Contents struct {
	// Segments has the entries of each segment and token, sorted by their position.
	Segments [][]Entry
	// Damage describes frames that are not whole although later ones are. Their records may be lost.
	Damage []error
	files  []string
}

// Read returns the contents of a directory's journal, which are empty if there is none. It changes nothing.
func Read(fsys vfs.FS, dir string) (*Contents, error) {
	c := &Contents{}
	var all []Entry
	for _, name := range fileNames {
		f, err := fsys.OpenFile(dir+"/"+name, os.O_RDONLY)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		entries, err := c.readFile(f)
		if err = errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		all, c.files = append(all, entries...), append(c.files, dir+"/"+name)
	}
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(compareSegments(&a, &b), cmp.Compare(a.Position, b.Position))
	})
	for len(all) > 0 {
		n := 1
		for n < len(all) && compareSegments(&all[0], &all[n]) == 0 {
			n++
		}
		c.Segments, all = append(c.Segments, all[:n:n]), all[n:]
	}
	return c, nil
}

func compareSegments(a, b *Entry) int {
	return cmp.Or(cmp.Compare(a.Token, b.Token), strings.Compare(a.TP.Topic, b.TP.Topic),
		cmp.Compare(a.TP.Partition, b.TP.Partition), cmp.Compare(a.Segment, b.Segment))
}

// readFile returns the entries of a file's latest lap. After an invalid block it searches the next frame: one of the same
// lap shows that the block was damaged, and not the end of the last write.
func (c *Contents) readFile(f vfs.File) (all []Entry, _ error) {
	var latest uint64
	invalid := int64(-1)
	for position := int64(0); ; {
		frame, err := readFrame(f, position)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		lap, entries, ok := uint64(0), []Entry(nil), false
		if frame != nil {
			lap, entries, ok = parseFrame(frame)
		}
		if !ok {
			if invalid < 0 {
				invalid = position
			}
			position += blockBytes
			continue
		}
		if len(entries) == 0 || len(all) > 0 && lap != latest {
			return all, nil
		}
		if invalid >= 0 && len(all) > 0 {
			c.Damage = append(c.Damage, fmt.Errorf("%s: bytes %d to %d are damaged", f.Name(), invalid, position))
		}
		all, latest, invalid = append(all, entries...), lap, -1
		position += int64(wholeBlocks(len(frame)))
	}
}

// readFrame returns the bytes that the header at a position announces, or nil if it is no header or the file is too
// short. The error is io.EOF at the end of the file.
func readFrame(f vfs.File, position int64) ([]byte, error) {
	header := make([]byte, frameBytes)
	if _, err := f.ReadAt(header, position); err != nil {
		return nil, err
	}
	size := frameSize(header)
	if size == 0 {
		return nil, nil
	}
	frame := make([]byte, size)
	_, err := f.ReadAt(frame, position)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	return frame, err
}

// entryFate says what the entries of a segment mean for the files as they are now.
type entryFate uint8

const (
	obsolete entryFate = iota // the segment was synced, or removed on purpose
	applies                   // the segment may lack the entries
	foreign                   // another server has opened the log, and may have written other records
)

// path returns the name of the log file that an entry is a part of.
func (e *Entry) path(dir string) string {
	return dir + "/" + e.TP.String() + "/" + segment.FileName(e.Segment, segment.LogSuffix)
}

// fate compares an entry with its log's folder.
func (e *Entry) fate(fsys vfs.FS, dir string) (entryFate, error) {
	folder := dir + "/" + e.TP.String()
	names, err := fsys.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return obsolete, nil
	}
	if err != nil {
		return obsolete, err
	}
	token, segments := partlog.Inventory(names)
	switch {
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
