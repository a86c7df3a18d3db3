package logdir

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// Unopened returns the partitions that exist in the directories but are not open yet. They are sorted.
// Unopened does no I/O.
func (s *Set) Unopened() []ids.TopicPartition {
	s.mu.Lock()
	out := make([]ids.TopicPartition, 0, len(s.found))
	for tp, d := range s.found {
		if d.Err() == nil {
			out = append(out, tp)
		}
	}
	s.mu.Unlock()
	slices.SortFunc(out, func(a, b ids.TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// OpenPartition opens a partition, or creates it in memory if no directory has it. If the partition is
// already open, it returns the open log. If the partition's directory belongs to another topic id,
// this directory becomes stray, unless that topic is known to be deleted.
//
// dir is the directory that the metadata names, or nil. If an interrupted move has left the partition
// in two directories, dir is used. A new partition is created in the directory that SetPreferredDir
// has set. Without a preferred directory it is created in dir, and if dir is nil, in the directory
// with the most room. c is nil if the settings of the topic are unknown.
func (s *Set) OpenPartition(tp ids.TopicPartition, id ids.TopicID, dir *Dir, c *partlog.Config) (*partlog.Log, *Dir, error) {
	if log, in, ok := s.Partition(tp); ok {
		return log, in, nil
	}
	log, in, err := s.openPartition(tp, id, dir, c)
	s.Names.noteRefusal(tp, err)
	return log, in, err
}

func (s *Set) openPartition(tp ids.TopicPartition, id ids.TopicID, dir *Dir, c *partlog.Config) (*partlog.Log, *Dir, error) {
	if err := s.checkMayOpen(tp); err != nil {
		return nil, nil, err
	}
	if err := s.Retired.freeName(tp); err != nil {
		return nil, nil, fmt.Errorf("partition %s: %w", tp, err)
	}
	lies, has, err := s.locate(tp, id, dir)
	if err == nil && lies == nil {
		lies, err = s.Retired.Waiting.takeBack(tp, id)
	}
	if err != nil {
		return nil, nil, err
	}
	in := lies
	if in == nil {
		in = s.chooseDir(tp, dir)
	}
	if in == nil {
		return nil, nil, fmt.Errorf("partition %s: %w", tp, ErrOffline)
	}
	if err := in.Err(); err != nil {
		return nil, nil, fmt.Errorf("partition %s: %w", tp, err)
	}
	done, err := s.Names.claimFolder(in, tp)
	if err != nil {
		return nil, nil, err
	}
	defer done()
	log, err := s.openIn(in, tp, in.Path+"/"+tp.String(), id, has, c, lies != nil)
	if err != nil {
		return nil, nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.logs[tp]; e != nil { // another goroutine opened it first
		_ = log.Close(false)
		return e.log, e.dir, nil
	}
	if s.found[tp] == nil {
		in.partitions.Add(1)
	}
	s.setLog(tp, log, in)
	delete(s.Retired.evidence, tp)
	return log, in, nil
}

// locate returns the directory that has the partition, or nil if there is none. It also returns the
// topic id that is stored in this directory.
func (s *Set) locate(tp ids.TopicPartition, id ids.TopicID, named *Dir) (lies *Dir, has ids.TopicID, err error) {
	if lies, err = s.pickDir(tp, named); err == nil && lies == nil {
		lies, err = s.adopt(tp, id)
	}
	if err != nil || lies == nil || lies.Err() != nil {
		return lies, has, err
	}
	has, err = partlog.ReadMetadata(lies.fs, lies.Path+"/"+tp.String())
	if err != nil {
		return nil, has, s.openError(tp, lies, err)
	}
	if !has.IsZero() && !id.IsZero() && has != id {
		if s.Names.wasShared(lies, tp, has) {
			return lies, id, s.Names.restoreOwner(lies, tp, id)
		}
		s.RemovePartition(tp)
		return nil, ids.TopicID{}, s.Retired.freeName(tp)
	}
	return lies, has, nil
}

// openIn opens the log at path if it exists, and creates it otherwise.
func (s *Set) openIn(d *Dir, tp ids.TopicPartition, path string, id, onDisk ids.TopicID, c *partlog.Config, lies bool) (*partlog.Log, error) {
	o := partlog.Options{
		FS: d.fs, Dir: path, TP: tp, TopicID: id, OnDisk: onDisk, Config: c, Env: s.o.Env, Space: &d.space,
		SaveRecoveryPoint: d.hooks.lowered, BeforeTruncate: d.hooks.truncated, OnFailure: d.hooks.failed, OnUse: d.hooks.woken,
	}
	if lies {
		d.checkpointMu.Lock()
		o.LogStartOffset, o.RecoveryPoint, o.CleanShutdown = d.starts[tp], d.recovery[tp], d.clean
		d.checkpointMu.Unlock()
	} else if err := s.dropEntries(d, tp); err != nil {
		return nil, s.openError(tp, d, err)
	}
	s.mu.Lock()
	old := s.deleted[tp]
	if !lies {
		s.deleteWatermark(tp)
	}
	o.HighWatermark = s.watermark[tp]
	s.mu.Unlock()
	isCopy := path != d.Path+"/"+tp.String()
	hasFsync := c != nil && c.Sync
	if d.recovered.WasOpen && hasFsync && !isCopy {
		o.SyncedEnd = o.HighWatermark // see encodeLines
	}
	if !lies && old != nil && old.Err() == nil {
		err := s.unlessStalled(old, func() error {
			if err := s.checkpointWatermarks(old, nil); err != nil {
				return s.openError(tp, old, err)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	var err error
	if lies && !d.clean && hasFsync {
		if o.Synced, err = d.isSynced(path); err != nil {
			return nil, s.openError(tp, d, err)
		}
	}
	l, err := d.openLog(o)
	if err != nil {
		return nil, s.openError(tp, d, err)
	}
	// A log that has lost its end gets these offsets again, and they are not compacted then. If they counted as clean, the cleaner
	// would drop their tombstones and keep the deleted values.
	if l.Config().Compact {
		err = d.lowerCleaner(tp, l.EndOffset())
	}
	if err != nil {
		_ = l.Close(false)
		return nil, s.openError(tp, d, err)
	}
	if l.InUse() {
		s.inUse.add(l, d)
	}
	if l.Defects().Has(defects.LostEnd) {
		// Records were lost. The checkpoint must no longer say that they were flushed.
		d.checkpointMu.Lock()
		d.recovery[tp] = l.RecoveryPoint()
		d.checkpointMu.Unlock()
		if err := s.checkpointRecovery(d); err != nil {
			_ = l.Close(false)
			return nil, s.openError(tp, d, err)
		}
	}
	return l, nil
}

// FoundDir returns the directory of a partition that is not open yet, or nil.
func (s *Set) FoundDir(tp ids.TopicPartition) *Dir {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.found[tp]
}

// LacksTopicID reports whether a partition that was not opened yet has no topic id. The file
// partition.metadata is not synced before the first flush. A power cut can therefore remove the file,
// but leave the records. These records may belong to an earlier topic of the same name.
func (s *Set) LacksTopicID(tp ids.TopicPartition) bool {
	d := s.FoundDir(tp)
	if d == nil || d.clean || d.Err() != nil {
		return false
	}
	id, err := partlog.ReadMetadata(d.fs, d.Path+"/"+tp.String())
	return err == nil && id.IsZero()
}

// Partition returns an open partition and its directory.
func (s *Set) Partition(tp ids.TopicPartition) (*partlog.Log, *Dir, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.logs[tp]
	if e == nil {
		return nil, nil, false
	}
	return e.log, e.dir, true
}

// HighWatermark returns the checkpointed high watermark of a partition, or 0.
func (s *Set) HighWatermark(tp ids.TopicPartition) ids.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watermark[tp]
}

// Each calls the function f for every open partition, one after the other.
func (s *Set) Each(f func(tp ids.TopicPartition, log *partlog.Log, dir *Dir)) {
	for tp, e := range s.snapshot() {
		f(tp, e.log, e.dir)
	}
}

// openLogs returns the open logs, including copies.
func (s *Set) openLogs() []*entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*entry, 0, len(s.logs)+len(s.futures))
	for _, e := range s.logs {
		out = append(out, e)
	}
	for _, f := range s.futures {
		if f.log != nil {
			out = append(out, &entry{f.log, f.dir})
		}
	}
	return out
}

func (s *Set) snapshot() map[ids.TopicPartition]*entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make(map[ids.TopicPartition]*entry, len(s.logs))
	for tp, e := range s.logs {
		out[tp] = e
	}
	return out
}
