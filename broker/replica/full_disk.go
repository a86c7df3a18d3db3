package replica

import (
	"errors"

	"github.com/gregorbroker/gregor/broker/replica/disks"
	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// A replica on a full disk steps aside: the broker reports ids.FullDir as its log directory. No broker has registered
// this directory, so every controller treats the replica as offline (KIP-858). It removes the replica from the ISR,
// elects another leader, and does not elect the replica again. The replica continues to fetch, so it still learns which
// records were deleted. When there is space again, the broker reports the real directory.

// spaceChanged queues a report for the partitions of a disk.
func (m *Manager) spaceChanged(d *disks.Disk, level partlog.SpaceLevel) {
	for p := range m.Each {
		if p.disk() == d {
			if level == partlog.SpaceForAll {
				p.holdsBack.Store(false)
			}
			m.reporter.enqueue(p)
		}
	}
}

// noteFullDisk reports whether err says that the disk has no space for an append. If so, it informs the disk.
func (p *Partition) noteFullDisk(err error, origin partlog.Origin, bytes int) bool {
	d := p.home.Load()
	if err == nil || d == nil || !errors.Is(err, partlog.ErrDiskFull) {
		return false
	}
	d.RecordRefusal(origin, bytes)
	return true
}

// stepsAside reports whether ids.FullDir must be reported as the directory of the partition.
func (p *Partition) stepsAside(reg *image.Partition) bool {
	if p.m.lacksStoreFor(p.topic.name) {
		return tieredStepsAside(reg, p.m.opts.Node)
	}
	d := p.home.Load()
	if d == nil && p.m.disks.FullDirs() > 0 {
		d = p.disk()
	}
	if d == nil || p.offline.Load() || d.Fullness() == partlog.SpaceForAll {
		return false
	}
	// Coordinators may use a part of the reserve.
	writable := image.IsInternalTopic(p.topic.name) && d.Fullness() == partlog.SpaceForInternal
	return !writable && mustStepAside(reg, p.m.opts.Node, p.topic.settings().MinISR, p.holdsBack.Load())
}

// mustStepAside decides for a replica that has no space. A follower steps aside if it has refused records, because
// the high watermark would wait for it. A leader steps aside only if the rest of the ISR can commit records. So when
// all disks are full, min.insync.replicas replicas remain, and the last leader serves reads and deletions.
func mustStepAside(reg *image.Partition, self ids.NodeID, minISR int, holdsBack bool) bool {
	if !reg.HasLeader() {
		return false
	}
	if holdsBack && reg.Leader != self {
		return true
	}
	others := 0
	for _, id := range reg.ISR {
		if dir, _ := reg.DirectoryOf(id); id != self && dir != ids.FullDir {
			others++
		}
	}
	dir, _ := reg.DirectoryOf(self)
	return (reg.Leader == self || dir == ids.FullDir) && others >= max(min(minISR, len(reg.Replicas)), 1)
}
