package partlog

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
)

// A sealed segment has a hole if its file is gone, or shorter than SegmentListFile says. Open puts an empty file in the
// place of one that is gone. So the log keeps its start offset, and no follower deletes its own copy. Readers stop at the missing
// records until Refill has copied them from another replica, or the log start has passed them.

// ErrMissing is returned for records that the log lacks, although nobody has deleted them.
var ErrMissing = fmt.Errorf("%w: a segment's file was removed or shortened", ErrCorrupt)

// FindMissing returns the ranges at or after `start` that a partition's directory lacks before its last segment. It
// changes nothing. The result `end` is the offset up to which the directory has had sealed segments.
func FindMissing(dir *segment.Dir, bases []ids.Offset, start ids.Offset) (missing defects.List, end ids.Offset, err error) {
	return compareWithList(dir, existingSegments(dir, bases), start)
}

func existingSegments(dir *segment.Dir, bases []ids.Offset) segments {
	segs := make([]*segment.Segment, len(bases))
	for i, base := range bases {
		segs[i] = segment.Existing(dir, base, 0)
	}
	return segs
}

// compareWithList is FindMissing for a caller that also needs the sizes, which the segments keep.
func compareWithList(dir *segment.Dir, segs segments, start ids.Offset) (missing defects.List, end ids.Offset, err error) {
	list, err := readList(dir)
	if err != nil || len(list.sealed) == 0 {
		return nil, 0, err
	}
	missing, err = findMissing(dir, segs, list.sealed, start)
	return missing, list.sealed[len(list.sealed)-1].next, err
}

func findMissing(dir *segment.Dir, segs []*segment.Segment, sealed []listEntry, start ids.Offset) (missing defects.List, err error) {
	for i, e := range sealed {
		after := sort.Search(len(segs), func(i int) bool { return segs[i].Base > e.base })
		if after == len(segs) {
			break
		}
		m := defects.Defect{Kind: defects.Hole, Segment: e.base, From: e.base, To: min(e.next, segs[after].Base), Certain: true,
			Size: e.size, Flushed: e.isFlushed}
		if after > 0 {
			s := segs[after-1]
			size, err := s.Size()
			if err != nil {
				return nil, err
			}
			if s.Base == e.base && size >= m.Size {
				continue
			}
			limit := segs[after].Base
			own := sort.Search(i, func(j int) bool { return sealed[j].base >= s.Base })
			if own < i && sealed[own].base == s.Base && !sealed[own].isHole && sealed[own].size == size {
				limit = sealed[own].next // the file is as it was sealed
			}
			end, err := endOfHeaders(dir, s.Base, limit, size) // the files may be from a replica that has rolled at other offsets
			if err != nil {
				return nil, err
			}
			m.From = max(m.From, end)
			if s.Base == e.base {
				m.Certain = e.isHole || e.isFlushed
			} else if m.From > m.Segment {
				m.Segment, m.Size = m.From, 1
			}
		}
		if m.Size > 0 && m.To > max(m.From, start) {
			missing = append(missing, m)
		}
	}
	return missing, nil
}

// endOfHeaders returns the offset after the last batch of a segment that is not cut short. A batch that ends after the limit is damaged.
func endOfHeaders(dir *segment.Dir, base, limit ids.Offset, size int64) (ids.Offset, error) {
	f, err := dir.FS.OpenFile(dir.Path+"/"+segment.FileName(base, segment.LogSuffix), os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	sc := segment.NewScanner(f, 0, size)
	defer sc.Close()
	for end := base; ; {
		h, _, err := sc.Next()
		if err == io.EOF || errors.Is(err, segment.ErrCorrupt) || err == nil && h.Next() > limit {
			return end, nil
		}
		if err != nil {
			return 0, err
		}
		end = h.Next()
	}
}

// markMissing finds the incomplete segments while the log is opened, and creates those that are gone.
func (o *opening) markMissing(sealed []listEntry) error {
	l := o.log
	start := max(o.LogStartOffset, o.SnapshotEnd)
	if len(l.segs) > 0 { // a recovery also reads the segments that retention has yet to remove
		start = min(start, l.segs[0].Base)
	}
	missing, err := findMissing(&l.dir.Dir, l.segs, sealed, start)
	if err != nil || len(missing) == 0 {
		return err
	}
	l.ensureList()
	for _, m := range missing {
		m.Certain = m.Certain || o.CleanShutdown || m.To <= o.RecoveryPoint
		l.defects.list.Put(m)
		if at := l.segs.floor(m.Segment); at < 0 || l.segs[at].Base != m.Segment {
			if err := createPlaceholder(&l.dir.Dir, m.Segment); err != nil {
				return err
			}
			l.segs = slices.Insert(l.segs, at+1, segment.Existing(&l.dir.Dir, m.Segment, l.env.Clock()))
		}
	}
	return l.dir.FS.SyncDir(l.dir.Path)
}

// createPlaceholder creates an empty file for a segment that is gone. It never empties a file that has come back.
func createPlaceholder(dir *segment.Dir, base ids.Offset) error {
	f, err := dir.FS.OpenFile(dir.Path+"/"+segment.FileName(base, segment.LogSuffix), os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return err
	}
	return f.Close()
}

// removedStart returns an entry for the records before the first segment if the list was removed with them. Retention would
// have cut the leader epochs too, and a clean stop has saved them.
func (o *opening) removedStart() []listEntry {
	l := o.log
	epochs := l.epochs.Entries()
	epochsShowStart := o.CleanShutdown && !o.Config.Tiered && l.tp.Topic != ids.MetadataTopic
	if !epochsShowStart || len(l.segs) == 0 || len(epochs) == 0 {
		return nil
	}
	if from := max(epochs[0].Start, o.LogStartOffset); from < l.segs[0].Base {
		return []listEntry{{base: from, next: l.segs[0].Base, size: 1}}
	}
	return nil
}

// withLostEntry adds the segment after the last listed one, with a size that makes findMissing examine it. A segment that was
// flushed before it was sealed lies before the recovery point, although a power cut may take its entry.
func withLostEntry(sealed []listEntry, segs []*segment.Segment, o *Options) []listEntry {
	if len(sealed) == 0 || o.Config.Compact || o.CleanShutdown {
		return sealed
	}
	e := listEntry{base: sealed[len(sealed)-1].next, size: 1}
	i := sort.Search(len(segs), func(i int) bool { return segs[i].Base > e.base })
	if i == len(segs) || segs[i].Base != o.RecoveryPoint {
		return sealed
	}
	e.next = segs[i].Base
	if i > 0 && segs[i-1].Base == e.base {
		size, _ := segs[i-1].Size() // findMissing gets the error again
		e.size += size
	}
	return append(slices.Clip(sealed), e)
}

func errHole(h *defects.Defect) error {
	return fmt.Errorf("%w: offsets %d to %d", ErrMissing, h.From, h.To-1)
}
