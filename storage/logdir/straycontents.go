package logdir

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// A power cut leaves files that are empty or short, or that have zeros in the place of blocks that were not written.

const (
	strayChunk = 64 << 10
	// maxZeroBytes is the size of the largest file that the periodic work searches for a byte other than zero.
	maxZeroBytes = 16 << 20
)

// isAuxiliary reports whether a file in a partition's folder is of a kind that never has records.
func isAuxiliary(name string) bool {
	for _, suffix := range []string{".tmp", segment.DeletedSuffix, segment.SwapSuffix, segment.CleanedSuffix} {
		if privatefile.Partition.Has(name) {
			return true
		}
		name = strings.TrimSuffix(name, suffix)
	}
	derived := []string{segment.IndexSuffix, segment.TimeSuffix, segment.TxnSuffix, segment.SnapshotSuffix}
	return name == partlog.MetadataFile || name == epochs.FileName || slices.Contains(derived, filepath.Ext(name))
}

// mayHaveRecords reports whether a folder has anything but auxiliary files and zeros. After an error the answer is true.
func (d *Dir) mayHaveRecords(folder string) bool {
	entries, err := d.fs.ReadDir(folder)
	return err != nil || slices.ContainsFunc(entries, func(e vfs.Entry) bool {
		return e.IsDir || !isAuxiliary(e.Name) && !d.hasOnlyZeros(folder+"/"+e.Name)
	})
}

func (d *Dir) hasOnlyZeros(name string) bool {
	f, err := d.fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return false
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size > maxZeroBytes {
		return false
	}
	end, err := endOfData(f, 0, size)
	return err == nil && end == 0
}

// endOfData returns the position after the last byte in [from, to) that is not zero, or `from` if there is none.
func endOfData(f io.ReaderAt, from, to int64) (int64, error) {
	buf := make([]byte, min(strayChunk, to-from))
	for to > from {
		chunk := buf[:min(int64(len(buf)), to-from)]
		to -= int64(len(chunk))
		if _, err := f.ReadAt(chunk, to); err != nil {
			return 0, err
		}
		if n := len(bytes.TrimRight(chunk, "\x00")); n > 0 {
			return to + int64(n), nil
		}
	}
	return from, nil
}

// EachWholeBatch is EachBatch for a file that a power cut may have damaged. It passes over invalid bytes before a whole batch.
// It calls visitRest with the bytes after the last whole batch, without the zeros at their end, unless nothing is left.
func (r StrayReplica) EachWholeBatch(name string, visit func(segment.Header, *io.SectionReader) error,
	visitRest func(*io.SectionReader) error) error {
	f, err := r.Dir.fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	search := segment.NewBatchSearch(f, size)
	for pos := int64(0); ; {
		h, at, err := search.Next(pos)
		if err == io.EOF {
			end, err := endOfData(f, pos, size)
			if err != nil || end == pos {
				return err
			}
			return visitRest(io.NewSectionReader(f, pos, end-pos))
		}
		if err == nil {
			err = visit(h, io.NewSectionReader(f, at, int64(h.Size)))
		}
		if err != nil {
			return err
		}
		pos = at + int64(h.Size)
	}
}
