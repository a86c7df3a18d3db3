package replica

import "github.com/gregorbroker/gregor/internal/workstate"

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
