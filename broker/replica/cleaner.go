package replica

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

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

// cleanerPool is the state that the threads of the log cleaner share.
type cleanerPool struct {
	*compact.Cleaner
	running atomic.Int32
}

// runCleaner runs the first thread of the log cleaner, which starts the others. Except for the I/O rate,
// changed settings apply from the next cleaning on.
func (m *Manager) runCleaner() {
	c := &cleanerPool{Cleaner: &compact.Cleaner{
		Set: m.opts.Logs, Stable: m.stable, ReplicaBehind: m.replicaBehind, OnFailure: m.logCleanerFailure, Stopped: m.stopping, Throttle: m.cleanerThrottle(),
	}}
	c.running.Store(1)
	m.cleanerThread(c, 0)
}

// cleanerThrottle returns the limit of the log cleaner's I/O rate. A changed rate applies at once, also to
// a cleaning that is pausing.
func (m *Manager) cleanerThrottle() *throttle.Throttle {
	t := &throttle.Throttle{Burst: cleanerSlack}
	t.Pause = func(d time.Duration) bool {
		changed := *m.changed.Load() // before the rate is read, so that no change is missed
		if t.SetRate(cleanerRate(m.broker.Load())) {
			return true
		}
		goesOn := m.pauseUntil(changed, d)
		t.SetRate(cleanerRate(m.broker.Load()))
		return goesOn
	}
	return t
}

func cleanerRate(v *configs.Values) float64 { return v.Double(prop.LogCleanerIOMaxBytesPerSecond) }

// cleanerThread compacts logs until no log is dirty enough, and then waits for log.cleaner.backoff.ms,
// or until the configuration changes. i is the index of the thread. The thread ends when the manager
// stops, or when log.cleaner.threads is lowered to i or less.
func (m *Manager) cleanerThread(c *cleanerPool, i int32) {
	defer m.stopped.Done()
	share := m.cleanerShare()
	for {
		changed := *m.changed.Load()
		v := m.broker.Load()
		threads := cleanerThreads(v)
		if i > 0 && i >= threads {
			c.running.Add(-1) // the thread with the highest index ends first
			return
		}
		for n := c.running.Load(); i == 0 && n < threads; n = c.running.Add(1) {
			m.stopped.Add(1)
			go m.cleanerThread(c, n)
		}
		c.SetLimits(cleanerLimits(v))
		c.Throttle.SetRate(cleanerRate(v))
		used := share
		cleaned, ok := unlessHangs(m, nil, func() bool { return !m.stopping() && c.CleanOne(m.opts.Clock(), used) })
		if !ok { // the cleaning may wait for a disk that hangs, and keeps its share
			share = m.cleanerShare()
		}
		if cleaned || !ok {
			continue // the next cleaning uses the current settings
		}
		share.Done()
		if !m.pauseUntil(changed, max(v.Time(prop.LogCleanerBackoffMs, time.Millisecond), time.Millisecond)) {
			return
		}
	}
}

// cleanerShare returns the limit of a cleaner thread's CPU time. A cleaning without pauses
// would use one core completely and double the p99 latency of producers
// (docs/internals/decisions/0006).
func (m *Manager) cleanerShare() *throttle.DutyCycle {
	return &throttle.DutyCycle{WorkTime: 300 * time.Microsecond, PauseFactor: 3, HalvePauseAfter: 15 * time.Second, OtherWork: m.opts.Requests, Pause: m.pause}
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
func (m *Manager) stable(tp ids.TopicPartition) (ids.Offset, bool) {
	p, err := m.Get(tp)
	if err != nil || p.log.Load() == nil || p.isMoving() {
		return 0, false
	}
	return p.LastStable(), true
}

// replicaBehind reports whether a replica of the partition is outside the ISR. Followers use it too, because they may
// become the leader from which that replica catches up.
func (m *Manager) replicaBehind(tp ids.TopicPartition) bool {
	reg := m.Image().Topics.Partition(tp)
	return reg == nil || len(reg.ISR) < len(reg.Replicas)
}

// logCleanerFailure logs that a log can no longer be compacted.
func (m *Manager) logCleanerFailure(tp ids.TopicPartition, err error) {
	if errors.Is(err, partlog.ErrCorrupt) {
		m.log.Error("The log is not compacted until its damaged batch is repaired", zap.Stringer("partition", tp), zap.Error(err))
		return
	}
	m.log.Error("The log cannot be compacted and grows until the broker is restarted; all other logs are compacted as before",
		zap.Stringer("partition", tp), zap.Error(err))
}

// stopping reports whether Close was called.
func (m *Manager) stopping() bool {
	select {
	case <-m.stop:
		return true
	default:
		return false
	}
}
