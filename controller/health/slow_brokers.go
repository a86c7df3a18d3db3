package health

import (
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// A broker is slow if all recent samples of one probe are above four times the cluster's median plus the probe's margin. It
// stays slow while its own median is. The rule knows neither the broker's past nor its load.
//
// A broker's lowest sample is compared with the medians of the others. In a general overload, those medians have
// therefore risen seconds before the first broker could be found slow.

// Slow returns the slowness of each broker, given the probes of all. It has the same order as its argument.
func Slow(all []*extensions.Probes) []extensions.Slowness {
	medians := mediansOf(all)
	found := make([]extensions.Slowness, len(all))
	for i, own := range all {
		found[i] = medians.judge(own, false)
	}
	return found
}

// medians holds the cluster's median of each probe, in ms. Of two middle values, the lower one counts.
type medians [len(extensions.Probes{})]int64

func mediansOf(all []*extensions.Probes) (m medians) {
	values := make([]int64, 0, len(all))
	for probe := range m {
		values = values[:0]
		for _, probes := range all {
			if probes != nil && probes[probe].IsMeasured() {
				values = append(values, probes[probe].Ms)
			}
		}
		if len(values) > 0 {
			slices.Sort(values)
			m[probe] = values[(len(values)-1)/2]
		}
	}
	return m
}

// judge returns the first probe by which a broker is slow, or the zero value.
func (m medians) judge(own *extensions.Probes, wasSlow bool) extensions.Slowness {
	if own == nil {
		return extensions.Slowness{}
	}
	for i, d := range own {
		probe := extensions.Probe(i)
		limit := probe.LimitMs(m[i])
		if d.LastingMs > limit || wasSlow && d.Ms > limit {
			return extensions.Slowness{Part: probe.Part(), Ms: d.Ms, UsualMs: m[i]}
		}
	}
	return extensions.Slowness{}
}

func (c *Cluster) medians() medians {
	var all []*extensions.Probes
	for _, m := range c.members {
		if m.active {
			all = append(all, m.report.Probes)
		}
	}
	return mediansOf(all)
}

// findSlow compares the latest probes of the active members.
func (c *Cluster) findSlow(now int64) {
	var lowest medians
	mayBeSlow := func(m *member) bool { return m.active && lowest.judge(m.report.Probes, m.slow.IsSlow()).IsSlow() }
	if !slices.ContainsFunc(c.members, mayBeSlow) {
		return
	}
	room := c.mostImpaired()
	for _, m := range c.members {
		if m.active && m.beatAt == 0 {
			return // a new controller has not received the probes of all brokers yet
		}
		if m.slow.IsSlow() {
			room--
		}
	}
	medians := c.medians()
	for _, m := range c.members {
		switch found := medians.judge(m.report.Probes, m.slow.IsSlow()); {
		case !m.active || !found.IsSlow():
		case m.slow.IsSlow(): // the first figures stay, because each change of the list is sent to all brokers
			m.renewSlowness(c.Policy, now)
		case room > 0:
			room--
			m.slow = found
			m.renewSlowness(c.Policy, now)
		}
	}
}

// ReportedSlow returns the slow brokers whose slowness has no effect, sorted by id.
func (c *Cluster) ReportedSlow() (all []extensions.Impairment) {
	for _, m := range c.members {
		isImpairedAsSlow := c.Policy == AvoidSlow && m.state == impaired
		if m.slow.IsSlow() && !isImpairedAsSlow {
			all = append(all, extensions.Impairment{Broker: m.id, Slow: m.slow})
		}
	}
	return all
}
