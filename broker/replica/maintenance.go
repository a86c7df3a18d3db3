package replica

import (
	"errors"

	"github.com/gregorbroker/gregor/broker/replica/maintenance"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/compact"
	"github.com/gregorbroker/gregor/storage/partlog"
	"github.com/gregorbroker/gregor/storage/partlog/defects"
)

// These functions give the log cleaner and the scrubber of package maintenance their access to the partitions.

func (m *Manager) newCleaner() *maintenance.Cleaner {
	return maintenance.NewCleaner(maintenance.CleanerOptions{
		Logs: m.opts.Logs, Disks: m.disks, Workers: m.workers, Log: m.log, Clock: m.opts.Clock,
		Config: m.broker.Load, ConfigChanged: func() <-chan struct{} { return *m.broker.changed.Load() },
		Requests: m.opts.Requests, Stable: m.compactionLimit, ReplicaBehind: m.replicaBehind,
	})
}

// compactionLimit returns the last stable offset of a partition. Records after it belong to open
// transactions and must not be compacted. ok is false if the log is not open or is moving
// to another directory.
func (m *Manager) compactionLimit(tp ids.TopicPartition) (ids.Offset, bool) {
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

// Compaction returns the state of the log cleaner, and the time in ms since its last search for a log. ok is false if
// the cleaner is turned off, or has not finished a search yet.
func (m *Manager) Compaction() (s compact.Status, sinceSearchMs int64, ok bool) {
	if c := m.cleaner.Load(); c != nil {
		s = c.Status()
	}
	return s, max(0, m.opts.Clock()-s.At), s.At != 0
}

// Uncompacted returns an error for each log that the cleaner has given up.
func (m *Manager) Uncompacted() []error {
	if c := m.cleaner.Load(); c != nil {
		return c.Abandoned()
	}
	return nil
}

func (m *Manager) newScrubber() maintenance.Scrubber {
	logs := func(yield func(maintenance.ScrubTarget) bool) {
		m.Each(func(p *Partition) bool { return yield(scrubTarget{p}) })
	}
	return maintenance.Scrubber{Logs: logs, Workers: m.workers, Passes: &m.work.scrubbing}
}

// scrubTarget implements maintenance.ScrubTarget.
type scrubTarget struct{ p *Partition }

func (t scrubTarget) IsOpen() bool { return t.p.log.Load() != nil }

func (t scrubTarget) Scrub(from partlog.ScrubPoint, maxBytes int64) (maintenance.ScrubResult, bool) {
	return unlessOffline(t.p, func() maintenance.ScrubResult { return t.p.scrub(from, maxBytes) })
}

// scrub reads the next part of the log. After the last one, it requests the repair of damaged batches.
func (p *Partition) scrub(from partlog.ScrubPoint, maxBytes int64) (s maintenance.ScrubResult) {
	log, err := p.opened()
	if err != nil {
		return s // the partition was removed, or its log cannot be opened; that error was already logged
	}
	s.Next, s.Bytes, s.More, err = log.Scrub(from, maxBytes)
	if err != nil && !errors.Is(err, partlog.ErrClosed) && !errors.Is(err, partlog.ErrChanged) {
		p.m.work.scrubbing.Fail()
	}
	s.More = s.More && err == nil
	if !s.More && log.Defects().Has(defects.Damage) {
		p.requestRepair()
	}
	return s
}
