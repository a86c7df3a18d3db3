package oldrecords

import "github.com/gregorbroker/gregor/storage/vfs"

// These rules decide how much is loaded ahead of a reader. oldPageLimit is the limit of vfs.OldPages in bytes, or 0.

// A load reads at least as many bytes as the reader has asked for, within these bounds. The minimum applies only to a
// reader that continues, because a reader that seeks may want no more.
const (
	minLoadBytes = 256 << 10
	maxLoadBytes = 4 << 20
)

// loadsBlocks reports whether a load continues to the end of a block. Its reader must need only a few reads for a
// block, and the limit must have room for the blocks of about a dozen readers. Otherwise blocks would leave the page
// cache before they are sent, and the disk would read them twice.
func loadsBlocks(maxBytes int, oldPageLimit int64) bool {
	hasRoom := oldPageLimit == 0 || oldPageLimit >= 128*vfs.BlockBytes
	return hasRoom && maxBytes >= vfs.BlockBytes/4
}

// DiskIsIdle reports whether records may be loaded before a reader has asked for them. It allows for the load that has
// woken the reader, which may still count as running.
func DiskIsIdle(runningLoads int) bool { return runningLoads <= 1 }

// MinPerReader is the number of partitions whose records may always be loaded ahead of a reader.
const MinPerReader = 8

// PerReader returns that number for a reader whose responses have room for perResponse partitions. It is higher on an
// idle disk, for which a distant reader would otherwise be too slow. The records of 32 readers must fit into the limit.
func PerReader(perResponse, runningLoads int, oldPageLimit int64) int {
	if !DiskIsIdle(runningLoads) {
		return MinPerReader
	}
	return max(min(perResponse, int(oldPageLimit/(32*vfs.BlockBytes))), MinPerReader)
}
