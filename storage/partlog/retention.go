package partlog

import (
	"errors"
	"path/filepath"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/hold"
	"github.com/gregorbroker/gregor/storage/segment"
)

// ExpiredSegments describes the segments that one call of ApplyRetention has removed.
type ExpiredSegments struct {
	Partition ids.TopicPartition
	Count     int
	From, To  ids.Offset // To is the first offset that the disk still has
	Reason    string     // for a person; it applies to the last of the segments
}

// expiry is what retention has to do.
type expiry struct {
	segments int  // the number of segments to remove; -1 if the examination was interrupted
	roll     bool // the active segment of a tiered log has expired, and must be sealed to be copied
	reason   string
	// heldBytes is the size of the later segments that have expired too, but are held back.
	heldBytes int64
}

// ApplyRetention removes the oldest segments of the log and returns their number. It removes segments
// before the start offset and, with cleanup.policy=delete, segments that exceed retention.ms or
// retention.bytes. Segments that end after hw, the high watermark, are kept. An active segment that
// has expired is rolled first. A tiered log applies its local retention instead, to the segments that
// remote storage has. `now` is the current time in ms.
//
// Appends and reads do not wait while the files of the segments are examined and renamed.
func (l *Log) ApplyRetention(now int64, hw ids.Offset) (int, error) {
	removed, _, err := l.ApplyRetentionExcept(now, hw, hold.Set{})
	return removed, err
}

// ApplyRetentionExcept is like ApplyRetention, but the time limit removes no record that is held. heldBytes is the size
// of the segments that are kept only for that reason.
func (l *Log) ApplyRetentionExcept(now int64, hw ids.Offset, held hold.Set) (removed int, heldBytes int64, _ error) {
	due, err := l.examineSegments(now, hw, held)
	if err != nil || due.segments == 0 && !due.roll {
		return 0, due.heldBytes, err
	}
	gone, report, err := l.detachExpired(now, hw, held)
	if gone == nil {
		return 0, due.heldBytes, err
	}
	if l.env.Expired != nil {
		l.env.Expired(report)
	}
	return len(gone.bases), due.heldBytes, l.discardDetached(gone, now)
}

// examineSegments finds the segments that may have expired. It reads the sizes and timestamps that retention needs,
// which the segments then keep in memory. It releases the lock after each segment.
func (l *Log) examineSegments(now int64, hw ids.Offset, held hold.Set) (expiry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return expiry{}, err
	}
	if !l.inUse.Load() { // CloseIdle has kept the state if a transaction was undecided
		l.producers.release()
	}
	due, err := l.expired(now, hw, held, func(s *segment.Segment) bool {
		l.mu.Unlock()
		l.mu.Lock()
		return !l.closed && l.segs.contains(s)
	})
	if errors.Is(err, ErrChanged) { // a segment was removed while its timestamps were read
		return expiry{segments: -1}, nil
	}
	return due, err
}

// detachExpired removes the expired segments from the log, but leaves their files. Unless the result is nil, the caller
// must pass it to discardDetached.
func (l *Log) detachExpired(now int64, hw ids.Offset, held hold.Set) (_ *detached, report ExpiredSegments, _ error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || l.trash.renaming() != nil {
		return nil, report, err
	}
	due, err := l.expired(now, hw, held, func(*segment.Segment) bool { return true })
	n := due.segments
	if due.roll {
		if err = l.roll(now); errors.Is(err, ErrDiskFull) { // the next call tries again
			err = nil
		}
	}
	if err != nil || n == 0 {
		return nil, report, err
	}
	if n == len(l.segs) {
		// The active segment can be removed only after a new one was created. If the disk is too full for a
		// new segment, only the other segments are removed now.
		if err := l.roll(now); errors.Is(err, ErrDiskFull) && n > 1 {
			n--
		} else if err != nil {
			return nil, report, err
		}
	}
	if err := l.producers.keepBefore(l.nextBase(l.segs[n-1])); err != nil {
		return nil, report, err
	}
	report = ExpiredSegments{Partition: l.TP(), Count: n, From: l.segs[0].Base, To: l.segs[n].Base, Reason: due.reason}
	return l.detachFront(n), report, nil
}

// expired finds the segments to remove. It calls proceed before it uses a segment, and is interrupted if the result is false.
// Callers hold mu.
func (l *Log) expired(now int64, hw ids.Offset, held hold.Set, proceed func(*segment.Segment) bool) (due expiry, err error) {
	cfg, segs := l.config.Load(), l.segs
	rule, expiryTime := l.localRetention(cfg), held.ExpiryTime(l.env.ExpiryTime(now))
	var total int64
	if rule.bytes >= 0 {
		for _, s := range segs {
			if !proceed(s) {
				return expiry{segments: -1}, nil
			}
			size, err := s.Size()
			if err != nil {
				return due, l.errf("retention", err)
			}
			total += size
		}
	}
	for i, s := range segs {
		if !proceed(s) {
			return expiry{segments: -1}, nil
		}
		next := l.end
		if i+1 < len(segs) {
			next = segs[i+1].Base
		}
		size, err := s.Size()
		if err != nil {
			return due, l.errf("retention", err)
		}
		if next > hw || i+1 == len(segs) && size == 0 {
			return due, nil
		}
		reason := ""
		switch {
		case next <= l.start:
			reason = "before the log start"
		case rule.bytes >= 0 && total-rule.bytes >= size:
			reason = "size limit"
		case rule.ms >= 0:
			age, err := l.ageOf(segs[i:], cfg, rule, now, expiryTime)
			if err != nil {
				return due, l.errf("retention", err)
			}
			isOld := age > rule.ms
			isBlocked := due.heldBytes > 0 // only the start of a log can be removed
			if isOld && (isBlocked || held.Keeps(next, age)) {
				due.heldBytes += size
				rule.bytes = -1 // the oldest segment is within that limit, so all are
				continue
			}
			if isOld {
				reason = "time limit"
			}
		}
		if reason == "" || next > max(rule.before, l.start) {
			due.roll = reason != "" && i+1 == len(segs)
			return due, nil
		}
		total -= size
		due.segments++
		due.reason = reason
	}
	return due, nil
}

// ageOf returns the age of segs[0] in ms. It reads the arrival only if the timestamps exceed the rule.
func (l *Log) ageOf(segs []*segment.Segment, cfg *Config, rule retention, now, expiryTime int64) (int64, error) {
	newest, err := l.retainedSince(segs, cfg, now)
	if err != nil || expiryTime-newest <= rule.ms || !rule.fromArrival {
		return expiryTime - newest, err
	}
	arrival, err := l.arrivalOf(segs[0], cfg, now)
	return expiryTime - max(newest, arrival), err
}

// retainedSince returns the timestamp from which the retention of segs[0] counts. Missing records, and a segment that has
// only placeholders, expire with the records after them.
func (l *Log) retainedSince(segs []*segment.Segment, cfg *Config, now int64) (int64, error) {
	for ; len(segs) > 1; segs = segs[1:] {
		if ageless, err := l.hasNoAge(segs[0], cfg); err != nil {
			return 0, err
		} else if !ageless {
			break
		}
	}
	newest, err := l.newest(segs[0], cfg)
	if err == nil && cfg.Tiered && newest > now { // one wrong clock would keep all later segments on the disk
		return segs[0].ModTime()
	}
	return newest, err
}

// hasNoAge reports whether the timestamps and the files of a segment do not tell how old its offsets are. A copy may have
// written the placeholders long after the records around them.
func (l *Log) hasNoAge(s *segment.Segment, cfg *Config) (bool, error) {
	if l.defects.holeIn(s) != nil {
		return true, nil
	}
	if m, err := l.maxTimestampOf(s); err != nil || m.Timestamp >= 0 {
		return false, err
	}
	defer l.unloadAgain(s, s.Loaded())
	return s.HasOnlyPlaceholders(cfg.IndexIntervalBytes)
}

// newest returns the largest timestamp of a segment. If the segment's records have no timestamps, or
// damage hides some records, the function returns the time of the last write. It may release mu, see maxTimestampOf.
func (l *Log) newest(s *segment.Segment, cfg *Config) (int64, error) {
	m, err := l.maxTimestampOf(s)
	if err != nil {
		return 0, err
	}
	defer l.unloadAgain(s, s.Loaded())
	err = s.VerifyNewest(cfg.IndexIntervalBytes)
	if err != nil || m.Timestamp >= 0 && !s.IndexesPartial {
		return m.Timestamp, err
	}
	written, err := s.ModTime()
	return max(m.Timestamp, written), err
}

// MoveTo is like Rename, but makes the new name durable.
func (l *Log) MoveTo(dir string) error {
	if err := l.Rename(dir); err != nil || !l.HasDirectory() {
		return err
	}
	err := l.dir.FS.SyncDir(filepath.Dir(dir))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.space.asShortage(err) != nil { // the directory has its new name, and the next flush makes the name durable
		l.dir.created.Add(1)
		l.dir.fileCount++
	} else if err != nil {
		return l.fail("rename", err)
	}
	return nil
}

// Rename renames the directory. If the log has no directory yet, Rename only changes the path. Readers are not
// affected.
func (l *Log) Rename(dir string) (err error) {
	l.wmu.Lock()
	defer l.wmu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trash.awaitRenamed()
	for _, s := range l.segs {
		s.BeginRename()
		defer s.EndRename()
	}
	l.withListFile(func(list *segmentList) {
		if l.dir.exists {
			err = l.dir.FS.Rename(l.dir.Path, dir)
		}
		if err == nil {
			l.dir.Path, list.dir.Path = dir, dir
		}
	})
	if err != nil {
		return l.errf("rename", err)
	}
	return nil
}

// HasDirectory reports whether the log's directory exists.
func (l *Log) HasDirectory() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dir.exists
}
