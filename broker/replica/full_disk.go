package replica

import (
	"errors"
	"time"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

// A replica on a full disk steps aside: the broker reports ids.FullDir as its log directory. No broker has registered
// this directory, so every controller treats the replica as offline (KIP-858). It removes the replica from the ISR,
// elects another leader, and does not elect the replica again. The replica continues to fetch, so it still learns which
// records were deleted. When there is space again, the broker reports the real directory.

const (
	// spaceInterval is the time between two looks at the free space.
	spaceInterval = 500 * time.Millisecond
	// A disk counts as full for at least shortestFull. If it is full again soon, this time doubles up to longestFull.
	// This limits the elections if the file system shows free space but refuses writes, as with a quota.
	shortestFull = time.Second
	longestFull  = time.Minute
)

// fullness decides when a disk counts as full, and when it has space again.
type fullness struct {
	level       partlog.SpaceLevel
	since, hold int64 // time of the last change between full and not full, and the minimum time of being full, in ms
}

// update applies an observation and reports whether the level has changed. While the disk is full, the level only
// rises, until `room` is true.
func (f *fullness) update(seen partlog.SpaceLevel, room bool, now int64) bool {
	switch {
	case seen > f.level && f.level == partlog.SpaceForAll:
		if now-f.since > longestFull.Milliseconds() {
			f.hold = 0
		}
		f.level, f.since, f.hold = seen, now, min(max(2*f.hold, shortestFull.Milliseconds()), longestFull.Milliseconds())
	case seen > f.level:
		f.level = seen
	case f.level != partlog.SpaceForAll && seen == partlog.SpaceForAll && room && now-f.since >= f.hold:
		f.level, f.since = partlog.SpaceForAll, now
	default:
		return false
	}
	return true
}

// watchSpace follows the free space of a disk until the disk fails or the manager stops.
func (ds *Disks) watchSpace(d *disk) {
	var f fullness
	for d.Err() == nil {
		seen := max(d.SpaceLevel(), partlog.SpaceLevel(d.refused.Swap(0)))
		if f.update(seen, f.level != partlog.SpaceForAll && d.hasRoom(), ds.monotonic()) {
			ds.spaceChanged(d, f.level)
		}
		if !ds.workers.PauseUntil(d.refusal, spaceInterval) {
			return
		}
	}
}

// hasRoom reports whether the latest refused append would fit. A large append is refused before the directory's own
// level changes.
func (d *disk) hasRoom() bool {
	free, total, err := d.Space()
	reserve := logdir.Reserve(total)
	return err == nil && (total <= 0 || free > reserve+reserve/4+min(d.refusedBytes.Load(), reserve))
}

// spaceChanged queues a report for the partitions of a disk.
func (ds *Disks) spaceChanged(d *disk, level partlog.SpaceLevel) {
	if was := partlog.SpaceLevel(d.level.Swap(int32(level))); was == partlog.SpaceForAll {
		ds.log.Warn("A log directory has no space for records; other replicas lead its partitions where enough of them are in sync: "+
			"delete topics or records, lower retention, or add space", zap.String("dir", d.Path))
	} else if level == partlog.SpaceForAll {
		ds.log.Info("A log directory has space again; its replicas catch up", zap.String("dir", d.Path))
	}
	for p := range ds.partitions {
		if p.disk() == d {
			if level == partlog.SpaceForAll {
				p.holdsBack.Store(false)
			}
			ds.report(p)
		}
	}
}

// noteFullDisk reports whether err says that the disk has no space for an append. If so, it informs watchSpace.
func (p *Partition) noteFullDisk(err error, origin partlog.Origin, bytes int) bool {
	d := p.home.Load()
	if err == nil || d == nil || !errors.Is(err, partlog.ErrDiskFull) {
		return false
	}
	d.refusedBytes.Store(int64(bytes))
	level := partlog.SpaceForNone
	if origin == partlog.Client {
		level = partlog.SpaceForInternal
		d.refused.CompareAndSwap(0, int32(level))
	} else {
		d.refused.Store(int32(level))
	}
	if d.level.Load() < int32(level) {
		select {
		case d.refusal <- struct{}{}:
		default: // a wake-up is pending already
		}
	}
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
	if d == nil || p.offline.Load() || d.level.Load() == int32(partlog.SpaceForAll) {
		return false
	}
	// Coordinators may use a part of the reserve.
	writable := image.IsInternalTopic(p.topic.name) && d.level.Load() == int32(partlog.SpaceForInternal)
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

// FullDirs returns the number of log directories that have no space for the records of clients.
func (ds *Disks) FullDirs() (n int) {
	for _, d := range ds.all {
		if d.level.Load() != int32(partlog.SpaceForAll) {
			n++
		}
	}
	return n
}
