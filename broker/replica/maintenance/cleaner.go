package maintenance

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/throttle"
	"go.uber.org/zap"
)

// cleanerSlack is the period over which the log cleaner's I/O rate is measured, the same as
// in Kafka.
const cleanerSlack = 300 * time.Millisecond

// CleanerOptions configure a Cleaner. All fields except Requests are required.
type CleanerOptions struct {
	Logs    *logdir.Set
	Disks   *disks.Set
	Workers *workers.Group
	Log     *zap.Logger
	Clock   func() int64 // ms since 1970
	// Config returns the broker's current configuration. ConfigChanged returns a channel that its next change closes.
	Config        func() *configs.Values
	ConfigChanged func() <-chan struct{}
	// Requests returns the number of client requests so far; see throttle.DutyCycle.OtherWork.
	Requests func() int64
	// Stable and ReplicaBehind are the fields of compact.Cleaner.
	Stable        func(ids.TopicPartition) (ids.Offset, bool)
	ReplicaBehind func(ids.TopicPartition) bool
}

// Cleaner runs the threads of the log cleaner. Except for the I/O rate, changed settings apply from the next cleaning.
type Cleaner struct {
	compact.Cleaner
	opts    CleanerOptions
	running atomic.Int32
	working atomic.Int32 // see throttle.DutyCycle.Working
}

// NewCleaner returns a Cleaner without threads.
func NewCleaner(o CleanerOptions) *Cleaner {
	c := &Cleaner{opts: o}
	c.Cleaner = compact.Cleaner{Set: o.Logs, Stable: o.Stable, ReplicaBehind: o.ReplicaBehind, OnFailure: c.logFailure,
		Stopped: o.Workers.Stopping, Throttle: &throttle.Throttle{Burst: cleanerSlack, Pause: c.pauseForRate}}
	return c
}

// Start starts the first thread, which starts the others. They end when the workers stop.
func (c *Cleaner) Start() { c.startThread() }

func (c *Cleaner) startThread() {
	i := c.running.Add(1) - 1
	c.opts.Workers.Go(func() { c.runThread(i) })
}

// pauseForRate waits for the limit of the I/O rate. A changed rate ends the pause.
func (c *Cleaner) pauseForRate(d time.Duration) bool {
	changed := c.opts.ConfigChanged() // before the rate is read, so that no change is missed
	if c.Throttle.SetRate(cleanerRate(c.opts.Config())) {
		return true
	}
	goesOn := c.opts.Workers.PauseUntil(changed, d)
	c.Throttle.SetRate(cleanerRate(c.opts.Config()))
	return goesOn
}

func cleanerRate(v *configs.Values) float64 { return v.Double(prop.LogCleanerIOMaxBytesPerSecond) }

// runThread compacts logs until no log is dirty enough, and then waits for log.cleaner.backoff.ms,
// or until the configuration changes. i is the index of the thread. The thread ends when the manager
// stops, or when log.cleaner.threads is lowered to i or less.
func (c *Cleaner) runThread(i int32) {
	share := c.cpuShare()
	for {
		changed := c.opts.ConfigChanged()
		v := c.opts.Config()
		threads := cleanerThreads(v)
		if i > 0 && i >= threads {
			c.running.Add(-1) // the thread with the highest index ends first
			return
		}
		for i == 0 && c.running.Load() < threads {
			c.startThread()
		}
		c.SetLimits(cleanerLimits(v))
		c.Throttle.SetRate(cleanerRate(v))
		share.SpareRate = spareRequestRate(machine.Cores() - float64(threads))
		share.LimitFactor = machine.PauseFactor()
		used := share
		cleaned, ok := disks.UnlessHangs(c.opts.Disks, func() bool {
			return !c.opts.Workers.Stopping() && c.CleanOne(c.opts.Clock(), used)
		})
		if !ok { // the cleaning may wait for a disk that hangs, and keeps its share
			share = c.cpuShare()
		}
		if cleaned || !ok {
			continue // the next cleaning uses the current settings
		}
		share.Done()
		backoff := max(v.Time(prop.LogCleanerBackoffMs, time.Millisecond), time.Millisecond)
		if !c.opts.Workers.PauseUntil(changed, backoff) {
			return
		}
	}
}

// cpuShare returns the limit of a cleaner thread's CPU time. A cleaning without pauses
// would use one core completely and double the p99 latency of producers
// (docs/internals/decisions/0006).
func (c *Cleaner) cpuShare() *throttle.DutyCycle {
	return &throttle.DutyCycle{WorkTime: 300 * time.Microsecond, PauseFactor: 3, HalvePauseAfter: 15 * time.Second,
		OtherWork: c.opts.Requests, Working: &c.working, Pause: c.opts.Workers.Pause}
}

// spareRequestRate returns the requests per second that rarely find all spare cores busy. Each further core also allows a
// higher load of the others.
func spareRequestRate(spareCores float64) int64 {
	n := max(spareCores, 0)
	return int64(200 * n * n)
}

func cleanerThreads(v *configs.Values) int32 { return max(v.Int(prop.LogCleanerThreads), 1) }

// CleanerEnabled reports whether the configuration enables the log cleaner.
func CleanerEnabled(v *configs.Values) bool {
	return v.Bool(prop.LogCleanerEnable) && v.Int(prop.LogCleanerThreads) > 0
}

// cleanerLimits returns one thread's part of the cleaner buffers. MaxKeys, the limit of keys in the
// offset map, is at least 1, because 0 would mean that there is no limit. As in Kafka, the offset map
// uses at most 2 GiB.
func cleanerLimits(v *configs.Values) compact.Limits {
	threads := int64(cleanerThreads(v))
	slots := min(v.Long(prop.LogCleanerDedupeBufferSize)/threads, math.MaxInt32) / compact.SlotBytes
	return compact.Limits{
		MaxSlots: int(slots),
		MaxKeys:  int(max(float64(slots)*v.Double(prop.LogCleanerIOBufferLoadFactor), 1)),
		Buffer:   int(max(int64(v.Int(prop.LogCleanerIOBufferSize))/threads/2, 1)),
	}
}

// logFailure logs that a log can no longer be compacted.
func (c *Cleaner) logFailure(tp ids.TopicPartition, err error) {
	if errors.Is(err, partlog.ErrCorrupt) {
		c.opts.Log.Error("Compaction of this log is suspended until its damaged batch is repaired",
			zap.Stringer("partition", tp), zap.Error(err))
		return
	}
	c.opts.Log.Error("Compaction of this log has failed, so the log will grow until "+
		"the broker is restarted; other logs are not affected",
		zap.Stringer("partition", tp), zap.Error(err))
}
