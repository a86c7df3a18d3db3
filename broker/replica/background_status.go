package replica

import (
	"github.com/gregorbroker/gregor/internal/workstate"
	"github.com/gregorbroker/gregor/storage/compact"
)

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
	for _, d := range m.disks.all {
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

// Compaction returns the state of the log cleaner, and the time in ms since its last search for a log. ok is false if
// the cleaner is turned off, or has not finished a search yet.
func (m *Manager) Compaction() (s compact.Status, sinceSearchMs int64, ok bool) {
	if c := m.disks.cleaner.Load(); c != nil {
		s = c.Status()
	}
	return s, max(0, m.opts.Clock()-s.At), s.At != 0
}
