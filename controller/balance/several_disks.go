package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// volume is a file system. Brokers on one machine may share it.
type volume struct {
	Disk
	used int64 // after the plan
	peak int64 // if all replicas arrive before any leaves
}

func (v *volume) percent(n int64) int64 { return v.Capacity / 100 * n }

func (v *volume) share(bytes int64) float64 { return float64(bytes) / float64(v.Capacity) }

// disk is the log directories that one broker has on one volume.
type disk struct {
	*volume
	dirs []Dir
	load int64 // the bytes of its large replicas after the plan
}

func (d *disk) isOpen() bool {
	return slices.ContainsFunc(d.dirs, func(dir Dir) bool { return !dir.Cordoned })
}

// replica is a replica on a broker with several disks.
type replica struct {
	Log
	home, at *disk // now and after the plan; nil = not on this broker
	pinned   bool  // it cannot move between the disks
	reason   string
}

// put gives the replica another disk, or none.
func (r *replica) put(to *disk) {
	add := func(d *disk, bytes int64) {
		if d == nil {
			return
		}
		if d.used, d.load = d.used+bytes, d.load+bytes; d != r.home {
			d.peak += bytes
		}
	}
	add(r.at, -r.Size)
	add(to, r.Size)
	r.at = to
}

// findDisks groups the directories of the brokers, and finds the replicas on them.
func (pl *planner) findDisks() {
	volumes := map[string]*volume{}
	for _, b := range pl.serving {
		for _, dir := range b.LogDirs.Dirs {
			i := slices.IndexFunc(b.disks, func(d *disk) bool { return dir.sharesVolume(d.dirs[0]) })
			if i < 0 {
				v := volumes[dir.Volume]
				if v == nil || dir.Volume == "" || !v.looksLike(dir.Disk) {
					v = &volume{dir.Disk, dir.Capacity - dir.Free, dir.Capacity - dir.Free}
					volumes[dir.Volume] = v
				}
				i, b.disks = len(b.disks), append(b.disks, &disk{volume: v})
			}
			b.disks[i].dirs = append(b.disks[i].dirs, dir)
			if b.disks[i].used -= dir.Freeing; !dir.Cordoned && !pl.oneVolume {
				b.used -= dir.Freeing
			}
		}
		if len(b.disks) < 2 || b.Capacity == 0 {
			b.disks = nil
		} else {
			b.replicas = map[*partition]*replica{}
		}
	}
	for _, p := range pl.partitions {
		for _, b := range p.on {
			if b.disks != nil && p.class == large {
				b.findReplica(p)
			}
		}
	}
}

func (b *broker) diskOf(path string) *disk {
	for _, d := range b.disks {
		if slices.ContainsFunc(d.dirs, func(dir Dir) bool { return dir.Path == path }) {
			return d
		}
	}
	return nil
}

// longestMovableName is the longest TOPIC-PARTITION that leaves room for the suffix of a copy in a file name.
const longestMovableName = 215

// pins reports whether a replica cannot move between the broker's disks now.
func (b *broker) pins(p *partition, log Log) bool {
	return p.Moving || log.FutureDir != "" || b.LogDirs.Failed || len(fmt.Sprint(p.Topic, "-", p.Index)) > longestMovableName
}

// findReplica counts the copies that are under way as complete.
func (b *broker) findReplica(p *partition) {
	r := &replica{Log: b.LogDirs.Logs[Key{p.Topic, p.Index}]}
	if r.home = b.diskOf(r.Dir); r.home == nil {
		return
	}
	r.pinned = b.pins(p, r.Log)
	var rest int64
	if future := b.diskOf(r.FutureDir); future != nil {
		r.home.used, b.used = r.home.used-r.Size, b.used-r.FutureSize
		r.home, rest = future, r.Size-r.FutureSize
	} else if !slices.Contains(p.InSync, b.ID) && r.Size < p.Size {
		r.Size, rest = p.Size, p.Size-r.Size
	}
	r.at, b.replicas[p] = r.home, r
	r.at.used, r.at.peak, r.at.load = r.at.used+rest, r.at.peak+rest, r.at.load+r.Size
}

// fits reports whether the replica fills the disk to at most the given share, and has room beside those that leave.
func (r *replica) fits(d *disk, percent int64) bool {
	return d != r.at && d.used+r.Size <= d.percent(percent) && (d == r.home || !r.pinned && d.isOpen() && d.peak+r.Size <= d.percent(ceilingPercent))
}

// bestDisk returns the disk that is least full with the replica, or nil if it fits on none.
func (b *broker) bestDisk(r *replica, percent int64) (best *disk) {
	if r.home != nil && r.fits(r.home, roomyPercent) { // that needs no copy
		return r.home
	}
	for _, d := range b.disks {
		if r.fits(d, percent) && (best == nil || d.share(d.used+r.Size) < best.share(best.used+r.Size)) {
			best = d
		}
	}
	return best
}

func (b *broker) replicaOf(p *partition) *replica {
	return cmp.Or(b.replicas[p], &replica{Log: Log{Size: p.Size}})
}

// hasDiskFor is true for a small partition, which the broker places by itself.
func (b *broker) hasDiskFor(p *partition, percent int64) bool {
	return b.disks == nil || p.class == small || b.bestDisk(b.replicaOf(p), percent) != nil
}

// accountOnDisk is the part of partition.account for a broker with several disks.
func (b *broker) accountOnDisk(p *partition, sign int64) {
	if b.disks == nil || p.class == small {
		return
	}
	r := b.replicaOf(p)
	if b.replicas[p] = r; sign > 0 {
		r.put(b.bestDisk(r, ceilingPercent))
	} else {
		r.put(nil)
	}
}

// diskMove takes the emptiest directory of the replica's disk, because directories without ids may be separate disks after all.
func (r *replica) diskMove(b *broker, p *partition) DiskMove {
	var to *Dir
	for i := range r.at.dirs {
		if dir := &r.at.dirs[i]; !dir.Cordoned && (to == nil || dir.Bytes < to.Bytes) {
			to = dir
		}
	}
	to.Bytes += r.Size
	return DiskMove{Key{p.Topic, p.Index}, b.ID, r.Dir, to.Path, r.Size, cmp.Or(r.reason, "its disk has no room for it")}
}

func (pl *planner) collectDiskMoves(bySize []*partition) {
	for _, p := range bySize {
		for _, b := range p.on {
			if r := b.replicas[p]; r != nil && r.home != nil && r.at != r.home {
				pl.plan.DiskMoves = append(pl.plan.DiskMoves, r.diskMove(b, p))
			}
		}
	}
}
