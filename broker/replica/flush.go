package replica

import (
	"errors"
	"time"

	"github.com/gregorbroker/gregor/storage/partlog"
)

// With flush.messages, a record counts only on the replicas that have flushed it:
//
//	leader:   appends, and wakes the followers at once. Its flush runs meanwhile, and covers all appends since the
//	          previous one. The high watermark and the producers with acks=1 wait for it.
//	follower: appends all partitions of a response, flushes them at the same time, and then sends the next request, whose
//	          offsets tell the leader what it has.

// flushRetryDelay is the pause after a flush that has lacked a file descriptor.
const flushRetryDelay = 100 * time.Millisecond

// checkFlushLocked tells the core of a leader whether its log waits for a flush, and starts that flush.
func (p *Partition) checkFlushLocked(log *partlog.Log) {
	p.core.durable, p.core.flushDue = log.FlushDue()
	p.startFlushLocked()
}

// startFlushLocked starts a flush of the leader's log that is due. While the followers lack records of the previous flush,
// another one would commit nothing, so it waits for them, unless there are records without acks=all. Under load the leader
// therefore flushes once for each request of its followers.
func (p *Partition) startFlushLocked() {
	c := &p.core
	if c.flushDue && c.role.leads && !p.flushing && (c.highWatermark >= c.durable || p.maybeAcknowledged > c.durable) {
		p.flushing = true
		p.queueDisk().QueueFlush(p.flushAsLeader)
	}
}

// flushAsLeader flushes the log, and answers the producers that have waited only for this. The role may change meanwhile,
// and the log may be truncated or moved. So only the log's state afterwards says what is durable.
func (p *Partition) flushAsLeader() {
	flushed := p.log.Load()
	err := flushed.FlushIfDue()
	p.m.Delays.noteFlush(p)
	// The records are in the log, so their producers wait.
	if errors.Is(err, partlog.ErrFileUnavailable) && flushed.Err() == nil {
		p.m.workers.Schedule(func() {
			p.m.opts.Tasks.Sleep(p.m.workers.Stopped(), nil, flushRetryDelay)
			p.queueDisk().QueueFlush(p.flushAsLeader)
		})
		return
	}
	x := p.conditions()
	p.mu.Lock()
	p.flushing = false
	var g progress
	switch log := p.log.Load(); {
	case !p.core.role.leads:
	case err != nil && log == flushed:
		g.completed = p.takeCompletedLocked(p.handleLogErrorLocked(err))
	default:
		p.checkFlushLocked(log)
		p.core.advanceHighWatermark(&x)
		g = p.progressLocked(log, 0, false)
		g.completed = append(g.completed, p.takeCompletedLocked(nil)...) // acks=1, if the high watermark has not moved
	}
	p.mu.Unlock()
	p.announce(&g, false)
}
