package assignor

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// Simple assigns partitions to the members of a share group. Several members may receive the same
// partition. Simple returns one assignment per member, in the order of the list `members`. The
// function `assignable` returns the partitions of a topic that can be assigned, in order.
//
// As in Kafka, all partitions are divided together if all members have the same subscription. If
// subscriptions differ, each topic is divided separately. Every partition gets at least one member.
// Partitions move only if the members would otherwise have different loads.
func Simple(members []Member, assignable func(ids.TopicID) []int32, overlap Overlap) []Assignment {
	return packAll(members, divide(members, assignable, overlap))
}

// Overlap says how many members get each partition of a share group.
type Overlap bool

const (
	// Narrow is Kafka's rule: members share a partition only if there are more members than partitions.
	Narrow Overlap = false
	// Wide lets other members take the records of one that is busy or hangs. All members get all partitions if that makes
	// at most widePairs pairs. Otherwise each partition gets an equal part of these, and at least minWideReaders members.
	Wide Overlap = true
)

const (
	widePairs      = 4096
	minWideReaders = 8
)

// divide returns the partitions of each member.
func divide(members []Member, assignable func(ids.TopicID) []int32, overlap Overlap) [][]ids.TopicIDPartition {
	own := make([][]ids.TopicIDPartition, len(members))
	for _, p := range pools(members, assignable) {
		p.setLimits(overlap)
		p.keepOwned(members)
		p.assignRest()
		if overlap == Wide {
			p.completeReaders()
		}
		for i, m := range p.members {
			own[m] = append(own[m], p.own[i]...)
		}
	}
	return own
}

// packAll converts the partitions of each member to an Assignment. It reuses unchanged assignments.
func packAll(members []Member, own [][]ids.TopicIDPartition) []Assignment {
	out := make([]Assignment, len(members))
	for i := range members {
		if out[i] = pack(own[i]); out[i].Equal(members[i].Owned) {
			out[i] = members[i].Owned
		}
	}
	return out
}

// pool is a set of partitions that are divided among a set of members.
type pool struct {
	members    []int // indexes in the list of members that was passed to Simple
	partitions []ids.TopicIDPartition
	readers    [][]int                  // by partition: indexes of members
	own        [][]ids.TopicIDPartition // by member
	limits     []int                    // by member: number of partitions it should have
	sharing    int                      // number of members that each partition should have
}

// pools returns one pool if all members subscribe to the same topics. If subscriptions differ, it
// returns one pool for each topic.
func pools(members []Member, assignable func(ids.TopicID) []int32) []*pool {
	subscribers := map[ids.TopicID][]int{}
	var topics []ids.TopicID
	same := true
	for i := range members {
		same = same && slices.Equal(members[i].Topics, members[0].Topics)
		for _, t := range members[i].Topics {
			if subscribers[t] == nil {
				topics = append(topics, t)
			}
			subscribers[t] = append(subscribers[t], i)
		}
	}
	var out []*pool
	for _, t := range topics {
		if !same || len(out) == 0 {
			out = append(out, &pool{members: subscribers[t]})
		}
		last := out[len(out)-1]
		for _, p := range assignable(t) {
			last.partitions = append(last.partitions, ids.TopicIDPartition{Topic: t, Partition: p})
		}
	}
	return slices.DeleteFunc(out, func(p *pool) bool { return len(p.partitions) == 0 })
}

// setLimits computes how many members each partition should have, and how many partitions each member
// should have.
func (p *pool) setLimits(overlap Overlap) {
	n := len(p.members)
	p.sharing = (n + len(p.partitions) - 1) / len(p.partitions)
	if overlap == Wide {
		p.sharing = min(n, max(p.sharing, minWideReaders, widePairs/len(p.partitions)))
	}
	p.readers, p.own, p.limits = make([][]int, len(p.partitions)), make([][]ids.TopicIDPartition, n), make([]int, n)
	total := p.sharing * len(p.partitions)
	upTo := func(member int) int { return (total*member + n - 1) / n }
	for i := range p.limits {
		p.limits[i] = upTo(i+1) - upTo(i)
	}
}

// keepOwned lets members keep the partitions they have, up to the limits.
func (p *pool) keepOwned(members []Member) {
	index := make(map[ids.TopicIDPartition]int, len(p.partitions))
	for i, tp := range p.partitions {
		index[tp] = i
	}
	for i, m := range p.members {
		for _, t := range members[m].Owned {
			for _, n := range t.Partitions {
				if at, ok := index[ids.TopicIDPartition{Topic: t.Topic, Partition: n}]; ok && len(p.readers[at]) < p.sharing && len(p.own[i]) < p.limits[i] {
					p.give(at, i)
				}
			}
		}
	}
}

func (p *pool) give(partition, member int) {
	p.readers[partition] = append(p.readers[partition], member)
	p.own[member] = append(p.own[member], p.partitions[partition])
}

// assignRest assigns the remaining partitions, in turn, to the members below their limits. It begins
// with partitions that have no member, so that every partition gets at least one member.
func (p *pool) assignRest() {
	var open []int // members below their limits
	for i := range p.members {
		if len(p.own[i]) < p.limits[i] {
			open = append(open, i)
		}
	}
	next := 0
	for _, least := range []int{1, p.sharing} {
		for at := range p.partitions {
			for len(p.readers[at]) < least {
				free := p.firstWithout(at, open, next)
				if free < 0 {
					break
				}
				m := open[free]
				p.give(at, m)
				if next = free + 1; len(p.own[m]) == p.limits[m] {
					open = slices.Delete(open, free, free+1)
					next = free
				}
			}
		}
	}
}

// completeReaders gives members more than their limits, if only these members lack a partition that has too few.
func (p *pool) completeReaders() {
	all := make([]int, len(p.members))
	for i := range all {
		all[i] = i
	}
	next := 0
	for at := range p.partitions {
		for len(p.readers[at]) < p.sharing {
			next = p.firstWithout(at, all, next+1)
			p.give(at, next)
		}
	}
}

// firstWithout returns the index of the first member in the list `open` that does not have the
// partition. The search begins at the index `next`. When it reaches the end of the list, it continues
// at the start. The result is -1 if all members in the list have the partition.
func (p *pool) firstWithout(partition int, open []int, next int) int {
	for i := range open {
		at := (next + i) % len(open)
		if !slices.Contains(p.readers[partition], open[at]) {
			return at
		}
	}
	return -1
}
