package raftio

import (
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// ReadStored calls visit for the data batches of the latest snapshot in the directory of a metadata log, and
// then for those of the log after it. The last batches may be uncommitted. Each batch of the snapshot has the
// last offset of the snapshot. ReadStored changes no file, and ends at the first batch that it cannot read.
func ReadStored(fsys vfs.FS, dir string, visit func(CommittedBatch)) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	var snapshot string
	var next ids.Offset // the first offset after the snapshot
	var segments []string
	for _, e := range entries { // in the order of their offsets
		if id, suffix, ok := parseSnapshotName(e.Name); ok && suffix == "" {
			snapshot, next = e.Name, id.Offset
		}
	}
	for _, e := range entries {
		digits, isSegment := strings.CutSuffix(e.Name, ".log")
		if base, err := strconv.ParseInt(digits, 10, 64); isSegment && err == nil {
			if ids.Offset(base) <= next {
				segments = segments[:0] // the snapshot has the records of the earlier segments
			}
			segments = append(segments, e.Name)
		}
	}
	if snapshot != "" {
		err = readStoredSnapshot(fsys, path.Join(dir, snapshot), visit)
	}
	for i := 0; i < len(segments) && err == nil; i++ {
		err = readStoredSegment(fsys, path.Join(dir, segments[i]), next, visit)
	}
	return err
}

func readStoredSnapshot(fsys vfs.FS, name string, visit func(CommittedBatch)) error {
	r, err := OpenSnapshot(fsys, name)
	if err != nil {
		return err
	}
	defer r.Close()
	for b, err := range r.Batches() {
		if err != nil {
			return err
		}
		b.BaseOffset, b.LastOffset = r.id.Offset-1, r.id.Offset-1
		visit(b)
	}
	return nil
}

func readStoredSegment(fsys vfs.FS, name string, from ids.Offset, visit func(CommittedBatch)) error {
	f, err := fsys.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	r := &SnapshotReader{file: f} // a segment is a file of batches too
	if r.size, err = f.Size(); err != nil {
		return err
	}
	for r.pos < r.size {
		v, err := r.batchAt(r.pos)
		if err != nil {
			return err
		}
		if r.pos += int64(v.Len()); v.IsControl() || v.LastOffset() < from {
			continue
		}
		b, err := parseRecords(v)
		if err != nil {
			return err
		}
		visit(b)
	}
	return nil
}
