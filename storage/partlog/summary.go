package partlog

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Extent is the start and the size of a log.
type Extent struct {
	Start    ids.Offset
	Bytes    int64 // of the segments, without their indexes
	Segments int
}

// Summary describes a log that is not open.
type Summary struct {
	Extent
	// HasWork: the log may need retention by size or compaction, an interrupted deletion must be
	// completed, or segments are missing.
	HasWork bool
	// NewestTimestamp is the largest timestamp in the log's first segment, in ms. Retention compares it
	// with retention.ms. After a crash the value may be too small, and the log is then opened
	// unnecessarily. If there is no segment, the value is MaxInt64.
	NewestTimestamp int64
	// RollAt is the time, in ms, by which the active segment of a compacted log is older than segment.ms. It is MaxInt64 for
	// other logs, and if that segment is empty.
	RollAt int64
}

// Summarize describes a log without opening it. It lists the directory, reads the last entry of one
// time index, and reads the sizes of the segments. `start` is the log's start offset.
// `clean` is the offset up to which the log was compacted, or 0.
func Summarize(fsys vfs.FS, dir string, start, clean ids.Offset, c *Config) (Summary, error) {
	g := Summary{Extent: Extent{Start: start}, NewestTimestamp: math.MaxInt64, RollAt: math.MaxInt64}
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return g, nil
	}
	if err != nil {
		return g, err
	}
	var bases []ids.Offset
	listed := false
	for _, e := range names {
		base, suffix, ok := splitName(e.Name)
		switch {
		case ok && suffix == segment.LogSuffix:
			bases = append(bases, base)
		case isListName(e.Name):
			listed = true
		case strings.HasSuffix(e.Name, segment.DeletedSuffix), strings.HasSuffix(e.Name, segment.CleanedSuffix), strings.HasSuffix(e.Name, segment.SwapSuffix):
			g.HasWork = true
		}
	}
	if len(bases) == 0 {
		return g, nil
	}
	slices.Sort(bases)
	files := &segment.Dir{FS: fsys, Path: dir}
	segs := existingSegments(files, bases)
	if listed {
		missing, end, err := compareWithList(files, segs, start)
		if err != nil {
			return g, err
		}
		g.HasWork = g.HasWork || len(missing) > 0 || end > bases[len(bases)-1]
	}
	if last := bases[len(bases)-1]; last > bases[0] {
		g.HasWork = g.HasWork || bases[1] <= start || c.Compact && last > max(clean, bases[0])
	}
	oldest, total, err := segmentSizes(segs)
	if err != nil {
		return g, err
	}
	g.Extent = Extent{Start: max(start, bases[0]), Bytes: total, Segments: len(bases)}
	if c.Tiered {
		g.Start, g.HasWork = start, true
	}
	if c.Delete && c.RetentionBytes >= 0 && oldest > 0 && total-oldest >= c.RetentionBytes { // retention can remove the oldest segment
		g.HasWork = true
	}
	if c.HasCompactionDeadline() && total > 0 { // only the cleaner can find tombstones
		g.HasWork = true
	}
	if c.Compact {
		if g.RollAt, err = rollTime(segs.active(), c); err != nil {
			return g, err
		}
	}
	if c.Delete {
		g.NewestTimestamp, err = newestOf(fsys, dir+"/"+segment.FileName(bases[0], ""), len(bases) > 1)
	}
	return g, err
}

// rollTime returns Summary.RollAt. It counts from the last write, so that it need not open the file.
func rollTime(active *segment.Segment, c *Config) (int64, error) {
	if size, err := active.Size(); size == 0 || err != nil {
		return math.MaxInt64, err
	}
	written, err := active.ModTime()
	return written + min(c.rollMs(), math.MaxInt64-max(written, 0)), err
}

// segmentSizes returns the size of the oldest segment, and that of all.
func segmentSizes(segs segments) (oldest, total int64, err error) {
	for i, s := range segs {
		size, err := s.Size()
		if err != nil {
			return 0, 0, err
		}
		if total += size; i == 0 {
			oldest = size
		}
	}
	return oldest, total, nil
}

// newestOf returns the timestamp of the last entry in a segment's time index. If there is no such
// timestamp, it returns the time of the last write to the segment, or 0 if others follow: a segment of placeholders expires
// with them, which only the open log can tell.
func newestOf(fsys vfs.FS, segmentName string, othersFollow bool) (int64, error) {
	ts, err := segment.LastTimestamp(fsys, segmentName+segment.TimeSuffix)
	if err != nil || ts > 0 {
		return ts, err
	}
	if othersFollow {
		return 0, nil
	}
	st, err := fsys.Stat(segmentName + segment.LogSuffix)
	return st.ModTime.UnixMilli(), err
}
