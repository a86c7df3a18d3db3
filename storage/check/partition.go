package check

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/epochs"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/privatefile"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// partition is the state of the check of a partition.
type partition struct {
	*checker
	dir   string
	tp    ids.TopicPartition
	facts checkpointEntries
	raft  bool // the partition is the metadata log

	bases     []ids.Offset // of the segments
	snapshots []ids.Offset // of the producer snapshots
	epochs    *epochs.History
	replay    *replay

	next  ids.Offset // the offset after the last batch that was read
	epoch ids.LeaderEpoch
	holes bool // offsets are missing, probably because of compaction
	thin  bool // offsets are missing within a segment, which only compaction causes
	gaps  []gap
	// isOpen is set while the check reads the last segment, or one that was not wholly flushed.
	isOpen bool
	isTorn bool // the next start ends the log in this segment

	// For the metadata log: the epoch of its election state, and the end of its newest
	// complete snapshot.
	elected *ids.LeaderEpoch
	covered ids.Offset
	marked  bool // facts.recovery was read from the file high-watermark
}

// gap is a range of offsets without a segment.
type gap struct {
	file       string // the segment after the gap
	from, upTo ids.Offset
}

// partition verifies the directory of a partition.
func (c *checker) partition(dir string, tp ids.TopicPartition, facts checkpointEntries) error {
	p := &partition{checker: c, dir: dir, tp: tp, facts: facts, epoch: ids.NoEpoch, raft: tp.Topic == ids.MetadataTopic}
	names, err := c.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	c.total.Partitions++
	for _, e := range names {
		p.file(e)
	}
	slices.Sort(p.bases)
	slices.Sort(p.snapshots)
	p.orphans(names)
	p.readEpochs()
	p.topicID()
	p.replay = newReplay(p)
	for i, base := range p.bases {
		last := i+1 == len(p.bases)
		p.isOpen = last || !p.flushed(p.bases[i+1]-1)
		if err := p.segment(base, last); err != nil {
			return err
		}
		if p.isTorn {
			break
		}
	}
	p.replay.finish()
	p.missing()
	p.ends()
	p.checkMetadataLog()
	return nil
}

// file verifies one entry of the directory.
func (p *partition) file(e vfs.Entry) {
	full := p.dir + "/" + e.Name
	name := strings.TrimSuffix(e.Name, ".tmp")
	base, ok := offsetName(name)
	switch ext := filepath.Ext(name); {
	case e.IsDir:
		p.find(full, -1, "a stray directory in that of a partition")
	case name == partlog.MetadataFile || name == epochs.FileName || e.Name == partlog.EpochsFlushFile:
	case p.raft && name == privatefile.HighWatermark:
		p.mark(full)
	case privatefile.Partition.Has(name), p.raft && privatefile.MetadataLog.Has(name):
		// They may be incomplete or outdated. A server ignores what is invalid.
	case p.raft && name == quorumState:
		p.quorumState(full)
	case p.raft && isSnapshot(e.Name):
		if off, _ := strconv.ParseInt(name[:20], 10, 64); p.checker.snapshot(full) {
			p.covered = max(p.covered, ids.Offset(off))
		}
	case ok && ext == segment.LogSuffix:
		p.bases = append(p.bases, base)
	case ok && ext == segment.SnapshotSuffix:
		p.snapshots = append(p.snapshots, base)
	case ok && (ext == segment.IndexSuffix || ext == segment.TimeSuffix || ext == segment.TxnSuffix):
	case ext == segment.CutSuffix && p.facts.stray:
		p.find(full, -1, "the end of a segment, which a recovery or a truncation has taken out of the log")
	case leftBehind(name, p.raft):
	default:
		p.find(full, -1, "a stray file: no server makes or reads it here")
	}
}

// offsetName parses a file name that begins with 20 digits.
func offsetName(name string) (ids.Offset, bool) {
	stem, _, _ := strings.Cut(name, ".")
	n, err := strconv.ParseInt(stem, 10, 64)
	return ids.Offset(n), err == nil && len(stem) == 20 && n >= 0
}

// leftBehind reports whether a file was left by an interrupted replacement or deletion,
// which the next start completes.
func leftBehind(name string, raft bool) bool {
	for _, tail := range []string{segment.DeletedSuffix, segment.CleanedSuffix, segment.SwapSuffix} {
		if stem, ok := strings.CutSuffix(name, tail); ok {
			_, isFile := offsetName(stem)
			return isFile || raft && isSnapshot(stem)
		}
	}
	return raft && strings.HasSuffix(name, ".part")
}

// orphans reports indexes without a log file.
func (p *partition) orphans(names []vfs.Entry) {
	for _, e := range names {
		base, ok := offsetName(e.Name)
		ext := filepath.Ext(e.Name)
		if _, there := slices.BinarySearch(p.bases, base); ok && !there && (ext == segment.IndexSuffix || ext == segment.TimeSuffix || ext == segment.TxnSuffix) {
			p.repairable(p.dir+"/"+e.Name, -1, "an index without its %s file", segment.LogSuffix)
		}
	}
}

// topicID verifies partition.metadata. All partitions of a topic must have the same topic id, and no
// other topic may have this id.
func (p *partition) topicID() {
	name := p.dir + "/" + partlog.MetadataFile
	b, ok := p.read(name)
	if !ok {
		return // the file is missing in logs without records, and in logs from before Kafka 2.8
	}
	id, err := partlog.ParseMetadata(b)
	if err != nil && p.facts.known && !p.flushed(max(p.facts.start, 0)) { // the first flush syncs the file
		p.repairable(name, 0, "%v", err)
		return
	} else if err != nil {
		p.find(name, 0, "%v", err)
		return
	}
	if p.facts.stray { // it may belong to an earlier topic of the same name
		return
	}
	at := topicAt{p.tp.Topic, id, name}
	if was, ok := p.topics[p.tp.Topic]; ok && was.id != id {
		p.find(name, int64(strings.Index(string(b), "topic_id")), "topic_id is %s, that in %s is %s", id, was.path, was.id)
	} else if was, ok := p.byID[id]; ok && was.name != p.tp.Topic {
		p.find(name, int64(strings.Index(string(b), "topic_id")), "topic_id %s is that of %s", id, was.path)
	}
	if _, ok := p.topics[p.tp.Topic]; !ok {
		p.topics[p.tp.Topic], p.byID[id] = at, at
	}
}

func (p *partition) readEpochs() {
	name := p.dir + "/" + epochs.FileName
	p.epochs = &epochs.History{}
	b, ok := p.read(name)
	if !ok {
		return
	}
	if len(b) == 0 { // Kafka leaves an empty file on a follower that has no records, and a start rebuilds it
		p.epochs = nil
		return
	}
	h, err := epochs.Parse(b)
	if err != nil {
		p.repairable(name, lineOf(b, err), "%v", err)
		p.epochs = nil
		return
	}
	if n := strings.Count(string(b), "\n") - 2; len(h.Entries()) != n {
		p.find(name, 0, "epochs or offsets that do not grow: %d of %d entries count", len(h.Entries()), n)
	}
	p.epochs = h
}

// missing reports the listed segments that are gone or short, and each other gap between two segments. It reports no other
// gap if offsets are also missing within segments: the log was then compacted, which also leaves gaps between segments.
func (p *partition) missing() {
	listed, end, err := partlog.FindMissing(&segment.Dir{FS: p.fs, Path: p.dir}, p.bases, p.facts.start)
	if err != nil {
		p.find(p.dir+"/"+partlog.SegmentListFile, -1, "cannot be compared with the segments: %v", err)
	}
	for _, m := range listed {
		if m.Certain || p.flushed(m.To-1) {
			p.find(p.dir+"/"+segment.FileName(m.Segment, segment.LogSuffix), -1,
				"offsets %d to %d are missing: the file was removed or shortened; a start copies them from another replica that has them", m.From, m.To-1)
		}
	}
	if last := len(p.bases) - 1; end > 0 && (last < 0 || p.bases[last] < end) && max(p.facts.recovery, p.facts.replicated) <= p.next && p.next < end {
		p.find(p.dir, -1, "the segments from offset %d on are missing", p.next) // otherwise ends reports it
	}
	for _, g := range p.gaps {
		explainsGap := func(m defects.Defect) bool { return m.To == g.upTo && (m.Certain || p.flushed(m.To-1)) }
		switch {
		case p.thin && !p.raft, slices.ContainsFunc(listed, explainsGap):
		case p.facts.known && !p.raft && !p.flushed(g.from):
			p.repairable(g.file, 0, "offsets %d to %d in front of it were not flushed, and are missing", g.from, g.upTo-1)
		default:
			p.find(g.file, 0, "offsets %d to %d in front of it are missing: is there a segment gone?", g.from, g.upTo-1)
		}
	}
}

// flushed reports whether the record at an offset was flushed before the last stop. A crash does not
// damage flushed records.
func (p *partition) flushed(off ids.Offset) bool {
	return p.facts.closed || p.facts.known && off < p.facts.recovery
}

// inTail reports whether the check has reached the records that the next start reads again. That start rebuilds their
// index entries and snapshots, and ends the log at the first incomplete batch.
func (p *partition) inTail() bool { return p.isOpen && p.facts.known && !p.flushed(p.next) }

// mismatch reports a file that disagrees with the batches.
func (p *partition) mismatch(path string, pos int64, format string, args ...any) {
	p.report(Finding{Path: path, Pos: pos, Problem: fmt.Sprintf(format, args...), Repairable: p.inTail()})
}

// ends checks the offsets in the checkpoints. They must not be larger than the end offset of the log.
func (p *partition) ends() {
	if !p.facts.known || len(p.bases) == 0 && (p.raft || p.facts.recovery <= max(p.facts.start, 0)) {
		return
	}
	for i, off := range []ids.Offset{p.facts.recovery, p.facts.start, p.facts.replicated, p.facts.clean} {
		name := p.facts.dir + "/" + checkpointFiles[i]
		if i == 0 && p.marked {
			name = p.dir + "/" + privatefile.HighWatermark
		}
		switch {
		case off > p.next && checkpointFiles[i] == logdir.CleanerFile:
			p.repairable(name, -1, "%s was cleaned up to offset %d, but ends at %d", p.tp, off, p.next)
		case off > p.next:
			p.find(name, -1, "%s has offset %d, but the log ends at %d: records are missing", p.tp, off, p.next)
		}
	}
	if e, ok := p.latestEpoch(); ok && e.Start > p.next {
		p.mismatch(p.dir+"/"+epochs.FileName, -1, "epoch %d begins at offset %d, but the log ends at %d", e.Epoch, e.Start, p.next)
	}
}

func (p *partition) latestEpoch() (epochs.Entry, bool) {
	if p.epochs == nil {
		return epochs.Entry{}, false
	}
	return p.epochs.Latest()
}
