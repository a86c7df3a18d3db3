package logdir

import (
	"cmp"
	"maps"
	"slices"
	"weak"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// watermarkLine is a partition in the checkpoint of high watermarks.
type watermarkLine struct {
	tp      ids.TopicPartition
	log     *partlog.Log // nil if it is not open
	offset  ids.Offset
	rank    int32 // of the topic's name, see sortLines
	unsaved bool  // Set.watermark has another offset, or none
	onDisk  bool  // the partition has a folder; the file has no line for the others
}

// watermarkLines are the partitions of a directory.
type watermarkLines struct {
	all     []watermarkLine
	changes int64 // Set.changes when they were listed
	sorted  bool
}

// checkpointWatermarks saves the high watermarks. If hw is nil, it saves the values of the last checkpoint again.
// One busy partition makes it run every few seconds, so it uses its sorted lines again until a partition comes or goes.
func (s *Set) checkpointWatermarks(d *Dir, hw HighWatermarks) error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	lines, deleted := s.takeLines(d)
	if !lines.sorted {
		sortLines(lines.all)
		lines.sorted = true
	}
	err := partlog.ReplaceFile(d.fs, d.Path+"/"+ReplicationFile, encodeLines(lines.all, hw))
	s.mu.Lock()
	defer s.mu.Unlock()
	d.savesWatermarks = false
	if err != nil {
		return err
	}
	for i := range lines.all {
		l := &lines.all[i]
		if !l.unsaved || !l.onDisk {
			continue
		}
		l.unsaved = false
		if e := s.logs[l.tp]; e != nil && e.log == l.log { // it may have been deleted meanwhile
			s.watermark[l.tp] = l.offset
		}
	}
	for tp, in := range deleted {
		if in == d {
			delete(s.deleted, tp)
		}
	}
	if s.opened { // Open does not count its changes
		d.lines = weak.Make(lines)
	}
	return nil
}

// takeLines returns the partitions of d with their saved high watermarks, and a copy of s.deleted from the same moment.
// Callers hold d.checkpointMu.
func (s *Set) takeLines(d *Dir) (_ *watermarkLines, deleted map[ids.TopicPartition]*Dir) {
	last := d.lines.Value()
	d.lines = weak.Pointer[watermarkLines]{} // a checkpoint that fails leaves them with values that the file lacks
	s.mu.Lock()
	defer s.mu.Unlock()
	d.savesWatermarks = true
	if last != nil && last.changes == s.changes {
		return last, maps.Clone(s.deleted)
	}
	lines := make([]watermarkLine, 0, max(d.partitions.Load(), 0))
	for tp, e := range s.logs {
		if e.dir == d {
			off, saved := s.watermark[tp]
			lines = append(lines, watermarkLine{tp: tp, log: e.log, offset: off, unsaved: !saved})
		}
	}
	for tp, in := range s.found {
		if off, saved := s.watermark[tp]; saved && in == d {
			lines = append(lines, watermarkLine{tp: tp, offset: off, onDisk: true})
		}
	}
	return &watermarkLines{all: lines, changes: s.changes}, maps.Clone(s.deleted)
}

// encodeLines gives the lines of open logs their present values, and returns the content of the file.
func encodeLines(lines []watermarkLine, hw HighWatermarks) []byte {
	count := 0
	for i := range lines {
		l := &lines[i]
		if l.log != nil {
			l.onDisk = l.log.HasDirectory()
		}
		if !l.onDisk {
			continue
		}
		count++
		if l.log == nil || hw == nil {
			continue
		}
		off, ok := hw(l.tp)
		if durable, isDue := l.log.SyncDue(); isDue {
			off = min(off, durable) // otherwise a power cut of a follower that catches up would look like a loss
		}
		if ok && off != l.offset {
			l.offset, l.unsaved = off, true
		}
	}
	b := appendHeader(make([]byte, 0, 16+32*count), count)
	for i := range lines {
		if l := &lines[i]; l.onDisk {
			b = appendOffset(b, l.tp, l.offset)
		}
	}
	return b
}

// sortLines sorts by topic and partition. It compares the names of topics only among themselves, not for each partition.
func sortLines(lines []watermarkLine) {
	ranks := map[string]int32{}
	for i := range lines {
		ranks[lines[i].tp.Topic] = 0
	}
	for i, topic := range slices.Sorted(maps.Keys(ranks)) {
		ranks[topic] = int32(i)
	}
	for i := range lines {
		lines[i].rank = ranks[lines[i].tp.Topic]
	}
	slices.SortFunc(lines, func(a, b watermarkLine) int {
		if a.rank != b.rank {
			return cmp.Compare(a.rank, b.rank)
		}
		return cmp.Compare(a.tp.Partition, b.tp.Partition)
	})
}
