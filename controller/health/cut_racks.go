package health

import (
	"cmp"
	"maps"
	"slices"
)

// cover returns members that together are an end of every link, or nil if that needs too many. There must be a link.
//
// In a large cluster, each broker uses only some of the links between two racks. When all those links fail, the
// members with the most links are in both racks, and together they outnumber the brokers of one rack.
func (g *linkGraph) cover(limit int) []int {
	ends := g.coverGreedily(limit)
	inOtherRack := func(i int) bool { return g.members[i].rack != g.members[ends[0]].rack }
	if ends == nil || slices.ContainsFunc(ends, inOtherRack) {
		if ofOneRack := g.coverWithRack(limit); ofOneRack != nil {
			return ofOneRack
		}
	}
	return ends
}

// rackLinks describes the links between one rack and the others.
type rackLinks struct {
	ends            []int
	links, impaired int
}

// coverWithRack returns the ends in a rack that has exactly one end of each link, or nil. Of two such racks it takes
// the one with more impaired brokers, so that the choice is stable.
func (g *linkGraph) coverWithRack(limit int) []int {
	racks := g.linksByRack()
	for _, r := range racks {
		if len(r.ends) == 0 { // this rack reaches all others, so the cause is not the whole cluster's load or network
			limit = max(limit, (len(g.members)-1)/2)
		}
	}
	var best rackLinks
	for _, name := range slices.Sorted(maps.Keys(racks)) {
		r := racks[name]
		isBetter := best.ends == nil || cmp.Or(r.impaired-best.impaired, len(best.ends)-len(r.ends)) >= 0
		if r.links == g.links && len(r.ends) <= limit && isBetter {
			best = r
		}
	}
	return best.ends
}

// linksByRack has an entry for each rack with a present member.
func (g *linkGraph) linksByRack() map[string]rackLinks {
	racks := map[string]rackLinks{}
	for i, m := range g.members {
		if !m.present || m.rack == "" {
			continue
		}
		r := racks[m.rack]
		for _, others := range [][]int{g.out[i], g.in[i]} {
			for _, other := range others {
				if g.members[other].rack != m.rack {
					r.links++
				}
			}
		}
		if len(g.out[i])+len(g.in[i]) > 0 {
			r.ends = append(r.ends, i)
		}
		if m.state == impaired {
			r.impaired++
		}
		racks[m.rack] = r
	}
	return racks
}
