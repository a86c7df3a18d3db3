package oldrecords

import "github.com/gregorbroker/gregor/storage/vfs"

// These rules decide how much is loaded ahead of a reader. All readers of a disk share its vfs.OldPages, which may be nil.

// A load reads at least as many bytes as the reader has asked for, within these bounds. The minimum applies only to a
// reader that continues, because a reader that seeks may want no more.
const (
	minLoadBytes = 256 << 10
	maxLoadBytes = 4 << 20
)

// loadsBlocks reports whether a load continues to the end of a block. Its reader must need only a few reads for a
// block. Blocks only save CPU time, so they end when many readers share the limit. The batch at the end of a block is
// sent with the next one, and would often be dropped before.
func loadsBlocks(maxBytes int, pages *vfs.OldPages) bool {
	hasRoom := pages == nil || pages.Limit() >= 128*vfs.BlockBytes && pages.Reserved() < pages.Limit()/8
	return hasRoom && maxBytes >= vfs.BlockBytes/4
}

// HasRoom reports whether a reader may have more than one load. Otherwise so many records wait for their readers that further
// ones would push them out of the page cache, and the disk would read them twice.
func HasRoom(pages *vfs.OldPages) bool { return pages == nil || pages.Reserved() < pages.Limit()*2/3 }

// DiskIsIdle reports whether records may be loaded before a reader has asked for them. It allows for the load that has
// woken the reader, which may still count as running.
func DiskIsIdle(runningLoads int) bool { return runningLoads <= 1 }

// MinPerReader is the number of partitions whose records may be loaded ahead of a reader on a busy disk.
const MinPerReader = 8

// PerReader returns that number for a reader whose responses have room for perResponse partitions. It is higher on an
// idle disk, for which a distant reader would otherwise be too slow. The records of 32 readers must fit into the limit.
func PerReader(perResponse, runningLoads int, oldPageLimit int64) int {
	if !DiskIsIdle(runningLoads) {
		return MinPerReader
	}
	return max(min(perResponse, int(oldPageLimit/(32*vfs.BlockBytes))), MinPerReader)
}
