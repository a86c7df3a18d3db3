package balance

import (
	"fmt"
	"slices"
)

// repairRacks moves replicas that share a rack to racks that have fewer of them.
func (pl *planner) repairRacks(bySize []*partition) (changed bool) {
	if !slices.ContainsFunc(pl.serving, func(b *broker) bool { return b.rack != pl.serving[0].rack }) {
		return false
	}
	for _, p := range bySize {
		for p.optional() && pl.repairRack(p) {
			changed = true
		}
	}
	return changed
}

func (pl *planner) repairRack(p *partition) bool {
	var from *broker
	mates := 0
	for _, b := range p.on {
		if n := p.rackMates(b, b); n > mates || n == mates && n > 0 && b.load[p.class] > from.load[p.class] {
			from, mates = b, n
		}
	}
	if from == nil {
		return false
	}
	to := pl.bestTarget(p, from, roomyPercent, func(to *broker) bool { return p.rackMates(to, from) < mates })
	if to == nil {
		return false
	}
	p.because(repairsRacks, "%d replicas are in rack %q", mates+1, from.Rack)
	p.move(from, to)
	return true
}

// relieveDisks moves replicas away from brokers whose disks are full.
func (pl *planner) relieveDisks(bySize []*partition) (changed bool) {
	for _, from := range pl.serving {
		if !from.Full(from.used) || pl.oneVolume {
			continue
		}
		percent := from.used / max(1, from.percent(1))
		give := func(p *partition) bool {
			if p.class == small || !p.isOn(from) || !p.optional() {
				return false
			}
			to := pl.bestTarget(p, from, roomyPercent, func(to *broker) bool { return p.keepsRacks(from, to) })
			if to != nil {
				p.because(relievesDisk, "the disks of broker %d are %d %% full", from.ID, percent)
				p.move(from, to)
			}
			return to != nil
		}
		for _, p := range bySize { // first those that free no more than is needed
			if p.Size <= from.used-from.percent(roomyPercent) && give(p) {
				changed = true
			}
		}
		for _, p := range slices.Backward(bySize) {
			if from.Full(from.used) && give(p) {
				changed = true
			}
		}
	}
	return changed
}

func (pl *planner) warn(format string, args ...any) {
	pl.plan.Warnings = append(pl.plan.Warnings, fmt.Sprintf(format, args...))
}

func (pl *planner) warnOfFullDisks() {
	if pl.oneVolume {
		if b, used := pl.serving[0], pl.volume.Capacity-pl.volume.Free; b.Full(used) {
			pl.warn("the brokers seem to share a volume that is %d %% full. Moves free nothing there, and none starts above %d %%; free or add space",
				used/max(1, b.percent(1)), ceilingPercent)
		}
		return
	}
	most := int64(0)
	for _, b := range pl.serving {
		most = max(most, b.load[large])
	}
	for _, b := range pl.serving {
		switch full, percent := b.Full(b.used), b.used/max(1, b.percent(1)); {
		case full && b.load[large] == 0:
			pl.warn("the disks of broker %d are %d %% full although it has no large replicas; free or add space there", b.ID, percent)
		case full:
			pl.warn("the disks of broker %d stay %d %% full, because none of its replicas can go to a broker with room; add a broker or a disk, or shorten the retention",
				b.ID, percent)
		case b.Capacity > 0 && b.used > b.percent(roomyPercent) && b.load[large] < most/100*(100-2*startPercent):
			pl.warn("broker %d has fewer bytes than others and gets no more, because its disks are over %d %% full; free or add space there", b.ID, roomyPercent)
		}
	}
}
