package replica

import "github.com/gregorbroker/gregor/protocol/ids"

// DirectoryFailed takes the partitions of a failed log directory offline: waiting and later
// requests for them fail with ErrOffline until the process ends. The caller reports the
// failure to the controller.
func (m *Manager) DirectoryFailed(dir ids.DirectoryID) {
	if d := m.disks.ByID(dir); d != nil && d.Stalled() { // the locks of its partitions may never be free again
		for p := range m.Each {
			if p.disk() == d {
				p.offline.Store(true)
				p.wentOffline()
			}
		}
	}
	m.eachStep(nil, func(p *Partition) { p.directoryFailed(dir) })
}

func (p *Partition) directoryFailed(dir ids.DirectoryID) {
	p.mu.Lock()
	if p.move != nil && p.move.dir.ID() == dir {
		_ = p.cancelMoveLocked(false)
	}
	hit := !p.retired.Load() && p.directoryLocked() == dir
	var due completedAppends
	if hit {
		p.dir = dir
		p.offline.Store(true)
		_ = p.cancelMoveLocked(false)
		due = p.takeCompletedLocked(ErrOffline)
	}
	p.mu.Unlock()
	due.complete()
	if hit {
		p.wentOffline()
	}
}

func (p *Partition) wentOffline() {
	// If the metadata does not name the failed directory, the controller does not know yet that this
	// replica is offline. This is the case at the end of a move, and before the first report.
	p.m.reporter.enqueue(p)
	p.m.fetchers.Assigned(p)
	p.Waiters.WakeAll()
}

// directoryLocked returns the log directory of the partition. While the log is not open, this is the
// directory in which the log was found at startup. If no log was found, it is the directory that the
// metadata names.
func (p *Partition) directoryLocked() ids.DirectoryID {
	if p.log.Load() != nil {
		return p.dir
	}
	if d := p.m.opts.Logs.FoundDir(p.TP()); d != nil {
		return d.ID()
	}
	if reg := p.m.Image().Topics.Partition(p.TP()); reg != nil {
		id, _ := reg.DirectoryOf(p.m.opts.Node)
		return id
	}
	return ids.UnassignedDir
}
