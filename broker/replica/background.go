package replica

import (
	"errors"
	"time"

	"github.com/gregorbroker/gregor/broker/replica/maintenance"
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/vfs"
	"go.uber.org/zap"
)

// Start starts the background work. One goroutine applies retention, rolls and flushes segments by
// time, deletes files and writes checkpoints, for all partitions. Other goroutines run the log cleaner
// and the scrubber, and open unused logs that need maintenance. Start also calls StartReplication.
func (m *Manager) Start() {
	m.workers.Go(m.maintainLogs)
	m.workers.Go(m.openUnopenedLogs)
	m.workers.Go(m.newScrubber().Run)
	if maintenance.CleanerEnabled(m.broker.Load()) {
		c := m.newCleaner()
		m.cleaner.Store(c)
		c.Start()
	}
	if m.opts.DialBroker != nil {
		m.workers.Go(strayRemover{m}.run)
	}
	m.disks.Start()
	m.StartReplication()
}

// StartReplication starts the work that involves other nodes: it watches the followers, reports ISR changes and log
// directories to the controller, and replaces damaged batches. All of it runs in Options.Tasks.
func (m *Manager) StartReplication() {
	m.workers.Schedule(m.watchFollowers)
	m.workers.Schedule(m.Impairments.watch)
	m.workers.Schedule(m.Delays.watch)
	if m.opts.DialBroker != nil {
		m.workers.Schedule(m.repairer.run)
	}
	if m.opts.Controller != nil {
		m.workers.Schedule(m.reporter.run)
	}
}

// Close stops the background work and ends all leaderships. The logs remain open, see disks.Set.CloseLogs.
func (m *Manager) Close() {
	m.workers.Stop()
	m.fetchers.Close()
	m.disks.CloseQueues()
	m.disks.StopUnlessHung(m.workers.Wait)
	m.incidents.flush()
	m.eachStep(nil, func(p *Partition) { p.retire() })
}

// maintainLogs runs the periodic work on logs until the manager stops.
func (m *Manager) maintainLogs() {
	checkpoint := time.NewTicker(max(m.broker.Load().Time(prop.ReplicaHighWatermarkCheckpointIntervalMs, time.Millisecond), time.Millisecond))
	defer checkpoint.Stop()
	for failing := false; ; {
		next := time.NewTimer(m.tick())
		select {
		case <-m.workers.Stopped():
			next.Stop()
			return
		case <-next.C:
		case <-checkpoint.C:
			next.Stop()
			m.work.checkpoints.Begin(0)
			err := m.opts.Logs.SaveChangedCheckpoints(m.Committed)
			if errors.Is(err, vfs.ErrBusy) && !failing {
				m.log.Warn("Writing the checkpoint files is postponed", zap.Error(err))
			} else if err != nil && !failing {
				m.log.Error("Cannot write the checkpoint files", zap.Error(err))
			}
			if failing = err != nil; failing {
				m.work.checkpoints.Fail()
			} else {
				m.work.checkpoints.Finish()
			}
		}
	}
}

// watchFollowers calls CheckFollowers until the manager stops. It has its own goroutine, because the periodic work on
// logs can wait long for a disk.
func (m *Manager) watchFollowers() {
	for m.workers.Pause(max(time.Duration(m.maxLag.Load())*time.Millisecond/2, time.Second)) {
		m.CheckFollowers()
	}
}

// tick does the work that is due and returns the time until the next work, from 100 ms to 1
// minute.
func (m *Manager) tick() time.Duration {
	now := m.opts.Clock()
	m.Deleted.review()
	m.Held.forgetRetired()
	next := m.opts.Logs.Tick(now, m.Committed)
	m.opts.Logs.Retired.MeasureStrays(now)
	return min(max(time.Duration(next-now)*time.Millisecond, 100*time.Millisecond), time.Minute)
}

// Committed returns the high watermark of a partition. ok is false if its log is not open.
func (m *Manager) Committed(tp ids.TopicPartition) (ids.Offset, bool) {
	p, err := m.Get(tp)
	if err != nil || p.log.Load() == nil {
		return 0, false
	}
	return p.HighWatermark(), true
}

// CheckFollowers requests an ISR change for each partition in which a follower has lagged for
// replica.lag.time.max.ms. It also advances high watermarks that have waited for a follower which has stopped fetching.
// Without new records, no other event would advance them: followers report a position only when it changes, and
// producers may send nothing before they get their acknowledgements.
func (m *Manager) CheckFollowers() {
	m.eachStep((*Partition).leadsOpenLog, (*Partition).checkFollowers)
}

func (p *Partition) leadsOpenLog() bool {
	return p.log.Load() != nil && p.role.Load().leads && !p.offline.Load()
}

func (p *Partition) checkFollowers() {
	if !p.leadsOpenLog() {
		return
	}
	p.updateHighWatermark((*core).advanceHighWatermark)
	if p.wantsISRChange() {
		p.m.reporter.enqueue(p)
	}
}

// BackgroundStatus is the state of the background work on logs. Failures include those of directories that are offline.
type BackgroundStatus struct {
	Retention, Flushes, Checkpoints, Scrubbing, Repairs, Moves workstate.Status
}

// backgroundWork has the trackers that belong to no log directory.
type backgroundWork struct{ checkpoints, scrubbing, repairs, moves workstate.Tracker }

// Background returns the state of the background work. It waits for no disk.
func (m *Manager) Background() BackgroundStatus {
	w := &m.work
	s := BackgroundStatus{Checkpoints: w.checkpoints.Status(), Scrubbing: w.scrubbing.Status(),
		Repairs: w.repairs.Status(), Moves: w.moves.Status()}
	for _, d := range m.disks.All() {
		add := func(sum *workstate.Status, of workstate.Status) {
			sum.Failures += of.Failures
			if d.Err() == nil {
				sum.Overdue = max(sum.Overdue, of.Overdue)
			}
		}
		add(&s.Retention, d.Retention.Status())
		add(&s.Flushes, d.Flushes.Status())
	}
	return s
}
