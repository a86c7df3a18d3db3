package assignor

import (
	"encoding/binary"
	"slices"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// A partition is local for a member if it has a replica in the member's rack. A zone is a set of members for which the
// same partitions are local. If each zone gets its even part of each topic and of the total, plan.spread can always make
// its members even. So the number of local partitions depends only on how the zones divide the partitions.
//
// That division is a minimum-cost flow, whose size does not depend on the number of members:
//
//	source ─▶ class ─▶ (topic, zone) ─▶ zone ─▶ sink
//	            └─▶ topic ──▲
//
// A class contains the partitions of a topic that are local in the same zones, and were in the same zone before. It has
// edges to these zones, and reaches all others through its topic's node.
//
// A topic is small if even the smallest zone has a member for each of its partitions. No division can make such a topic
// uneven, so all small topics count as one. A group with thousands of topics therefore has a network of a few nodes.

// The costs of one partition. Each outweighs the sum of the lower ones along any path.
const (
	costMoved  = 1
	costRemote = 1 << 20
	costExtra  = 1 << 40 // makes every zone reach its lower bound
)

// zoning divides a pool among its zones.
type zoning struct {
	*network
	pool       *pool
	racks      func(ids.TopicID, int32) []string
	zones      []*pool
	zoneOfRack map[string]int32
	zoneOf     []int32 // by member
	load       []int32 // by member: its previous partitions that have not left the zone
	topicLoad  []int32 // like load, for the current topic; 0 for small topics
	left       []int32 // by topic: the partitions that were chosen to leave their zones

	// These lists have an entry for each partition of the pool, in its order.
	topicOf []int32
	owners  []int32 // the previous owner, or none
	result  []int32 // the new zone
}

// topicRoutes is the part of the network for one topic, or for all small topics.
type topicRoutes struct {
	areSmall bool
	size     int32 // partitions
	classes  []class
	byKey    map[string]int // indexes into classes
	remote   []route        // from the topic's node
}

type class struct {
	previous   int32   // a zone, or none
	local      []int32 // zones, in order
	partitions []int32 // indexes into zoning.owners
	routes     []route // the route to the previous zone comes first
}

// route is an edge that leads to a zone.
type route struct{ edge, zone int32 }

// splitByZone returns one pool for each zone. As many partitions are local as an even assignment allows. Within that
// limit, as few as possible change their zone.
func (pl *plan) splitByZone(p *pool, racks func(ids.TopicID, int32) []string) []*pool {
	hasRack := func(m int32) bool { return pl.members[m].Rack != nil }
	if racks == nil || !slices.ContainsFunc(p.members, hasRack) {
		return []*pool{p}
	}
	z := &zoning{network: newNetwork(), pool: p, racks: racks, zoneOfRack: map[string]int32{}}
	z.findZones(pl.members)
	if len(z.zones) == 1 {
		return []*pool{p}
	}
	z.load, z.topicLoad = make([]int32, len(p.members)), make([]int32, len(p.members))
	z.left = make([]int32, len(p.topics))
	totals := z.addEvenParts(p.size(), slices.Repeat([]int32{sink}, len(z.zones)))
	topics := z.classifyAll(pl.claims(p))
	for _, t := range topics {
		z.connect(t, totals)
	}
	z.solve()
	z.result = make([]int32, len(z.owners))
	for _, t := range topics {
		z.follow(t)
	}
	zones := z.result
	for _, topic := range p.topics {
		for i, number := range topic.Partitions {
			z.zones[zones[i]].add(topic.Topic, number)
		}
		zones = zones[len(topic.Partitions):]
	}
	return z.zones
}

// findZones makes a zone of each rack. The racks that store all partitions share a zone, as do those that store none.
func (z *zoning) findZones(members []Member) {
	stored := map[string]int{}
	for _, topic := range z.pool.topics {
		for _, number := range topic.Partitions {
			racks := z.racks(topic.Topic, number)
			for i, rack := range racks {
				if !slices.Contains(racks[:i], rack) {
					stored[rack]++
				}
			}
		}
	}
	type key struct {
		stored int
		rack   string
	}
	known := map[key]int32{}
	all := z.pool.size()
	for _, m := range z.pool.members {
		rack := members[m].Rack
		var k key
		if rack != nil {
			k.stored = stored[*rack]
		}
		if k.stored > 0 && k.stored < all {
			k.rack = *rack
		}
		zone, exists := known[k]
		if !exists {
			zone = int32(len(z.zones))
			known[k] = zone
			z.zones = append(z.zones, &pool{})
		}
		if k.stored > 0 {
			z.zoneOfRack[*rack] = zone
		}
		z.zones[zone].members = append(z.zones[zone].members, m)
		z.zoneOf = append(z.zoneOf, zone)
	}
}

// addEvenParts returns a new node for each zone. It passes the zone's even part of some partitions on to next[zone].
func (z *zoning) addEvenParts(partitions int, next []int32) []int32 {
	base := int32(partitions / len(z.pool.members))
	nodes := make([]int32, len(z.zones))
	for i, zone := range z.zones {
		members := int32(len(zone.members))
		nodes[i] = z.addNode()
		if base > 0 {
			z.addEdge(nodes[i], next[i], members*base, 0)
		}
		z.addEdge(nodes[i], next[i], members, costExtra)
	}
	return nodes
}

// classifyAll returns the classes of each topic. Those of the small topics come last.
func (z *zoning) classifyAll(claims [][]claim) (topics []*topicRoutes) {
	smallest := slices.MinFunc(z.zones, func(a, b *pool) int { return len(a.members) - len(b.members) })
	small := &topicRoutes{areSmall: true, byKey: map[string]int{}}
	z.owners = slices.Repeat([]int32{none}, z.pool.size())
	z.topicOf = make([]int32, 0, len(z.owners))
	for i, topic := range z.pool.topics {
		t := small
		if len(topic.Partitions) > len(smallest.members) {
			t = &topicRoutes{byKey: map[string]int{}}
			topics = append(topics, t)
		}
		for _, c := range claims[i] {
			z.owners[len(z.topicOf)+int(c.partition)] = c.member
		}
		z.classify(t, int32(i))
	}
	return append(topics, small)
}

// classify adds the partitions of the pool's next topic to the classes of t.
func (z *zoning) classify(t *topicRoutes, index int32) {
	topic := z.pool.topics[index]
	key, local := make([]byte, 0, 16), make([]int32, 0, 8)
	for _, number := range topic.Partitions {
		partition, previous := int32(len(z.topicOf)), int32(none)
		z.topicOf = append(z.topicOf, index)
		if owner := z.owners[partition]; owner != none {
			previous = z.zoneOf[owner]
			z.load[owner]++
		}
		local = local[:0]
		for _, rack := range z.racks(topic.Topic, number) {
			if zone, hasMembers := z.zoneOfRack[rack]; hasMembers {
				local = append(local, zone)
			}
		}
		slices.Sort(local)
		local = slices.Compact(local)
		key = binary.AppendVarint(key[:0], int64(previous))
		for _, zone := range local {
			key = binary.AppendVarint(key, int64(zone))
		}
		at, exists := t.byKey[string(key)]
		if !exists {
			at = len(t.classes)
			t.byKey[string(key)] = at
			t.classes = append(t.classes, class{previous: previous, local: slices.Clone(local)})
		}
		t.classes[at].partitions = append(t.classes[at].partitions, partition)
	}
	t.size += int32(len(topic.Partitions))
}

// connect adds a topic to the network. totals contains the node of each zone.
func (z *zoning) connect(t *topicRoutes, totals []int32) {
	all, parts := t.size, totals
	if !t.areSmall {
		parts = z.addEvenParts(int(all), totals)
	}
	addRoute := func(from, zone int32, cost int64) route { return route{z.addEdge(from, parts[zone], all, cost), zone} }
	topicNode := z.addNode()
	for zone := range int32(len(parts)) {
		t.remote = append(t.remote, addRoute(topicNode, zone, 0))
	}
	for i := range t.classes {
		c := &t.classes[i]
		classNode := z.addNode()
		z.addEdge(source, classNode, int32(len(c.partitions)), 0)
		z.addEdge(classNode, topicNode, all, costRemote+costMoved)
		switch {
		case slices.Contains(c.local, c.previous):
			c.routes = append(c.routes, addRoute(classNode, c.previous, 0))
		case c.previous != none:
			c.routes = append(c.routes, addRoute(classNode, c.previous, costRemote))
		}
		for _, zone := range c.local {
			if zone != c.previous {
				c.routes = append(c.routes, addRoute(classNode, zone, costMoved))
			}
		}
	}
}

// follow stores the zone to which the flow takes each partition of a topic.
func (z *zoning) follow(t *topicRoutes) {
	send := func(partitions []int32, routes []route) (rest []int32) {
		for _, r := range routes {
			n := z.flow(r.edge)
			for _, p := range partitions[:n] {
				z.result[p] = r.zone
			}
			partitions = partitions[n:]
		}
		return partitions
	}
	eachOwner := func(f func(member int32)) {
		for _, c := range t.classes {
			for _, p := range c.partitions {
				if c.previous != none && !t.areSmall {
					f(z.owners[p])
				}
			}
		}
	}
	eachOwner(func(m int32) { z.topicLoad[m]++ })
	var remote []int32
	for _, c := range t.classes {
		if c.previous != none {
			z.putLeavingLast(c.partitions, int(z.flow(c.routes[0].edge)), t.areSmall)
		}
		remote = append(remote, send(c.partitions, c.routes)...)
	}
	send(remote, t.remote)
	eachOwner(func(m int32) { z.topicLoad[m] = 0 })
}

// putLeavingLast orders the partitions of a class, of which the first `staying` remain in their zone. The others are taken
// from the most loaded owners, and from different topics, so that few partitions must also move within a zone.
func (z *zoning) putLeavingLast(partitions []int32, staying int, areSmall bool) {
	if staying == len(partitions) {
		return
	}
	owned := map[int32][]int32{}
	var owners loads // the most loaded comes first
	for _, p := range partitions {
		m := z.owners[p]
		if owned[m] == nil {
			owners.push(loaded{-z.topicLoad[m], -z.load[m], m})
		}
		owned[m] = append(owned[m], p)
	}
	var leaving []int32
	for len(leaving) < len(partitions)-staying {
		m := owners.pop().member
		list := owned[m]
		i := len(list) - 1
		if areSmall {
			i = z.leastLeftTopic(list)
		} else {
			z.topicLoad[m]--
		}
		z.load[m]--
		z.left[z.topicOf[list[i]]]++
		leaving = append(leaving, list[i])
		list[i] = list[len(list)-1]
		if owned[m] = list[:len(list)-1]; len(list) > 1 {
			owners.push(loaded{-z.topicLoad[m], -z.load[m], m})
		}
	}
	for _, o := range owners {
		partitions = partitions[copy(partitions, owned[o.member]):]
	}
	copy(partitions, leaving)
}

// leastLeftTopic returns the index of a partition whose topic has lost few partitions to other zones. It examines only
// the end of a long list.
func (z *zoning) leastLeftTopic(partitions []int32) int {
	const examined = 64
	best := len(partitions) - 1
	for i := best - 1; i >= max(len(partitions)-examined, 0); i-- {
		if z.left[z.topicOf[partitions[i]]] < z.left[z.topicOf[partitions[best]]] {
			best = i
		}
	}
	return best
}
