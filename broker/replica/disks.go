package replica

import (
	"sync/atomic"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
)

// disk is the state that this package keeps about one log directory.
type disk struct {
	*logdir.Dir
	level atomic.Int32 // the partlog.SpaceLevel according to which replicas step aside; see watchSpace
	// refused is the highest level that a refused append has shown since watchSpace last looked, and refusedBytes is
	// the size of the latest such append. A value in the channel `refusal` wakes watchSpace.
	refused      atomic.Int32
	refusedBytes atomic.Int64
	refusal      chan struct{}

	flushes flushQueue

	hangs     atomic.Bool  // see hung_disk.go
	probing   atomic.Bool  // a probe has not returned yet
	stalledAt atomic.Int64 // time at which appends or reads were last seen to stall, in ms; 0 for never
}

func newDisks(logs *logdir.Set) (all []*disk) {
	for _, d := range logs.AllDirs() {
		all = append(all, &disk{Dir: d, refusal: make(chan struct{}, 1)})
	}
	return all
}

// diskByID returns the disk of a log directory, also of a failed one. It returns nil if this broker has no such directory.
func (m *Manager) diskByID(id ids.DirectoryID) *disk {
	for _, d := range m.disks {
		if d.ID() == id && !id.IsZero() {
			return d
		}
	}
	return nil
}

// disk returns the disk of the partition, nil if it is not known. While the log is not open, this is the disk on which
// the log was found at startup, or else the one that the metadata names. It does not take p.mu.
func (p *Partition) disk() *disk {
	if d := p.home.Load(); d != nil {
		return d
	}
	if d := p.m.opts.Logs.FoundDir(p.TP()); d != nil {
		return p.m.diskByID(d.ID())
	}
	if reg := p.m.Image().Topics.Partition(p.TP()); reg != nil {
		id, _ := reg.DirectoryOf(p.m.opts.Node)
		return p.m.diskByID(id)
	}
	return nil
}

// setDirectoryLocked records the directory of the open log.
func (p *Partition) setDirectoryLocked(id ids.DirectoryID) {
	p.dir = id
	p.home.Store(p.m.diskByID(id))
	p.holdsBack.Store(false)
}
