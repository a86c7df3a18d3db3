package health

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/internal/invariant"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Each heartbeat names the brokers to which its sender cannot connect (broken links), and those to which a connection
// is late (pending links). This detector blames a few brokers that together are an end of every broken link.
//
// Invariants, after findBrokenLinks:
//   - A link counts for the blame only if both ends are present, and the report names the current epoch of the other end.
//   - Either each such broken link is in the blame of exactly one of its ends, or no broker is blamed.
//   - At most mostImpaired brokers are blamed. cut_racks.go may allow more of one rack, but less than half of all.
//   - Pending links blame no broker. They only show an outage early: when many links fail, their reports arrive one
//     after another, and the first ones would single out a broker.
//   - During an outage, and for a session plus recoveryTime after it, blame impairs no further broker.
//
// The number of links grows with the square of the brokers, so three results are cached. Each has a flag, and code
// that changes an input must clear that flag:
//
//	flag                   result          inputs
//	reportedLinks.current  its field `to`  that part of the member's report; the registrations
//	links.current          blame, outage   both parts of all reports; the registrations; presence; states
//	unreachableIsCurrent   unreachable     the broken links of all reports; the registrations; states
//
// takeLinks does that for reports, updateMembers for registrations, findBrokenLinks for presence, and setState for
// states. Clearing a flag needlessly costs only time. The model in model_test.go caches nothing.
//
// There are no locks and no writes. Cluster keeps the maps of a report, so the caller must not change them.

// brokenLinks is what the reports say about the links of one member.
type brokenLinks struct {
	// present is false while the broker is not active, stalls or is overdue, and for a session after a heartbeat that
	// was late or found it fenced. Its absence explains its links, and reports about it may be outdated.
	present         bool
	broken, pending reportedLinks
	blame           *extensions.Impairment // the broken links that this broker explains, or nil
	unreachable     bool                   // an active broker that is not impaired cannot connect to this one
}

// takeLinks compares a member's next report with its former one.
func (c *Cluster) takeLinks(m *member, next *extensions.HealthReport) {
	if m.broken.update(m.report.Unreachable, next.Unreachable) {
		c.links.invalidate()
	}
	if m.pending.update(m.report.Pending, next.Pending) {
		c.links.current = false
	}
}

// findBrokenLinks sets verdict.lacksLinks of all members.
func (c *Cluster) findBrokenLinks(now int64) {
	for _, m := range c.members {
		present := m.active && !m.stalls && !m.overdue(now) && now-m.absentAt > m.sessionMs
		if present != m.present {
			m.present = present
			c.links.current = false
		}
	}
	if !c.links.current {
		c.examineLinks()
	}
	if c.links.outage {
		c.outageAt = now
	}
	for _, m := range c.members {
		mayRecover := m.state != impaired && c.outageAt > 0 && now-c.outageAt <= m.sessionMs+recoveryTime
		m.lacksLinks = m.blame != nil && !mayRecover
		// The DNS name of a restarted broker may still lead to its old address, which must not cost it a probation.
		if m.lacksLinks && m.reached {
			m.renew(now)
		}
	}
}

// linkFindings holds the cached results that concern all members.
type linkFindings struct {
	// outage is set if a link is broken, and too many brokers have broken or pending links to blame any of them.
	outage bool

	current, unreachableIsCurrent bool
}

// invalidate clears both flags.
func (f *linkFindings) invalidate() { f.current, f.unreachableIsCurrent = false, false }

// reportedLinks caches the indexes of the members that one part of a report names, in ascending order.
type reportedLinks struct {
	current bool
	to      []int
}

// update takes that part of the former and of the new report, and reports whether they differ.
func (r *reportedLinks) update(before, after map[ids.NodeID]int64) (changed bool) {
	changed = !maps.Equal(before, after)
	r.current = r.current && !changed
	return changed
}

// resolve returns the other members that a part of m's report names with their current epochs.
func (c *Cluster) resolve(m *member, r *reportedLinks, part map[ids.NodeID]int64) []int {
	if !r.current {
		r.current, r.to = true, r.to[:0]
		for id, epoch := range part {
			if o := c.byID[id]; o != nil && o != m && o.epoch == epoch {
				r.to = append(r.to, o.index)
			}
		}
		slices.Sort(r.to)
	}
	return r.to
}

// examineLinks sets c.links and the blame of each member.
func (c *Cluster) examineLinks() {
	c.links.current, c.links.outage = true, false
	g := &c.graph
	g.reset(c.members)
	for _, m := range c.members {
		m.blame = nil
		if m.present {
			g.add(m.index, c.resolve(m, &m.broken, m.report.Unreachable))
		}
	}
	broken := g.links
	if broken == 0 {
		return
	}
	ends := g.cover(c.mostImpaired())
	if ends != nil {
		g.blame(ends)
	}
	for _, m := range c.members {
		if m.present {
			g.add(m.index, c.resolve(m, &m.pending, m.report.Pending))
		}
	}
	if g.links > broken {
		ends = g.cover(c.mostImpaired())
	}
	c.links.outage = ends == nil
}

// markUnreachable sets member.unreachable.
func (c *Cluster) markUnreachable() {
	if c.links.unreachableIsCurrent {
		return
	}
	c.links.unreachableIsCurrent = true
	for _, m := range c.members {
		m.unreachable = false
	}
	for _, m := range c.members {
		if m.active && m.state != impaired {
			for _, to := range c.resolve(m, &m.broken, m.report.Unreachable) {
				c.members[to].unreachable = true
			}
		}
	}
}

// linkGraph is the directed graph of the failing links. It identifies a member by its index in Cluster.members.
type linkGraph struct {
	members []*member
	out, in [][]int
	links   int
}

// reset removes all links, and keeps their memory.
func (g *linkGraph) reset(members []*member) {
	if len(members) != len(g.members) {
		g.out, g.in = make([][]int, len(members)), make([][]int, len(members))
	}
	g.members, g.links = members, 0
	for i := range members {
		g.out[i], g.in[i] = g.out[i][:0], g.in[i][:0]
	}
}

func (g *linkGraph) add(from int, others []int) {
	for _, to := range others {
		if g.members[to].present {
			g.link(from, to)
		}
	}
}

func (g *linkGraph) link(from, to int) {
	g.out[from] = append(g.out[from], to)
	g.in[to] = append(g.in[to], from)
	g.links++
}

// coverGreedily is like cover, and always takes the member with the most uncovered links. The remaining brokers reach
// each other, which coordinators and leaders need. A tie goes to an impaired member, so that the choice is stable, then
// to the one with more incoming links, and then to the higher id.
func (g *linkGraph) coverGreedily(limit int) (ends []int) {
	all, incoming := make([]int, len(g.members)), make([]int, len(g.members)) // links that are not covered yet
	for i := range all {
		all[i], incoming[i] = len(g.out[i])+len(g.in[i]), len(g.in[i])
	}
	winsTie := func(a, b int) bool {
		if isImpaired := g.members[a].state == impaired; isImpaired != (g.members[b].state == impaired) {
			return isImpaired
		}
		return incoming[a] >= incoming[b]
	}
	for left := g.links; left > 0; {
		if len(ends) == limit {
			return nil
		}
		worst := 0
		for i, n := range all {
			if n > all[worst] || n == all[worst] && winsTie(i, worst) {
				worst = i
			}
		}
		invariant.Check(all[worst] > 0, "links are left to cover, but no member has one")
		ends = append(ends, worst)
		left -= all[worst]
		all[worst] = 0
		for _, to := range g.out[worst] {
			all[to]--
			incoming[to]--
		}
		for _, from := range g.in[worst] {
			all[from]--
		}
	}
	return ends
}

// blame attributes each link to the first of the given members that is one of its ends.
func (g *linkGraph) blame(ends []int) {
	notBlamed := func(others []int) []ids.NodeID {
		found := make([]ids.NodeID, 0, len(others))
		for _, i := range others {
			if o := g.members[i]; o.blame == nil {
				found = append(found, o.id)
			}
		}
		return found
	}
	for _, i := range ends {
		m := g.members[i]
		m.blame = &extensions.Impairment{Broker: m.id, CannotReach: notBlamed(g.out[i]), UnreachableFrom: notBlamed(g.in[i])}
	}
}
