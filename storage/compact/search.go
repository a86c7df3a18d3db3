package compact

import (
	"cmp"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// searchLastsMs is the time for which the order of a search is used. Thousands of small logs may be due at once, and a
// search for each would cost far more than their cleanings.
const searchLastsMs = 1000

// next returns the log that needs compaction most, among those that are not busy.
func (c *Cleaner) next(now int64) (candidate, bool) {
	for cand, ok := c.takeWaiting(now); ok; cand, ok = c.takeWaiting(now) {
		log, dir, _ := c.Set.Partition(cand.tp)
		if log != cand.log || dir != cand.dir {
			continue
		}
		cand = candidate{tp: cand.tp, log: log, dir: dir}
		if c.examine(&cand, now, &Search{}); cand.work != noWork {
			return cand, true
		}
	}
	c.search(now)
	return c.takeWaiting(now)
}

func (c *Cleaner) takeWaiting(now int64) (cand candidate, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := len(c.waiting)
	if age := now - c.status.At; n == 0 || max(age, -age) > searchLastsMs {
		return cand, false
	}
	cand = c.waiting[n-1]
	c.waiting = slices.Delete(c.waiting, n-1, n)
	return cand, true
}

// search examines all logs.
func (c *Cleaner) search(now int64) {
	var found []candidate
	search, withDeadline := Search{At: now}, map[ids.TopicPartition]bool{}
	c.Set.Each(func(tp ids.TopicPartition, log *partlog.Log, dir *logdir.Dir) {
		if log.Config().HasCompactionDeadline() {
			withDeadline[tp] = true
		}
		cand := candidate{tp: tp, log: log, dir: dir}
		if c.examine(&cand, now, &search); cand.work != noWork {
			found = append(found, cand)
		}
	})
	slices.Reverse(found) // of equal logs, the first one is taken first
	slices.SortStableFunc(found, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.work, b.work), cmp.Compare(a.ratio, b.ratio))
	})
	c.forgetDeadlines(withDeadline)
	c.recordSearch(search, found)
}

// examine rolls a log if that is due, and sets what it needs.
func (c *Cleaner) examine(cand *candidate, now int64, search *Search) {
	tp, log, cfg := cand.tp, cand.log, cand.log.Config()
	if !cfg.Compact || cfg.IsCompactionSuspended {
		return
	}
	if c.isBusy(tp, log) || cand.dir.Err() != nil || cand.dir.Stalled() {
		return
	}
	stable, known := c.Stable(tp)
	if !known {
		return
	}
	// A log reports the failure of its disk by itself, and the next search repeats a roll that has failed.
	if overdueMs, _ := log.RollIfOld(now); cfg.HasCompactionDeadline() {
		search.DelayMs = max(search.DelayMs, overdueMs)
	}
	if log.Segments() < 2 {
		return
	}
	cand.first = c.firstDirty(tp, log, cand.dir)
	if cfg.HasCompactionDeadline() && cand.first > log.StartOffset() {
		cand.work = c.tombstoneWork(tp, log, now)
	}
	if log.ActiveBase() <= cand.first && cand.work == noWork {
		return // the usual case: nothing to compact
	}
	sealed, err := log.Sealed()
	o := Options{FirstDirty: cand.first, Stable: stable, Now: now, Uncertainty: now - c.Set.ExpiryTime(now)}
	if err != nil || !mayCleanUpTo(sealed, o, cfg) {
		cand.work = noWork
		return
	}
	ratio, age := DirtyRatio(sealed, o, cfg)
	overdue := ratio > 0 && age > cfg.MaxCompactionLagMs
	search.DirtyRatio = max(search.DirtyRatio, ratio)
	if overdue {
		search.DelayMs = max(search.DelayMs, age-cfg.MaxCompactionLagMs)
	}
	if ratio > 0 && (ratio > cfg.MinCleanableRatio || overdue) {
		cand.work, cand.ratio = compactRecords, ratio
	}
}

// mayCleanUpTo reports whether a cleaning may rewrite all segments before o.FirstDirty.
func mayCleanUpTo(sealed partlog.Sealed, o Options, cfg *partlog.Config) bool {
	segs := cleanable(sealed, o, cfg)
	return len(segs) > 0 && segs[len(segs)-1].Next >= o.FirstDirty
}

func (c *Cleaner) isReplicaBehind(tp ids.TopicPartition) bool {
	return c.ReplicaBehind != nil && c.ReplicaBehind(tp)
}
