package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// placeRequired gives each partition the number of replicas that it wants, none of them on a broker that is draining or dead.
// The largest partitions come first, so that the small ones can even out the rest.
func (pl *planner) placeRequired(bySize []*partition) (changed bool) {
	var before []*broker
	for _, p := range bySize {
		if want := cmp.Or(p.Want, len(p.on)); want != len(p.on) || slices.ContainsFunc(p.on, (*broker).leaves) {
			before = append(before[:0], p.on...)
			if reason := pl.place(p, want); reason != "" {
				pl.plan.Obstacles = append(pl.plan.Obstacles, Obstacle{Topic: p.Topic, Partition: p.Index, Reason: reason})
			}
			changed = changed || !slices.Equal(before, p.on)
		}
	}
	return changed
}

func (b *broker) leaves() bool { return b.State == Draining || b.State == Dead }

// place does what it can for one partition, and returns the reason if that is not all.
func (pl *planner) place(p *partition, want int) (obstacle string) {
	switch {
	case p.Moving && want == len(p.on) && !slices.ContainsFunc(p.on, func(b *broker) bool { return b.State == Dead }):
		return "" // the next plan takes it
	case p.Moving:
		return "it is being moved; wait for that move, or cancel it"
	case p.Leader < 0:
		return "it has no leader to copy from; start a broker that has its records"
	}
	for len(p.on) > want {
		b := p.leastNeeded()
		p.because(changesFactor, "%d replicas instead of %d", want, len(p.Replicas))
		p.on = slices.DeleteFunc(p.on, func(other *broker) bool { return other == b })
		p.account(b, -1)
	}
	for _, from := range p.on {
		if !from.leaves() {
			continue
		}
		to := pl.requiredTarget(p, from)
		switch {
		case to == nil:
			obstacle = pl.whyNoTarget(p, want, from)
			continue
		case from.State == Dead:
			p.because(replacesDead, "broker %d is dead", from.ID)
		default:
			p.because(drains, "broker %d is drained", from.ID)
		}
		p.move(from, to)
	}
	for len(p.on) < want {
		to := pl.requiredTarget(p, nil)
		if to == nil {
			return pl.whyNoTarget(p, want, nil)
		}
		p.because(changesFactor, "%d replicas instead of %d", want, len(p.Replicas))
		p.on = append(p.on, to)
		p.account(to, 1)
	}
	return obstacle
}

// leastNeeded returns the replica that goes when the partition gets fewer.
func (p *partition) leastNeeded() *broker {
	dispensable := func(b *broker) [5]int64 {
		return [...]int64{one(b.leaves()), one(!slices.Contains(p.InSync, b.ID)), int64(p.rackMates(b, b)), one(b != p.on[0]), b.load[p.class]}
	}
	return slices.MaxFunc(p.on, func(a, b *broker) int {
		x, y := dispensable(a), dispensable(b)
		return slices.Compare(x[:], y[:])
	})
}

func one(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

// requiredTarget returns the broker for a replica that must be placed, or nil. It replaces the replica on `from`, which may be nil.
func (pl *planner) requiredTarget(p *partition, from *broker) *broker {
	mayCrowd := !pl.mustKeepRack(p, from)
	return pl.bestTarget(p, from, ceilingPercent, func(to *broker) bool { return mayCrowd || p.rackMates(to, from) == 0 })
}

// mustKeepRack reports whether the replica is the only one in a rack that goes on. A dead replica protects nothing.
func (pl *planner) mustKeepRack(p *partition, from *broker) bool {
	return from != nil && from.State == Draining && p.rackMates(from, from) == 0 && pl.rackStays(from.rack)
}

func (pl *planner) rackStays(rack int) bool {
	return slices.ContainsFunc(pl.brokers, func(b *broker) bool { return b.rack == rack && !b.leaves() })
}

// bestTarget returns the allowed broker in the emptiest rack, with a roomy disk if possible, and with the least load; or nil.
func (pl *planner) bestTarget(p *partition, from *broker, percent int64, allowed func(*broker) bool) (best *broker) {
	var lowest [3]int64
	for _, to := range pl.serving {
		if p.isOn(to) || !allowed(to) {
			continue
		}
		tight := to.Capacity > 0 && (to.used+p.Size > to.percent(roomyPercent) || !to.hasDiskFor(p, roomyPercent))
		rank := [...]int64{int64(p.rackMates(to, from)), one(tight), to.load[p.class]}
		if (best == nil || slices.Compare(rank[:], lowest[:]) < 0) && pl.hasRoom(to, p, percent) {
			best, lowest = to, rank
		}
	}
	return best
}

func (pl *planner) whyNoTarget(p *partition, want int, from *broker) string {
	others := slices.DeleteFunc(slices.Clone(pl.serving), p.isOn)
	switch {
	case len(others) == 0:
		return fmt.Sprintf("its replication factor is %d, and no other broker can take a replica; "+
			"add or start a broker, or lower the replication factor", want)
	case pl.mustKeepRack(p, from) && !slices.ContainsFunc(others, func(b *broker) bool { return p.rackMates(b, from) == 0 }):
		return fmt.Sprintf("it would be in fewer racks; add or start a broker in rack %q", from.Rack)
	}
	return fmt.Sprintf("no broker that may take it has room for it below %d %% of a disk; add a broker or a disk, or shorten the retention", ceilingPercent)
}

// warnOfLostRacks names the racks that lose their last broker, if that leaves a partition in fewer racks.
func (pl *planner) warnOfLostRacks() {
	warned := map[int]bool{}
	for _, b := range pl.brokers {
		if b.State != Draining || warned[b.rack] || pl.rackStays(b.rack) {
			continue
		}
		crowded := func(p *partition) bool {
			return p.wasOn(b) && slices.ContainsFunc(p.on, func(to *broker) bool { return !p.wasOn(to) && p.rackMates(to, to) > 0 })
		}
		if slices.ContainsFunc(pl.partitions, crowded) {
			warned[b.rack] = true
			pl.warn("rack %q loses its last broker, so partitions will be in fewer racks; to avoid that, first add a broker there", b.Rack)
		}
	}
}
