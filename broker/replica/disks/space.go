package disks

import (
	"time"

	"github.com/gregorbroker/gregor/storage/logdir"
	"github.com/gregorbroker/gregor/storage/partlog"
	"go.uber.org/zap"
)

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
		f.level, f.since = seen, now
		f.hold = min(max(2*f.hold, shortestFull.Milliseconds()), longestFull.Milliseconds())
	case seen > f.level:
		f.level = seen
	case f.level != partlog.SpaceForAll && seen == partlog.SpaceForAll && room && now-f.since >= f.hold:
		f.level, f.since = partlog.SpaceForAll, now
	default:
		return false
	}
	return true
}

// watchSpace follows the free space of a disk until the disk fails or the workers stop.
func (ds *Set) watchSpace(d *Disk) {
	var f fullness
	for d.Err() == nil {
		seen := max(d.SpaceLevel(), partlog.SpaceLevel(d.refused.Swap(0)))
		if f.update(seen, f.level != partlog.SpaceForAll && d.hasRoom(), ds.opts.Monotonic()) {
			ds.spaceChanged(d, f.level)
		}
		d.startCheckpoints() // an idle journal may have lost its files, or have lacked the space for them
		if !ds.opts.Workers.PauseUntil(d.refusal, spaceInterval) {
			return
		}
	}
}

// hasRoom reports whether the latest refused append would fit. A large append is refused before the directory's own
// level changes.
func (d *Disk) hasRoom() bool {
	free, total, err := d.Space()
	reserve := logdir.Reserve(total)
	return err == nil && (total <= 0 || free > reserve+reserve/4+min(d.refusedBytes.Load(), reserve))
}

// spaceChanged publishes the new level of a disk.
func (ds *Set) spaceChanged(d *Disk, level partlog.SpaceLevel) {
	if was := partlog.SpaceLevel(d.level.Swap(int32(level))); was == partlog.SpaceForAll {
		ds.opts.Log.Warn("A log directory is full; leadership moves to other replicas where enough are "+
			"in sync: delete topics or records, lower retention, or add space", zap.String("dir", d.Path))
	} else if level == partlog.SpaceForAll {
		ds.opts.Log.Info("A log directory has space again; its replicas are catching up", zap.String("dir", d.Path))
	}
	ds.opts.OnSpaceChange(d, level)
}

// RecordRefusal records that the disk has had no space for an append of this size.
func (d *Disk) RecordRefusal(origin partlog.Origin, bytes int) {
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
}

// Fullness returns the level at which the disk counts as full. Unlike SpaceLevel, it includes refused appends, and
// falls only after a delay.
func (d *Disk) Fullness() partlog.SpaceLevel { return partlog.SpaceLevel(d.level.Load()) }

// FullDirs returns the number of log directories that have no space for the records of clients.
func (ds *Set) FullDirs() (n int) {
	for _, d := range ds.all {
		if d.level.Load() != int32(partlog.SpaceForAll) {
			n++
		}
	}
	return n
}
