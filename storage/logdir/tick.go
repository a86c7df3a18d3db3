package logdir

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/hold"
	"github.com/gregorbroker/gregor/storage/journal"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/segment"
)

const (
	tickMs = 1000
	// repeatReportMs is the time between two warnings about shortages, or about damage. Both recur in every round.
	repeatReportMs = 60_000
	// Tick waits logBudgetMs for a log that has work for largeBacklog segments or more.
	largeBacklog = 16
	logBudgetMs  = tickMs / 2

	defaultRetentionIntervalMs = 300_000
	// UrgentRetentionIntervalMs applies on a nearly full disk, where an operator waits for the effect of a deletion.
	UrgentRetentionIntervalMs = 10_000
)

// Tick does the periodic work: it removes deleted directories, rolls and flushes logs, applies
// retention, closes idle logs and reads the free space. The first argument is the current time. The
// result is the time at which Tick must be called again. Both are in ms. Only one goroutine may call
// Tick at a time.
func (s *Set) Tick(now int64, hw HighWatermarks) (next int64) {
	var adjusted atomic.Bool
	s.eachWorking(s.OnlineDirs(), func(d *Dir) {
		s.Retired.Waiting.reclaim(d, 0)
		if s.watchSpace(d); !adjusted.Swap(true) {
			s.descriptors.Adjust(d.watched, d.Path+"/"+MetaFile)
		}
		s.verifyJournal(d)
		awake := slices.DeleteFunc(s.inUse.list(), func(l logInUse) bool { return l.dir != d })
		awake = s.tickLogs(d, awake, now)
		s.saveNextBusy(d, awake, now)
		s.closeIdle(d, awake, now)
		s.applyRetention(d, now, hw)
		if d.Err() == nil {
			_ = s.Retired.finishIn(d) // repeats those that lacked space or met an open file; the first attempt has reported the error
			s.Retired.Waiting.tick(d)
		}
		s.Retired.emptyTrash(d, now)
	})
	return now + tickMs
}

// tickLogs calls tickLog for the logs of a directory, and returns those whose Tick has ended.
func (s *Set) tickLogs(d *Dir, logs []logInUse, now int64) []logInUse {
	d.Flushes.Begin(0)
	all, failures := len(logs), d.Flushes.Status().Failures
	logs = slices.DeleteFunc(logs, func(l logInUse) bool { return !s.tickLog(d, l.log, now) })
	if len(logs) == all && d.Flushes.Status().Failures == failures {
		d.Flushes.Finish()
	}
	return logs
}

// counted returns err, and counts it as a failure of the work unless the log was closed.
func counted(work *workstate.Tracker, err error) error {
	if err != nil && !errors.Is(err, partlog.ErrClosed) {
		work.Fail()
	}
	return err
}

// tickLog calls the Tick of a log, and reports whether it has ended. A log that rolls very often needs thousands of syncs.
// They continue in the background, so that the retention and the flushes of the other logs do not wait.
func (s *Set) tickLog(d *Dir, log *partlog.Log, now int64) bool {
	if _, running := s.ticking.Load(log); running {
		return false
	}
	if d.Err() != nil {
		return true
	}
	if log.TickBacklog(now) < largeBacklog {
		s.report(log.TP(), d, counted(&d.Flushes, log.Tick(now)))
		return true
	}
	s.ticking.Store(log, nil)
	d.ticks.Add(1)
	until := s.o.Env.Clock() + logBudgetMs
	return await(func() {
		defer d.ticks.Done()
		defer s.ticking.Delete(log)
		s.report(log.TP(), d, counted(&d.Flushes, log.Tick(now)))
	}, func() bool { return s.o.Env.Clock() > until })
}

// ExpiryTime is partlog.Env.ExpiryTime.
func (s *Set) ExpiryTime(now int64) int64 { return s.o.Env.ExpiryTime(now) }

// SetProducerExpiration alters producer.id.expiration.ms for all logs.
func (s *Set) SetProducerExpiration(ms int64) { s.o.Env.SetProducerExpiration(ms) }

// applyRetention applies retention to the open logs of d if log.retention.check.interval.ms have
// passed.
func (s *Set) applyRetention(d *Dir, now int64, hw HighWatermarks) {
	interval := s.o.RetentionIntervalMs
	if d.space.NearlyFull.Load() && interval <= defaultRetentionIntervalMs { // a longer one suspends retention on purpose
		interval = min(interval, UrgentRetentionIntervalMs)
	}
	if max(now-d.retained, d.retained-now) < interval { // it is also due if the clock was set back
		return
	}
	d.retained = now
	d.Retention.Begin(0)
	failures := d.Retention.Status().Failures
	for tp, e := range s.snapshot() {
		if e.dir == d && d.Err() == nil {
			s.report(tp, d, counted(&d.Retention, s.retainLog(tp, e.log, now, hw)))
		}
	}
	if d.Retention.Status().Failures == failures {
		d.Retention.Finish()
	}
}

// Holds says which records the retention by time must keep.
type Holds interface {
	Of(ids.TopicPartition) hold.Set
	// ReportHeld gets the size of the segments that have expired and are kept.
	ReportHeld(tp ids.TopicPartition, bytes int64)
}

func (s *Set) retainLog(tp ids.TopicPartition, log *partlog.Log, now int64, hw HighWatermarks) error {
	committed, ok := hw(tp)
	if !ok {
		return nil
	}
	isTiered := log.Config().Tiered
	if isTiered || s.Holds == nil { // the caller applies the total retention of a tiered log
		_, err := log.ApplyRetention(now, committed)
		if err == nil && isTiered {
			_, err = log.RollIfOld(now)
		}
		return err
	}
	_, heldBytes, err := log.ApplyRetentionExcept(now, committed, s.Holds.Of(tp))
	s.Holds.ReportHeld(tp, heldBytes)
	return err
}

func (s *Set) report(tp ids.TopicPartition, d *Dir, err error) {
	if err == nil || errors.Is(err, partlog.ErrClosed) {
		return
	}
	if ioFailure(err) {
		s.FailDir(d, err)
		return
	}
	reported := &s.shortageReported
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, partlog.ErrMissing) { // each log has reported its own when it found it
		reported = &s.damageReported
	}
	now, last := s.o.Env.Clock(), reported.Load()
	if max(now-last, last-now) >= repeatReportMs && reported.CompareAndSwap(last, now) {
		s.warn(tp, "periodic work on the log failed", err)
	}
}

// Close flushes and closes all logs, saves the checkpoints, writes a clean-shutdown file
// to each directory whose logs were all closed cleanly, and unlocks the directories.
// After an unclean start it first recovers the partitions that were never opened.
func (s *Set) Close(brokerEpoch int64, hw HighWatermarks) error {
	s.closeJournals()
	s.awaitWork()
	removed := s.Retired.Finish()
	s.recoverUnopened()
	errs := append(s.closeAll(), removed, s.SaveCheckpoints(hw))
	for _, d := range s.OnlineDirs() {
		if d.dirty.Load() || s.Retired.hasQueued(d) {
			continue
		}
		err := journal.Remove(d.fs, d.Path)
		if err == nil {
			err = writeClean(d.fs, d.Path, brokerEpoch)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", d.Path, err))
		}
	}
	s.unlock()
	return errors.Join(errs...)
}

// recoverUnopened recovers the partitions that were not opened since an unclean start. If that is not possible without
// the topic's settings, the directory stays unclean, and the next start recovers the partition.
func (s *Set) recoverUnopened() {
	s.mu.Lock()
	var rest []ids.TopicPartition
	for tp, d := range s.found {
		if !d.clean && d.Err() == nil {
			rest = append(rest, tp)
		}
	}
	var copies []ids.TopicPartition
	for tp, f := range s.futures {
		if f.log == nil && !f.dir.clean && f.dir.Err() == nil {
			copies = append(copies, tp)
		}
	}
	s.mu.Unlock()
	parallel.For(s.o.Parallel, len(rest), func(i int) {
		_, _, err := s.OpenPartition(rest[i], ids.TopicID{}, nil, nil)
		if err == nil {
			return
		}
		if d := s.FoundDir(rest[i]); d != nil {
			d.dirty.Store(true)
		}
		postponed := errors.Is(err, ErrKeptClosed) || errors.Is(err, partlog.ErrPolicyNeeded)
		if !postponed {
			s.warn(rest[i], "cannot recover the log", err)
		}
	})
	parallel.For(s.o.Parallel, len(copies), func(i int) {
		dir := s.FutureDir(copies[i])
		if _, _, err := s.OpenFuture(copies[i], ids.TopicID{}, dir, nil); err != nil {
			dir.dirty.Store(true)
		}
	})
}

// CloseUnclean unlocks the directories without writing anything, like a kill of the
// process.
func (s *Set) CloseUnclean() {
	s.closeJournals()
	for _, e := range s.openLogs() {
		_ = e.log.Close(false)
	}
	s.unlock()
}
