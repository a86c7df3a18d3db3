package journal

import (
	"errors"
	"io"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// View is a file system for tools that only read. It shows each segment as Replay would leave it, and changes nothing. It is
// not safe for concurrent use.
type View struct {
	vfs.FS
	dirs map[string]*Pending
}

// Pending is what the next Replay will change in a log directory.
type Pending struct {
	Damage []error
	// Bytes is the size of the entries that differ from their segments.
	Bytes   int64
	patches map[string][]Entry // by the absolute path of the log file
}

// NewView returns a View of fsys.
func NewView(fsys vfs.FS) *View { return &View{FS: fsys, dirs: map[string]*Pending{}} }

// Pending reads the journal of a log directory, once.
func (v *View) Pending(dir string) (*Pending, error) {
	dir = v.absolute(dir)
	if p := v.dirs[dir]; p != nil {
		return p, nil
	}
	p := &Pending{patches: map[string][]Entry{}}
	c, err := read(v.FS, dir, func(segments [][]Entry) error {
		for _, entries := range segments {
			if err := p.add(v.FS, dir, entries); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	p.Damage = c.damage
	v.dirs[dir] = p
	return p, nil
}

func (p *Pending) add(fsys vfs.FS, dir string, entries []Entry) error {
	if fate, err := entries[0].fate(fsys, dir); err != nil || fate != applies {
		return err
	}
	name := filepath.Clean(entries[0].path(dir))
	f, err := fsys.OpenFile(name, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	earlier := p.patches[name]
	if n := len(earlier); n > 0 {
		size = max(size, earlier[n-1].end())
	}
	fitting, _ := patches(entries, size)
	differing, err := lacking(f, fitting)
	for _, e := range differing {
		p.Bytes += int64(len(e.Data))
	}
	if len(differing) > 0 {
		p.patches[name] = joined(append(earlier, differing...))
	}
	return err
}

// patchesOf returns the entries that a file lacks, in the order of their positions.
func (v *View) patchesOf(name string) ([]Entry, error) {
	if !strings.HasSuffix(name, segment.LogSuffix) {
		return nil, nil
	}
	name = v.absolute(name)
	p, err := v.Pending(filepath.Dir(filepath.Dir(name)))
	if err != nil {
		return nil, err
	}
	return p.patches[name], nil
}

// absolute resolves a name, which may be relative to a partition's folder.
func (v *View) absolute(name string) string {
	if abs, err := filepath.Abs(name); err == nil && v.FS == vfs.OS {
		return abs
	}
	return filepath.Clean(name)
}

// OpenFile implements vfs.FS.
func (v *View) OpenFile(name string, flag int) (vfs.File, error) {
	entries, err := v.patchesOf(name)
	if err != nil {
		return nil, err
	}
	f, err := v.FS.OpenFile(name, flag)
	if err != nil || entries == nil {
		return f, err
	}
	return &patchedFile{f, entries}, nil
}

// Stat implements vfs.FS.
func (v *View) Stat(name string) (vfs.Info, error) {
	info, err := v.FS.Stat(name)
	if err != nil {
		return info, err
	}
	entries, err := v.patchesOf(name)
	if n := len(entries); n > 0 {
		info.Size = max(info.Size, entries[n-1].end())
	}
	return info, err
}

// patchedFile is a log file with the entries that it lacks.
type patchedFile struct {
	vfs.File
	entries []Entry
}

func (f *patchedFile) Size() (int64, error) {
	size, err := f.File.Size()
	return max(size, f.entries[len(f.entries)-1].end()), err
}

func (f *patchedFile) ReadAt(b []byte, position int64) (int, error) {
	n, err := f.File.ReadAt(b, position)
	if err != nil && !errors.Is(err, io.EOF) {
		return n, err
	}
	for _, e := range f.entries {
		if from := max(e.Position, position); from < min(e.end(), position+int64(len(b))) {
			n = max(n, int(from-position)+copy(b[from-position:], e.Data[from-e.Position:]))
		}
	}
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}
