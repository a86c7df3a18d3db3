package compact

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
	"github.com/gregorbroker/gregor/storage/segment"
	"github.com/gregorbroker/gregor/storage/throttle"
	"github.com/gregorbroker/gregor/storage/vfs"
)

// Cleaner chooses logs and compacts them. The owner calls CleanOne from one or more
// goroutines.
type Cleaner struct {
	Set *logdir.Set
	// Stable returns a partition's last stable offset; ok is false if this broker does
	// not know it, or if the log is being copied to another directory.
	Stable logdir.HighWatermarks
	// ReplicaBehind reports whether a replica of the partition may lack committed records. That replica may have a key or
	// an open transaction, so it still needs the tombstone or the marker. May be nil.
	ReplicaBehind func(ids.TopicPartition) bool
	// Limits has the memory limits. They apply to each cleaning separately.
	Limits Limits
	// Throttle is shared by all cleanings; may be nil.
	Throttle *throttle.Throttle
	// OnFailure is called for a log that cannot be compacted. The cleaner then ignores this log; after
	// partlog.ErrCorrupt only until the damage is repaired. May be nil.
	OnFailure func(tp ids.TopicPartition, err error)
	// Stopped is called before every batch. If it returns true, the cleaning ends and
	// leaves its log unchanged. May be nil.
	Stopped func() bool

	mu sync.Mutex // is not held during a call of a log, because a disk that hangs would then stop the cleaning of all others
	// busy holds the logs that are being compacted or have failed. If a topic is created again, its new
	// log is not in busy, and can be compacted.
	busy map[ids.TopicPartition]*partlog.Log
	// damaged has the logs of busy that wait for a repair.
	damaged []candidate
	// abandoned has the logs of busy that have failed for another reason.
	abandoned []candidate
	status    Status
	waiting   []candidate // of the last search, the most urgent last
	deadlines map[ids.TopicPartition]tombstoneDeadline
}

// Limits bounds the memory of one cleaning; see Options.
type Limits struct{ MaxKeys, MaxSlots, Buffer int }

// SetLimits changes the limits of later cleanings.
func (c *Cleaner) SetLimits(l Limits) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Limits = l
}

// work is what a log needs. The most urgent kind is last.
type work int

const (
	noWork work = iota
	searchTombstones
	removeTombstones
	compactRecords
)

type candidate struct {
	work     work
	tp       ids.TopicPartition
	log      *partlog.Log
	dir      *logdir.Dir
	first    ids.Offset
	ratio    float64
	failedAt int64 // ms
	failure  error // of an abandoned log
}

// damagePauseMs keeps the cleaner from spinning on damage that returns after each repair.
const damagePauseMs = 1000

// CleanOne compacts one log: of the logs that exceed min.cleanable.dirty.ratio or
// max.compaction.lag.ms, it chooses the log with the largest dirty ratio, or else one with expired tombstones. It returns
// false if there is no such log, or if the log must be tried again later. The first argument is the current time in ms.
// The second argument limits the CPU time of this goroutine; it may be nil.
func (c *Cleaner) CleanOne(now int64, share *throttle.DutyCycle) bool {
	share.Begin()
	defer share.End()
	best, ok := c.take(now)
	if !ok {
		return false
	}
	err := c.cleanRecovered(best, now, share)
	if mayRetry(err) {
		c.mu.Lock()
		delete(c.busy, best.tp)
		c.mu.Unlock()
		return err == nil
	}
	if brokenDisk(err) {
		c.Set.FailDir(best.dir, err) // the cleaner then skips all logs of this directory
		return true
	}
	c.mu.Lock()
	if errors.Is(err, partlog.ErrCorrupt) {
		best.failedAt = now
		c.damaged = append(c.damaged, best)
	} else {
		best.failure = err
		c.abandoned = append(slices.DeleteFunc(c.abandoned, func(a candidate) bool { return a.tp == best.tp }), best)
	}
	c.mu.Unlock()
	if c.OnFailure != nil {
		c.OnFailure(best.tp, err)
	}
	return true
}

// Abandoned returns an error for each existing log that is not compacted again until the broker restarts.
func (c *Cleaner) Abandoned() (errs []error) {
	c.mu.Lock()
	all := slices.Clone(c.abandoned)
	c.mu.Unlock()
	for _, a := range all {
		if log, _, _ := c.Set.Partition(a.tp); log == a.log {
			errs = append(errs, a.failure)
		}
	}
	return errs
}

// brokenDisk reports whether err is an I/O error, which concerns the whole directory.
// Damaged bytes concern one partition.
func brokenDisk(err error) bool {
	var p *fs.PathError
	return errors.Is(err, partlog.ErrFailed) || errors.As(err, &p)
}

// mayRetry reports whether a later attempt may succeed. This is the case if the log was truncated,
// closed or deleted, or if the disk is full.
func mayRetry(err error) bool {
	return err == nil || errors.Is(err, ErrStopped) || errors.Is(err, partlog.ErrChanged) || errors.Is(err, partlog.ErrClosed) ||
		errors.Is(err, partlog.ErrDiskFull) || vfs.Unavailable(err) ||
		errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// cleanRecovered returns a panic as an error, so that one log cannot stop the process or the
// other cleanings.
func (c *Cleaner) cleanRecovered(cand candidate, now int64, share *throttle.DutyCycle) (err error) {
	defer func() {
		r := recover()
		if _, broken := r.(invariant.Violation); broken {
			panic(r)
		}
		if r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	return c.clean(cand, now, share)
}

// take chooses a log and marks it busy.
func (c *Cleaner) take(now int64) (candidate, bool) {
	c.releaseRepaired(now)
	for {
		if best, ok := c.next(now); !ok || c.markBusy(best) {
			if ok { // another goroutine may have cleaned the log since it was chosen
				best.first = c.firstDirty(best.tp, best.log, best.dir)
			}
			return best, ok
		}
	}
}

// markBusy returns false if another goroutine has taken the log.
func (c *Cleaner) markBusy(cand candidate) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[cand.tp] == cand.log {
		return false
	}
	if c.busy == nil {
		c.busy = map[ids.TopicPartition]*partlog.Log{}
	}
	c.busy[cand.tp] = cand.log
	return true
}

func (c *Cleaner) isBusy(tp ids.TopicPartition, log *partlog.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busy[tp] == log
}

// releaseRepaired lets damaged logs be compacted again after their repair.
func (c *Cleaner) releaseRepaired(now int64) {
	c.mu.Lock()
	damaged := slices.Clone(c.damaged)
	c.mu.Unlock()
	repaired := slices.DeleteFunc(damaged, func(d candidate) bool {
		return now-d.failedAt < damagePauseMs || d.dir.Err() != nil || d.dir.Stalled() || d.log.Defects().Has(defects.Damage)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.damaged = slices.DeleteFunc(c.damaged, func(d candidate) bool {
		if c.busy[d.tp] == d.log && slices.Contains(repaired, d) {
			delete(c.busy, d.tp)
		}
		return c.busy[d.tp] != d.log
	})
}

// firstDirty returns the offset in the cleaner checkpoint. If the log no longer contains this offset,
// firstDirty returns the start of the log.
func (c *Cleaner) firstDirty(tp ids.TopicPartition, log *partlog.Log, dir *logdir.Dir) ids.Offset {
	off := dir.CleanerOffset(tp)
	if off < log.StartOffset() || off > log.EndOffset() {
		return log.StartOffset()
	}
	return off
}

func (c *Cleaner) clean(cand candidate, now int64, share *throttle.DutyCycle) error {
	stable, _ := c.Stable(cand.tp)
	behind := c.isReplicaBehind(cand.tp) // after Stable, so that the answer covers all records before that offset
	cuts := cand.log.TruncationCount()
	c.mu.Lock()
	limits := c.Limits
	c.mu.Unlock()
	began := time.Now()
	o := Options{FirstDirty: cand.first, Stable: stable, Now: now, Uncertainty: now - c.Set.ExpiryTime(now),
		CodecSlots:    c.Set.Slots(),
		KeepDeletions: behind, OnlyTombstones: cand.work == removeTombstones, Stopped: c.Stopped,
		MaxKeys: limits.MaxKeys, Slots: limits.MaxSlots, Buffer: limits.Buffer, Throttle: c.Throttle, Share: share}
	var st Stats
	var err error
	if cand.work == searchTombstones {
		st.TombstonesDue, err = findTombstones(cand.log, o)
	} else {
		st, err = Clean(cand.log, o)
	}
	if errors.Is(err, segment.ErrCorrupt) && cand.log.TruncationCount() != cuts { // the file has become shorter
		return partlog.ErrChanged
	}
	if err != nil {
		return cand.log.ReportDamage(err)
	}
	// A truncation has lowered the offset in the checkpoint, and this cleaning must not increase it again. If
	// the partition has begun to move to another directory, the copy may have records that this cleaning has
	// removed, so the copy must be cleaned from the old offset on.
	if _, known := c.Stable(cand.tp); !known || cand.log.TruncationCount() != cuts {
		return partlog.ErrChanged
	}
	c.setTombstonesDue(cand, st.TombstonesDue)
	if cand.work == searchTombstones {
		return nil
	}
	c.mu.Lock()
	c.status.Last, c.status.LastTime = st, time.Since(began)
	c.mu.Unlock()
	return cand.dir.SetCleanerOffset(cand.tp, st.FirstDirty)
}
