package balance

import "slices"

// Disk is the volume of a log directory, in bytes.
type Disk struct{ Capacity, Free int64 }

// Full reports whether a plan relieves the broker's disks if this many bytes are used.
func (b *Broker) Full(used int64) bool { return b.Capacity > 0 && used > b.percent(fullPercent) }

// HasFullDisk reports whether a plan relieves one of the broker's disks.
func (d LogDirs) HasFullDisk() bool {
	return slices.ContainsFunc(d.Dirs, func(dir Dir) bool { return dir.over(fullPercent) })
}

// HasNoRoom reports whether a copy into the directory must end, because it would soon stop the other replicas there.
func (d LogDirs) HasNoRoom(path string) bool {
	return slices.ContainsFunc(d.Dirs, func(dir Dir) bool { return dir.Path == path && dir.over(ceilingPercent) })
}

func (d Disk) over(percent int64) bool {
	return d.Capacity > 0 && d.Capacity-d.Free > d.Capacity/100*percent
}

// percent returns the bytes that are a share of the broker's disks.
func (b *Broker) percent(n int64) int64 { return b.Capacity / 100 * n }

// sameVolumeBytes is how much the free space of a volume may change while a broker describes its directories.
const sameVolumeBytes = 64 << 20

func (d Disk) looksLike(o Disk) bool {
	return o.Capacity == d.Capacity && max(o.Free-d.Free, d.Free-o.Free) < sameVolumeBytes
}

// OneVolume reports whether the disks of several brokers seem to be the same, as in a trial on one machine. Moves then change nothing
// about how full it is.
func OneVolume(disks []Disk) bool {
	return len(disks) > 1 && !slices.ContainsFunc(disks, func(d Disk) bool { return !d.looksLike(disks[0]) })
}
