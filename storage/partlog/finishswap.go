package partlog

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Open ends each replacement of segments that a crash has interrupted. replacesegments.go numbers the steps, whose file
// names are Kafka's.
//
// Files with the suffix .cleaned are removed. If a .log.swap file exists and no old segment is renamed yet, the old
// segments are kept, because nothing shows that the new file is complete. Otherwise they are removed, or set aside if
// the new file is damaged, and the new files get their final names.

// finishSwaps completes or undoes a replacement of segments that a crash interrupted. It returns the
// remaining directory entries.
func (d *folder) finishSwaps(names []vfs.Entry, aside *strayDir) ([]vfs.Entry, error) {
	swaps := map[ids.Offset]bool{}
	dirty := false
	for _, e := range names {
		if strings.HasSuffix(e.Name, segment.CleanedSuffix) {
			if err := deletion.Remove(d.FS, d.Path+"/"+e.Name, deletion.Unfinished); err != nil {
				return nil, err
			}
			dirty = true
		}
		if base, suffix, ok := splitName(strings.TrimSuffix(e.Name, segment.SwapSuffix)); ok && strings.HasSuffix(e.Name, segment.SwapSuffix) {
			swaps[base] = swaps[base] || suffix == segment.LogSuffix
			dirty = true
		}
	}
	if !dirty {
		return names, nil
	}
	for _, base := range sortedKeys(swaps) {
		if err := d.finishSwap(base, swaps[base], names, aside); err != nil {
			return nil, err
		}
	}
	if err := d.FS.SyncDir(d.Path); err != nil {
		return nil, err
	}
	return d.FS.ReadDir(d.Path)
}

func sortedKeys(m map[ids.Offset]bool) []ids.Offset {
	out := make([]ids.Offset, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.Sort(out)
	return out
}

// finishSwap installs the .swap segment with the given base offset if its .log.swap file exists. If
// only index files have the suffix .swap, a crash interrupted the renaming of the segment's files.
// These index files are removed, because indexes can be rebuilt.
func (d *folder) finishSwap(base ids.Offset, hasLog bool, names []vfs.Entry, aside *strayDir) error {
	if !hasLog {
		return d.removeSuffixed(base, segment.SwapSuffix)
	}
	f, err := d.FS.OpenFile(d.Path+"/"+segment.FileName(base, segment.LogSuffix+segment.SwapSuffix), 0)
	if err != nil {
		return err
	}
	next, err := lastOffset(f)
	f.Close()
	damaged := errors.Is(err, segment.ErrCorrupt)
	if err != nil && !damaged {
		return err
	}
	if hasOldSegments(base, names) {
		return d.removeSuffixed(base, segment.SwapSuffix)
	}
	for _, e := range names {
		name, marked := strings.CutSuffix(e.Name, segment.DeletedSuffix)
		b, suffix, ok := splitName(name)
		if !ok || suffix != segment.LogSuffix || b < base {
			continue
		}
		var err error
		if replaced := b < next || b == base; damaged && (marked || replaced) {
			err = aside.take(b, e.Name[len(name):], deletion.Compacted)
		} else if replaced && !marked {
			err = segment.Remove(&d.Dir, b, "", deletion.Compacted)
		}
		if err != nil {
			return err
		}
	}
	return InstallSwap(&d.Dir, base)
}

// hasOldSegments reports whether step 5 has not begun for the only .log.swap file. Apache Kafka leaves several of them
// when it splits a segment.
func hasOldSegments(base ids.Offset, names []vfs.Entry) (has bool) {
	first := segment.FileName(base, segment.LogSuffix)
	for _, e := range names {
		name, marked := strings.CutSuffix(e.Name, segment.DeletedSuffix)
		if b, _, ok := splitName(name); ok && marked && b >= base {
			return false
		}
		if name != first+segment.SwapSuffix && strings.HasSuffix(name, segment.LogSuffix+segment.SwapSuffix) {
			return false
		}
		has = has || name == first
	}
	return has
}

// InstallSwap renames the files of a .swap segment to their final names, durably. The .log file is renamed
// last.
func InstallSwap(dir *segment.Dir, base ids.Offset) error {
	if err := renameSwap(dir, base); err != nil {
		return err
	}
	return dir.FS.SyncDir(dir.Path)
}

// renameSwap is InstallSwap without the sync of the directory.
func renameSwap(dir *segment.Dir, base ids.Offset) error {
	for i := len(segment.Suffixes) - 1; i >= 0; i-- {
		name := dir.Path + "/" + segment.FileName(base, segment.Suffixes[i])
		err := vfs.AwaitRelease(func() error { return dir.FS.Rename(name+segment.SwapSuffix, name) })
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (d *folder) removeSuffixed(base ids.Offset, suffix string) error {
	for _, s := range segment.Suffixes {
		err := deletion.Remove(d.FS, d.Path+"/"+segment.FileName(base, s+suffix), deletion.Unfinished)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// lastOffset returns the offset after the last batch of a log file, 0 if it is empty. With segment.ErrCorrupt it
// returns the offset up to which the headers can be read.
func lastOffset(f vfs.File) (ids.Offset, error) {
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	sc := segment.NewScanner(f, 0, size)
	defer sc.Close()
	var next ids.Offset
	for {
		h, _, err := sc.Next()
		if err != nil {
			if err == io.EOF {
				return next, segment.VerifyBatches(f, 0, size)
			}
			return next, err
		}
		next = h.Next()
	}
}
