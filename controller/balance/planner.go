package balance

import (
	"cmp"
	"fmt"
	"slices"
)

// Limits for the use of a broker's disks, in percent.
const (
	fullPercent    = 80 // above it, a broker gives replicas away
	roomyPercent   = 75 // a broker gives replicas away down to it, and gets them up to it
	ceilingPercent = 95 // replicas that must move, and small ones, may fill a disk up to it
)

// smallBytes is the size below which a partition costs nothing to copy. Such partitions are spread by their number, because their
// size says nothing about their future.
const smallBytes = 1 << 20

// The two classes of partitions. Each is spread on its own, so that neither undoes the other.
const (
	small = iota
	large
	classes
)

// urgency orders the moves of a plan.
type urgency int8

const (
	replacesDead urgency = iota
	changesFactor
	drains
	repairsRacks
	relievesDisk
	evensReplicas
	evensLeaders
	unmoved
)

type broker struct {
	Broker
	index    int
	rack     int
	used     int64                   // bytes on its disks after the plan
	incoming int64                   // bytes that the plan copies to it
	load     [classes]int64          // the number of small replicas, and the bytes of large ones
	disks    []*disk                 // nil unless it has several
	replicas map[*partition]*replica // the large ones and those that move, if it has several disks
}

type partition struct {
	*Partition
	class   int
	weight  int64     // what a replica adds to broker.load
	on      []*broker // the replicas after the plan
	spread  []int32   // the replicas of its topic on each broker; nil for a topic that is too small to crowd a broker
	urgency urgency
	reason  string
}

type planner struct {
	brokers    []*broker
	serving    []*broker
	partitions []*partition
	oneVolume  bool
	volume     Disk // of all brokers, if oneVolume is set
	plan       Plan
	// postponed is set if a move was left out only because its room on a disk is freed by the same plan. The next plan has it.
	postponed bool
}

// Make returns the moves that lead to the goals. A plan for its result is empty.
func Make(c Cluster, g Goals) Plan { return newPlanner(c).make(g) }

func (pl *planner) make(g Goals) Plan {
	bySize := slices.Clone(pl.partitions)
	slices.SortStableFunc(bySize, func(a, b *partition) int { return cmp.Compare(b.Size, a.Size) })
	for changed := true; changed; { // a later step can make room for an earlier one
		pl.plan.Obstacles = nil
		changed = pl.placeRequired(bySize)
		if g.Even {
			changed = pl.relieveSingleDisks(bySize) || changed
			racks, disks := pl.repairRacks(bySize), pl.relieveDisks(bySize)
			bytes, count := pl.evenReplicas(large), pl.evenReplicas(small)
			changed = pl.evenDisks(bySize) || changed || racks || disks || bytes || count
		}
	}
	if g.Even {
		for class := range classes {
			for pl.evenLeaders(class) {
			}
		}
		pl.rescueSmallReplicas()
		pl.warnOfFullDisks()
		pl.warnOfSingleDisks()
	}
	pl.warnOfLostRacks()
	pl.collectMoves()
	pl.collectDiskMoves(bySize)
	slices.SortFunc(pl.plan.Obstacles, func(a, b Obstacle) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return pl.plan
}

func newPlanner(c Cluster) *planner {
	pl, byID, racks := &planner{}, map[int32]*broker{}, map[string]int{}
	add := func(b Broker, rack int) *broker {
		byID[b.ID] = &broker{Broker: b, index: len(pl.brokers), rack: rack, used: b.Capacity - b.Free}
		pl.brokers = append(pl.brokers, byID[b.ID])
		return byID[b.ID]
	}
	var disks []Disk
	for _, b := range slices.SortedFunc(slices.Values(c.Brokers), func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) }) {
		if _, known := racks[b.Rack]; !known {
			racks[b.Rack] = len(racks)
		}
		if added := add(b, racks[b.Rack]); b.State == Serving {
			pl.serving, disks = append(pl.serving, added), append(disks, Disk{b.Capacity, b.Free})
		}
	}
	if pl.oneVolume = OneVolume(disks); pl.oneVolume {
		pl.volume = disks[0]
	}
	all := make([]partition, len(c.Partitions))
	for i := range all {
		all[i] = partition{Partition: &c.Partitions[i], weight: 1, urgency: unmoved}
		pl.partitions = append(pl.partitions, &all[i])
	}
	slices.SortFunc(pl.partitions, func(a, b *partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	for _, p := range pl.partitions {
		if p.Size >= smallBytes {
			p.class, p.weight = large, p.Size
		}
		p.on = make([]*broker, len(p.Replicas))
		for i, id := range p.Replicas {
			b := byID[id]
			if b == nil {
				b = add(Broker{ID: id, State: Away}, -len(pl.brokers)-1)
			}
			p.on[i] = b
			b.load[p.class] += p.weight
			if p.Moving && !slices.Contains(p.InSync, id) { // the copy is under way
				b.used, b.Free = b.used+p.Size, b.Free-p.Size
			}
		}
	}
	pl.countTopics()
	pl.findDisks()
	return pl
}

// countTopics sets partition.spread. Leaving out the small topics keeps the memory linear in the number of partitions.
func (pl *planner) countTopics() {
	for rest := pl.partitions; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].Topic == rest[0].Topic {
			n++
		}
		if n > 1 && 8*n >= len(pl.brokers) {
			spread := make([]int32, len(pl.brokers))
			for _, p := range rest[:n] {
				p.spread = spread
				for _, b := range p.on {
					spread[b.index]++
				}
			}
		}
		rest = rest[n:]
	}
}

// account adds a replica to a broker's sums, or with the sign -1 takes it from them.
func (p *partition) account(b *broker, sign int64) {
	b.load[p.class] += sign * p.weight
	b.used += sign * p.Size
	b.accountOnDisk(p, sign)
	if !p.wasOn(b) {
		b.incoming += sign * p.Size
	}
	if p.spread != nil {
		p.spread[b.index] += int32(sign)
	}
}

// move gives the place of one replica to another broker.
func (p *partition) move(from, to *broker) {
	p.on[slices.Index(p.on, from)] = to
	p.account(from, -1)
	p.account(to, 1)
}

// because keeps the most urgent reason for the partition's move.
func (p *partition) because(u urgency, format string, args ...any) {
	if u < p.urgency {
		p.urgency, p.reason = u, fmt.Sprintf(format, args...)
	}
}

func (p *partition) wasOn(b *broker) bool { return slices.Contains(p.Replicas, b.ID) }

func (p *partition) isOn(b *broker) bool { return slices.Contains(p.on, b) }

// rackMates returns the number of replicas in the rack of b, without dead ones and the one that leaves, which may be nil.
func (p *partition) rackMates(b, leaving *broker) int {
	n := 0
	for _, other := range p.on {
		if other != leaving && other.rack == b.rack && other.State != Dead {
			n++
		}
	}
	return n
}

// keepsRacks reports whether a move leaves the replicas spread over the racks at least as well as now.
func (p *partition) keepsRacks(from, to *broker) bool {
	return from.rack == to.rack || p.rackMates(to, from) <= p.rackMates(from, from)
}

// optional reports whether the partition may move although it need not. One that lacks a replica is spared the load of a copy.
func (p *partition) optional() bool {
	return !p.Moving && p.Leader >= 0 && !slices.ContainsFunc(p.on, func(b *broker) bool { return b.State != Serving })
}

// hasRoom reports whether a replica fills the broker's disks to at most the given share. The replicas that arrive must also fit beside
// those that leave, because moves end in any order.
func (pl *planner) hasRoom(b *broker, p *partition, percent int64) bool {
	if b.Capacity == 0 {
		return true
	}
	if p.class == small || pl.oneVolume {
		percent = ceilingPercent
	}
	if b.used+p.Size > b.percent(percent) {
		return false
	}
	if !p.wasOn(b) && b.Capacity-b.Free+b.incoming+p.Size > b.percent(ceilingPercent) {
		pl.postponed = true
		return false
	}
	return b.hasDiskFor(p, percent)
}

func (pl *planner) collectMoves() {
	var moved []*partition
	for _, p := range pl.partitions {
		if !slices.EqualFunc(p.on, p.Replicas, func(b *broker, id int32) bool { return b.ID == id }) {
			moved = append(moved, p)
		}
	}
	slices.SortStableFunc(moved, func(a, b *partition) int { return cmp.Compare(a.urgency, b.urgency) })
	for _, p := range moved {
		m := Move{Topic: p.Topic, Partition: p.Index, From: slices.Clone(p.Replicas), To: make([]int32, len(p.on)), Reason: p.reason}
		for i, b := range p.on {
			if m.To[i] = b.ID; !p.wasOn(b) {
				m.Bytes += p.Size
				if r := b.replicas[p]; r != nil {
					m.Places = append(m.Places, r.diskMove(b, p))
				}
			}
		}
		pl.plan.Moves = append(pl.plan.Moves, m)
	}
}
