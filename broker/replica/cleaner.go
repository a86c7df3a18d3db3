package replica

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/workers"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/machine"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/throttle"
	"go.uber.org/zap"
)

// cleanerSlack is the period over which the log cleaner's I/O rate is measured, the same as
// in Kafka.
const cleanerSlack = 300 * time.Millisecond

// cleaner runs the threads of the log cleaner. Except for the I/O rate, changed settings apply from the next cleaning on.
type cleaner struct {
	compact.Cleaner
	running atomic.Int32

	broker          *brokerConfig
	disks           *Disks
	workers         *workers.Group
	log             *zap.Logger
	clock, requests func() int64 // see Options
	partition       func(ids.TopicPartition) (*Partition, error)
	image           func() *image.Image
}

func newCleaner(m *Manager) *cleaner {
	c := &cleaner{broker: &m.broker, disks: m.disks, workers: m.workers, log: m.log, clock: m.opts.Clock, requests: m.opts.Requests, partition: m.Get, image: m.Image}
	c.Cleaner = compact.Cleaner{Set: m.opts.Logs, Stable: c.stable, ReplicaBehind: c.replicaBehind, OnFailure: c.logFailure, Stopped: c.workers.Stopping,
		Throttle: &throttle.Throttle{Burst: cleanerSlack, Pause: c.pauseForRate}}
	return c
}

// startThread starts another thread. The first thread starts the others.
func (c *cleaner) startThread() {
	i := c.running.Add(1) - 1
	c.workers.Go(func() { c.runThread(i) })
}

// pauseForRate waits for the limit of the I/O rate. A changed rate ends the pause.
func (c *cleaner) pauseForRate(d time.Duration) bool {
	changed := *c.broker.changed.Load() // before the rate is read, so that no change is missed
	if c.Throttle.SetRate(cleanerRate(c.broker.Load())) {
		return true
	}
	goesOn := c.workers.PauseUntil(changed, d)
	c.Throttle.SetRate(cleanerRate(c.broker.Load()))
	return goesOn
}

func cleanerRate(v *configs.Values) float64 { return v.Double(prop.LogCleanerIOMaxBytesPerSecond) }

// runThread compacts logs until no log is dirty enough, and then waits for log.cleaner.backoff.ms,
// or until the configuration changes. i is the index of the thread. The thread ends when the manager
// stops, or when log.cleaner.threads is lowered to i or less.
func (c *cleaner) runThread(i int32) {
	share := c.cpuShare()
	for {
		changed := *c.broker.changed.Load()
		v := c.broker.Load()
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
		cleaned, ok := unlessHangs(c.disks, nil, func() bool { return !c.workers.Stopping() && c.CleanOne(c.clock(), used) })
		if !ok { // the cleaning may wait for a disk that hangs, and keeps its share
			share = c.cpuShare()
		}
		if cleaned || !ok {
			continue // the next cleaning uses the current settings
		}
		share.Done()
		if !c.workers.PauseUntil(changed, max(v.Time(prop.LogCleanerBackoffMs, time.Millisecond), time.Millisecond)) {
			return
		}
	}
}

// cpuShare returns the limit of a cleaner thread's CPU time. A cleaning without pauses
// would use one core completely and double the p99 latency of producers
// (docs/internals/decisions/0006).
func (c *cleaner) cpuShare() *throttle.DutyCycle {
	return &throttle.DutyCycle{WorkTime: 300 * time.Microsecond, PauseFactor: 3, HalvePauseAfter: 15 * time.Second, OtherWork: c.requests, Pause: c.workers.Pause}
}

// spareRequestRate returns the requests per second that rarely find all spare cores busy. Each further core also allows a
// higher load of the others.
func spareRequestRate(spareCores float64) int64 {
	n := max(spareCores, 0)
	return int64(200 * n * n)
}

func cleanerThreads(v *configs.Values) int32 { return max(v.Int(prop.LogCleanerThreads), 1) }

// cleanerEnabled reports whether the configuration enables the log cleaner.
func cleanerEnabled(v *configs.Values) bool {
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

// stable returns the last stable offset of a partition. Records after it belong to open
// transactions and must not be compacted. ok is false if the log is not open or is moving
// to another directory.
func (c *cleaner) stable(tp ids.TopicPartition) (ids.Offset, bool) {
	p, err := c.partition(tp)
	if err != nil || p.log.Load() == nil || p.isMoving() {
		return 0, false
	}
	return p.LastStable(), true
}

// replicaBehind reports whether a replica of the partition is outside the ISR. Followers use it too, because they may
// become the leader from which that replica catches up.
func (c *cleaner) replicaBehind(tp ids.TopicPartition) bool {
	reg := c.image().Topics.Partition(tp)
	return reg == nil || len(reg.ISR) < len(reg.Replicas)
}

// logFailure logs that a log can no longer be compacted.
func (c *cleaner) logFailure(tp ids.TopicPartition, err error) {
	if errors.Is(err, partlog.ErrCorrupt) {
		c.log.Error("The log is not compacted until its damaged batch is repaired", zap.Stringer("partition", tp), zap.Error(err))
		return
	}
	c.log.Error("The log cannot be compacted and grows until the broker is restarted; all other logs are compacted as before",
		zap.Stringer("partition", tp), zap.Error(err))
}

// Uncompacted returns an error for each log that the cleaner has given up.
func (ds *Disks) Uncompacted() []error {
	if c := ds.cleaner.Load(); c != nil {
		return c.Abandoned()
	}
	return nil
}
