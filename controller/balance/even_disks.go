package balance

import (
	"fmt"
	"slices"
)

// relieveSingleDisks moves replicas from a full disk to the other disks of its broker. If that is not enough, they go to other brokers.
func (pl *planner) relieveSingleDisks(bySize []*partition) (changed bool) {
	for _, b := range pl.serving {
		for _, from := range b.disks {
			if from.used <= from.percent(fullPercent) {
				continue
			}
			reason := fmt.Sprintf("%s of broker %d is %d %% full", from.dirs[0].Path, b.ID, min(100, int(100*from.share(from.used))))
			toDisk := func(_ *partition, r *replica) {
				if to := b.bestDisk(r, roomyPercent); to != nil {
					r.put(to)
					r.reason, changed = reason, true
				}
			}
			toBroker := func(p *partition, _ *replica) {
				if pl.oneVolume || !p.optional() {
					return
				}
				if to := pl.bestTarget(p, b, roomyPercent, func(to *broker) bool { return p.keepsRacks(b, to) }); to != nil {
					p.because(relievesDisk, "%s", reason)
					p.move(b, to)
					changed = true
				}
			}
			if b.relieve(from, bySize, toDisk); from.used > from.percent(fullPercent) {
				b.relieve(from, bySize, toBroker)
			}
		}
	}
	return changed
}

// relieve offers the replicas of a disk: first those that free no more than is needed, and then the smallest.
func (b *broker) relieve(from *disk, bySize []*partition, offer func(*partition, *replica)) {
	for _, p := range bySize {
		if r := b.replicas[p]; r != nil && r.at == from && r.Size <= from.used-from.percent(roomyPercent) {
			offer(p, r)
		}
	}
	for _, p := range slices.Backward(bySize) {
		if r := b.replicas[p]; r != nil && r.at == from && from.used > from.percent(fullPercent) {
			offer(p, r)
		}
	}
}

// rescueSmallReplicas takes the small replicas from a disk that other files keep full. That frees little, but they get records again.
func (pl *planner) rescueSmallReplicas() {
	for _, p := range pl.partitions {
		for _, b := range p.on {
			if b.disks == nil || p.class != small || !p.wasOn(b) {
				continue
			}
			log := b.LogDirs.Logs[Key{p.Topic, p.Index}]
			if from := b.diskOf(log.Dir); from != nil && from.used > from.percent(ceilingPercent) && !b.pins(p, log) {
				r := &replica{Log: log, home: from, at: from, reason: fmt.Sprintf("%s of broker %d stays full", log.Dir, b.ID)}
				if to := b.bestDisk(r, roomyPercent); to != nil {
					r.put(to)
					b.replicas[p] = r
				}
			}
		}
	}
}

// evenDisks evens out the shares that the replicas of a broker take of its disks. It does not compare free space, which changes
// with other programs' files, and lags behind a move.
func (pl *planner) evenDisks(bySize []*partition) (changed bool) {
	own := map[*broker][]*replica{}
	for _, p := range bySize {
		for _, b := range p.on {
			if r := b.replicas[p]; r != nil && r.Size > 0 {
				own[b] = append(own[b], r)
			}
		}
	}
	for _, b := range pl.serving {
		tolerance := startPercent / 100.0
		for _, planned := range []bool{true, false} { // changing a planned copy costs no bytes
			for _, r := range own[b] {
				if to := b.lighterDisk(r, tolerance); to != nil && planned == (r.at != r.home) {
					if r.at == r.home {
						r.reason = fmt.Sprintf("the disks of broker %d are used unevenly", b.ID)
					}
					r.put(to)
					tolerance, changed = stopPercent/100.0, true
				}
			}
		}
	}
	return changed
}

// lighterDisk returns the lightest disk to which a move of the replica is worth while, or nil.
func (b *broker) lighterDisk(r *replica, tolerance float64) (best *disk) {
	for _, to := range b.disks {
		gap := r.at.share(r.at.load) - to.share(to.load)
		closes := r.at.share(r.Size) + to.share(r.Size) // much more than the gap would only turn it round
		if gap > tolerance && 3*closes <= 4*gap && r.fits(to, roomyPercent) && (best == nil || to.share(to.load) < best.share(best.load)) {
			best = to
		}
	}
	return best
}

func (pl *planner) warnOfSingleDisks() {
	for _, b := range pl.serving {
		for _, d := range b.disks {
			if d.used > d.percent(fullPercent) && !b.Full(b.used) {
				pl.warn("%s of broker %d stays over %d %% full, because no more replicas can leave it; free or add space, or shorten the retention", d.dirs[0].Path, b.ID, fullPercent)
			}
		}
	}
}
