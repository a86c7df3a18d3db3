package replica

import (
	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Disks returns the state of the log directories.
func (m *Manager) Disks() *disks.Set { return m.disks }

// disk returns the disk of the partition, nil if it is not known. While the log is not open, this is the disk on which
// the log was found at startup, or else the one that the metadata names. It does not take p.mu.
func (p *Partition) disk() *disks.Disk {
	if d := p.home.Load(); d != nil {
		return d
	}
	if d := p.m.opts.Logs.FoundDir(p.TP()); d != nil {
		return p.m.disks.ByID(d.ID())
	}
	if reg := p.m.Image().Topics.Partition(p.TP()); reg != nil {
		id, _ := reg.DirectoryOf(p.m.opts.Node)
		return p.m.disks.ByID(id)
	}
	return nil
}

// setDirectoryLocked records the directory of the open log.
func (p *Partition) setDirectoryLocked(id ids.DirectoryID) {
	p.dir = id
	p.home.Store(p.m.disks.ByID(id))
	p.holdsBack.Store(false)
}

// queueDisk returns the disk whose queues run the jobs of the partition's open log.
func (p *Partition) queueDisk() *disks.Disk {
	if d := p.home.Load(); d != nil {
		return d
	}
	return p.m.disks.All()[0] // a directory without an id
}
