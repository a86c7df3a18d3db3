package logdir

import (
	"fmt"
	"math"

	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/partlog"
)

// Reserve returns the free space, in bytes, below which a directory refuses records of clients. The
// reserve is 1 % of the disk, but at least 32 MiB and at most 1 GiB. On a disk of less than 256 MiB,
// it is an eighth of the disk.
//
// The first half of the reserve is for group commits and transaction markers. The second half is for
// operations that free space or keep the files valid: compaction, indexes, checkpoints and the
// metadata log.
func Reserve(total int64) int64 {
	return min(max(total/100, 32<<20), 1<<30, total/8)
}

// IsNearlyFull reports whether a disk has less than 5 % and less than 20 GB free, or less than twice its reserve.
func IsNearlyFull(free, total int64) bool {
	return free < max(min(total/20, 20e9), 2*Reserve(total))
}

// SpaceLevel returns who may append to the logs of the directory. It does no I/O.
func (d *Dir) SpaceLevel() partlog.SpaceLevel { return d.space.Level() }

type spaceSample struct{ free, total int64 }

// LastSpace returns the usable and the total space at the latest Tick. It does no I/O. The total is 0 if it is not known.
func (d *Dir) LastSpace() (free, total int64) {
	if s := d.lastSpace.Load(); s != nil {
		return s.free, s.total
	}
	return 0, 0
}

// watchSpace compares the free space with the reserve. After appends were refused, they are allowed
// again only when the free space is a quarter larger than the reserve. Without this difference,
// appends could be refused and allowed again all the time.
func (s *Set) watchSpace(d *Dir) {
	free, total, err := d.Space()
	if err != nil {
		if ioFailure(err) {
			s.FailDir(d, err)
		}
		return
	}
	d.lastSpace.Store(&spaceSample{s.Retired.Waiting.Usable(d, free, total), total})
	if total <= 0 { // the size is unknown, so only a write that fails shows a full disk
		free, total = math.MaxInt64, math.MaxInt64
	}
	reserve := Reserve(total)
	level := d.space.Level()
	switch {
	case free < reserve/2:
		level = partlog.SpaceForNone
	case free < reserve:
		level = max(level, partlog.SpaceForInternal)
		if level == partlog.SpaceForNone && free > reserve/2+reserve/8 {
			level = partlog.SpaceForInternal
		}
	case free > reserve+reserve/4:
		level = partlog.SpaceForAll
	default:
		level = min(level, partlog.SpaceForInternal)
	}
	d.space.NearlyFull.Store(IsNearlyFull(free, total))
	d.space.SetBytesLeft(free-reserve, free-reserve/2)
	was := d.space.SetLevel(level)
	if was == level {
		return
	}
	cause := fmt.Errorf("%s: %d of %d bytes are free", d.Path, free, total)
	switch level {
	case partlog.SpaceForAll:
		s.warn(ids.TopicPartition{}, "a log directory has free space again and accepts records", cause)
	case partlog.SpaceForInternal:
		s.warn(ids.TopicPartition{}, "a log directory is nearly full and refuses records of clients: delete topics or records, lower retention, or add space", cause)
	case partlog.SpaceForNone:
		s.warn(ids.TopicPartition{}, "a log directory is full and refuses all records: delete topics or records, lower retention, or add space", cause)
	}
}
