package partlog

import (
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/deletion"
	"github.com/gregorbroker/gregor/storage/segment"
)

// rollDue reports whether a batch must go to a new segment because of segment.bytes,
// segment.ms, a full index, or an offset too far from the segment's base. Callers hold
// wmu and mu.
func (l *Log) rollDue(s *segment.Segment, size int, maxTimestamp int64, last ids.Offset, cfg *Config, now int64) bool {
	have := sizeOf(s)
	if have == 0 {
		return last-s.Base > 1<<31-1
	}
	return have > int64(cfg.SegmentBytes)-int64(size) ||
		segmentAge(s, maxTimestamp, now) > cfg.rollMs()-l.jitter ||
		s.IndexFull(last, cfg.SegmentIndexBytes)
}

// segmentAge returns the age of the segment in ms. It compares the timestamps of batches, which also
// works for a replica that copies old data. If the batches have no timestamps, it uses the clock.
func segmentAge(s *segment.Segment, timestamp, now int64) int64 {
	if first, err := s.FirstTimestamp(); err == nil && first >= 0 {
		return timestamp - first
	}
	return now - s.Created
}

// RollIfOld rolls the active segment if its first record is older than segment.ms or max.compaction.lag.ms. Otherwise only
// an append would let the cleaner or remote storage have that segment. If the roll fails, overdueMs is its delay.
func (l *Log) RollIfOld(now int64) (overdueMs int64, _ error) {
	if overdue, err := l.rollOverdueMs(now); overdue <= 0 || err != nil {
		return 0, err
	}
	l.wmu.Lock()
	defer l.wmu.Unlock()
	overdue, err := l.rollOverdueMs(now) // an append may have rolled the segment
	if overdue <= 0 || err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.roll(now); err != nil {
		return overdue, err
	}
	return 0, nil
}

// rollOverdueMs returns the time since the active segment should have been rolled. It reads the disk once for each segment.
func (l *Log) rollOverdueMs(now int64) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segs.active()
	if err := l.usable(); err != nil || s == nil {
		return 0, err
	}
	if size, err := s.Size(); size == 0 || err != nil {
		return 0, err
	}
	since, err := l.oldest(s, s.Created)
	if s.IsNew { // otherwise old timestamps would cause a roll at each call
		since = max(since, s.Created)
	}
	return max(now-since, 0) - (l.config.Load().rollMs() - l.jitter), err
}

func (l *Log) drawJitter() {
	l.jitter = 0
	cfg := l.config.Load()
	if n := min(cfg.SegmentJitterMs, cfg.SegmentMs); n > 0 && l.env.Random != nil {
		l.jitter = l.env.Random(n)
	}
}

// rollTo seals the active segment and creates a new segment with the given base offset. Callers hold
// wmu and mu.
func (l *Log) rollTo(base ids.Offset, cfg *Config, now int64) (*segment.Segment, error) {
	if err := l.dir.create(l.topicID); err != nil {
		return nil, l.failUnlessTemporary("roll", err)
	}
	if err := l.syncTruncationToWrite(); err != nil {
		return nil, err
	}
	old := l.segs.active()
	if old != nil {
		if err := l.sealActive(old, base); err != nil {
			return nil, err
		}
	}
	var room int64
	if cfg.Preallocate {
		room = int64(cfg.SegmentBytes)
	}
	s, err := segment.Create(&l.dir.Dir, base, now, room)
	if err != nil {
		return nil, l.failUnlessTemporary("roll", err)
	}
	s.Active = true
	l.segs = append(l.segs, s)
	l.dir.fileCount++
	// The journal's entries must not apply to the sealed segment: the cleaner may rewrite it, and a truncation may make it
	// the last one again. If the token cannot be replaced now, the next roll or truncation replaces it.
	if l.journaled && l.replaceToken() == nil {
		l.journaled = false
	}
	l.forgetSyncedBytes()
	l.drawJitter()
	if n := len(l.segs); old == nil {
		l.recovered = max(l.recovered, min(base, l.end))
	} else if n > 1 && l.segs[n-2] == old {
		if l.addToList(n-2, n-1); l.list != nil && l.recovered >= l.end {
			l.list.awaitsTick = true
		}
	}
	return s, nil
}

// sealActive seals the active segment: it adds the final entry to the time index, trims preallocated
// space and takes a producer snapshot at the base offset of the next segment. An empty segment is
// removed.
func (l *Log) sealActive(old *segment.Segment, base ids.Offset) error {
	if sizeOf(old) == 0 {
		old.Unload()
		l.segs = l.segs[: len(l.segs)-1 : len(l.segs)-1]
		l.hints = nil
		if err := segment.Remove(&l.dir.Dir, old.Base, "", deletion.NoRecords); err != nil {
			return l.failUnlessTemporary("roll", err)
		}
		return nil
	}
	old.Active = false // from now on the journal gets no entry for it
	if err := l.saveBeforeRoll(old); err != nil {
		old.Active = true
		return l.failUnlessTemporary("roll", err)
	}
	return l.producers.takeSnapshot(base)
}

// saveBeforeRoll completes the files of the active segment, and syncs what must be durable before the next segment is
// created. Callers hold wmu and mu. It releases mu during the syncs, so that readers do not wait for the disk.
//
// The directory entry must be durable. Otherwise a crash might remove the sealed segment and keep the next segment.
// A compacted log has gaps between segments, so a recovery could not notice that the end of a segment is lost. So its
// batches must be durable too. Tick keeps the unsynced part small (flushAhead).
// The journal's entries apply only to the last segment, so a segment that has any is synced too.
// No flush syncs a segment that ends at the recovery point, although a truncation may have cut its indexes without a sync.
func (l *Log) saveBeforeRoll(s *segment.Segment) error {
	if err := s.Save(false, true); err != nil {
		return err
	}
	f, err := s.Log()
	if err != nil {
		return err
	}
	trimmed, err := s.Trim()
	if err != nil {
		return err
	}
	compact, names, files := l.config.Load().Compact, l.dir.namesDirty(), l.dir.fileCount
	endsAtRecoveryPoint, journaled := l.recovered >= l.end, l.journaled
	var indexes []string
	if compact || endsAtRecoveryPoint {
		indexes = s.UnsyncedIndexes()
	}
	defer f.Acquire().Release()
	l.mu.Unlock()
	if trimmed || compact || endsAtRecoveryPoint || journaled {
		err = f.Sync()
	}
	if err == nil {
		err = l.dir.syncFiles(indexes)
	}
	if err == nil && names {
		err = l.dir.syncNames(l.dir.Path)
	}
	l.mu.Lock()
	if err == nil && names {
		l.dir.fileCountSynced = max(l.dir.fileCountSynced, files)
	}
	return err
}

// Roll seals the active segment and creates a new one. It does nothing if the active
// segment is empty.
func (l *Log) Roll() error {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.roll(l.env.Clock())
}

func (l *Log) roll(now int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	cfg := l.config.Load()
	s, err := l.activeForAppend(cfg)
	if err != nil || s == nil || sizeOf(s) == 0 {
		return err
	}
	_, err = l.rollTo(l.end, cfg, now)
	return err
}
