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
	"github.com/gregorbroker/gregor/storage/vfs"
)

// chunkBytes bounds the memory for the entries that are read at a time.
const chunkBytes = 4 << 20

// contents describes what a crash has left in the journal of a log directory.
type contents struct {
	// isExpected means that a process has created both files, and has not stopped cleanly.
	isExpected  bool
	incarnation ids.UUID // of that process
	damage      []error  // acknowledged records may be lost
}

// reader passes the entries of a journal to `visit`, in chunks.
type reader struct {
	contents
	visit func(segments [][]Entry) error
	chunk []Entry
	bytes int // of the chunk
}

// read calls visit with consecutive parts of a directory's journal, the oldest first. Each has the entries of each segment and
// token, sorted by their position. It changes nothing.
func read(fsys vfs.FS, dir string, visit func(segments [][]Entry) error) (_ contents, err error) {
	r := reader{visit: visit}
	if r.incarnation, r.isExpected, err = readIncarnation(fsys, dir); err != nil {
		return r.contents, err
	}
	var files []openedFile
	for _, name := range fileNames {
		f, err := fsys.OpenFile(dir+"/"+name, os.O_RDONLY)
		if errors.Is(err, fs.ErrNotExist) {
			if r.isExpected {
				r.damage = append(r.damage, fmt.Errorf("%s/%s is missing", dir, name))
			}
			continue
		}
		if err != nil {
			return r.contents, err
		}
		defer f.Close()
		first, err := nextFrame(f, 0)
		if err != nil {
			return r.contents, err
		}
		files = append(files, openedFile{f, first})
	}
	slices.SortFunc(files, func(a, b openedFile) int { return cmp.Compare(a.first.lap, b.first.lap) })
	for _, f := range files {
		if err := r.readFile(f); err != nil {
			return r.contents, err
		}
	}
	return r.contents, r.endChunk()
}

type openedFile struct {
	vfs.File
	first frame
}

// frame is a whole frame of a file. It has no entries at the end of the file.
type frame struct {
	position, end int64
	lap           uint64
	entries       []Entry
}

// readFile reads the frames of a file's latest lap. An invalid block before one of them is damaged, because only the last
// write can be torn.
func (r *reader) readFile(f openedFile) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if r.isExpected && (f.first.position > 0 || len(f.first.entries) == 0) {
		r.damage = append(r.damage, fmt.Errorf("%s has lost its first block", f.Name()))
	}
	var durableSize int64
	for next, end := f.first, f.first.position; len(next.entries) > 0 && next.lap == f.first.lap; {
		if next.position > end {
			r.damage = append(r.damage, fmt.Errorf("%s: bytes %d to %d are damaged", f.Name(), end, next.position))
		}
		if first := &next.entries[0]; first.Token == 0 {
			durableSize, next.entries = first.Position, next.entries[1:]
		}
		if err := r.add(&next); err != nil {
			return err
		}
		end = next.end
		if next, err = nextFrame(f, end); err != nil {
			return err
		}
	}
	if size < durableSize {
		r.damage = append(r.damage, fmt.Errorf("%s was shortened from %d bytes or more to %d", f.Name(), durableSize, size))
	}
	return nil
}

func (r *reader) add(f *frame) error {
	r.chunk = append(r.chunk, f.entries...)
	if r.bytes += int(f.end - f.position); r.bytes < chunkBytes {
		return nil
	}
	return r.endChunk()
}

func (r *reader) endChunk() error {
	all := r.chunk
	r.chunk, r.bytes = nil, 0
	slices.SortFunc(all, func(a, b Entry) int {
		return cmp.Or(compareSegments(&a, &b), cmp.Compare(a.Position, b.Position))
	})
	var segments [][]Entry
	for len(all) > 0 {
		n := 1
		for n < len(all) && compareSegments(&all[0], &all[n]) == 0 {
			n++
		}
		segments, all = append(segments, all[:n:n]), all[n:]
	}
	return r.visit(segments)
}

func compareSegments(a, b *Entry) int {
	return cmp.Or(cmp.Compare(a.Token, b.Token), strings.Compare(a.TP.Topic, b.TP.Topic),
		cmp.Compare(a.TP.Partition, b.TP.Partition), cmp.Compare(a.Segment, b.Segment))
}

// nextFrame returns the first whole frame at or after a position.
func nextFrame(f vfs.File, position int64) (frame, error) {
	for ; ; position += blockBytes {
		b, err := readFrame(f, position)
		if errors.Is(err, io.EOF) {
			return frame{}, nil
		}
		if err != nil {
			return frame{}, err
		}
		if b == nil {
			continue
		}
		if lap, entries, ok := parseFrame(b); ok {
			return frame{position, position + int64(wholeBlocks(len(b))), lap, entries}, nil
		}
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
