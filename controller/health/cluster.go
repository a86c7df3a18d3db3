package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Cluster holds what the heartbeats show about all brokers. It is not safe for concurrent use.
type Cluster struct {
	// Policy may be changed at any time, and takes effect in the next Observe.
	Policy Policy

	sessionOf func(*image.Broker) int64
	members   []*member // sorted by id
	byID      map[ids.NodeID]*member
	membersOf *image.Cluster // the registrations in members
	impaired  *extensions.ImpairmentList

	links    linkFindings
	graph    linkGraph
	outageAt int64 // the latest time at which links.outage was set, in ms
}

// member is one process of a broker. Each heartbeat compares the times of all members with the clock, so that needs no
// lookup and no allocation.
type member struct {
	registration
	arrivals
	brokenLinks
	connections
	verdict

	report    extensions.HealthReport // of the latest heartbeat
	hasExited bool
	// hasSteppedDown is set at the heartbeat after the one at which an impaired broker has offered all its partitions. A
	// broker waits for each response, and so for the commit of those elections.
	hasSteppedDown bool
	passedOver     bool // see PassesOver
}

// registration is what the metadata says about a member.
type registration struct {
	id               ids.NodeID
	index            int // in Cluster.members
	incarnation      ids.UUID
	epoch, sessionMs int64
	fenced, active   bool
	rack             string
}

// New returns a Cluster of healthy brokers. Its argument returns the length of a broker's session in ms.
func New(sessionOf func(*image.Broker) int64) *Cluster {
	return &Cluster{sessionOf: sessionOf, impaired: new(extensions.ImpairmentList)}
}

// updateMembers follows the registrations. A new process of a broker begins as a healthy one.
func (c *Cluster) updateMembers(brokers *image.Cluster) {
	if c.membersOf == brokers {
		return
	}
	former := c.byID
	c.membersOf, c.members = brokers, nil
	c.links.invalidate()
	c.byID = make(map[ids.NodeID]*member, brokers.Brokers())
	brokers.EachBroker(func(b *image.Broker) bool {
		m := former[b.ID]
		if m == nil || m.incarnation != b.Incarnation {
			m = new(member)
		}
		m.registration = registration{id: b.ID, incarnation: b.Incarnation, epoch: b.Epoch, sessionMs: c.sessionOf(b), fenced: b.Fenced, active: b.Active()}
		if b.Rack != nil {
			m.rack = *b.Rack
		}
		m.brokenLinks = brokenLinks{}
		c.byID[b.ID] = m
		c.members = append(c.members, m)
		return true
	})
	slices.SortFunc(c.members, func(a, b *member) int { return cmp.Compare(a.id, b.id) })
	for i, m := range c.members {
		m.index = i
	}
}

// Changes is the result of Observe.
type Changes struct {
	// Recovered means that a broker may now get its preferred partitions back.
	Recovered bool
	// Warnings has a log line for each broker that has just been found to be slow, or to stall.
	Warnings []string
}

// Observe takes the report in a heartbeat, which may be empty, and updates the states of all brokers. It is called before the
// decision on that heartbeat.
func (c *Cluster) Observe(brokers *image.Cluster, id ids.NodeID, epoch int64, report extensions.HealthReport, now int64) (out Changes) {
	c.updateMembers(brokers)
	own := c.byID[id]
	if own == nil || own.epoch != epoch {
		return out
	}
	if own.beatAt == 0 && report.Slow.IsSlow() {
		own.slow = report.Slow
		own.renewSlowness(c.Policy, now)
		if c.Policy == AvoidSlow {
			c.setState(own, impaired)
		}
	}
	c.findStall(own, now)
	out.Recovered = slices.ContainsFunc(own.report.KeptTopics, func(t ids.TopicID) bool { return !slices.Contains(report.KeptTopics, t) })
	c.takeLinks(own, &report)
	offersAll := func(r *extensions.HealthReport) bool { return r.Known == c.impaired.Digest() && len(r.KeptTopics) == 0 }
	own.hasSteppedDown = own.state == impaired && offersAll(&own.report) && offersAll(&report)
	own.report, own.hasExited = report, false
	c.findBrokenLinks(now)
	c.findSlow(now)
	out.Warnings = c.stepAll(now)
	c.listImpaired()
	c.markUnreachable()
	for _, m := range c.members {
		c.checkConnections(m)
		was := m.passedOver
		m.passedOver = m.isAvoided() || !m.reached || m.unreachable || m.overdue(now)
		out.Recovered = out.Recovered || was && !m.passedOver
	}
	return out
}

// Exited records that the process of a broker has ended.
func (c *Cluster) Exited(id ids.NodeID) {
	if m := c.byID[id]; m != nil {
		m.hasExited = true
	}
}

func (c *Cluster) stepAll(now int64) (warnings []string) {
	lacksProbes := func(m *member) bool { return m.active && m.report.Probes == nil }
	isMixed := slices.ContainsFunc(c.members, lacksProbes)
	for _, m := range c.members {
		next := m.step(c.Policy, isMixed, now)
		if next == m.state {
			continue
		}
		c.setState(m, next)
		if hasSymptom := m.stalls || m.slow.IsSlow(); hasSymptom && m.state != onProbation {
			warnings = append(warnings, m.warning(c.Policy))
		}
	}
	return warnings
}

// setState is the only function that changes the state of a member, on which the cached findings about links depend.
func (c *Cluster) setState(m *member, s state) {
	m.state = s
	c.links.invalidate()
}

// reportedBecause says for each policy why a reported broker keeps its leaderships.
var reportedBecause = map[Policy]string{
	AvoidStalling: "with gregor.slow.broker.action=act-on-stall",
	AvoidSlow:     "while a broker sends no probes",
	OnlyReport:    "with gregor.slow.broker.action=report",
}

func (m *member) warning(p Policy) string {
	effect, i := "is impaired", m.impairment(p)
	if m.state == reported {
		effect = fmt.Sprintf("needs attention (it keeps its leaderships %s)", reportedBecause[p])
		i.Slow = m.slow
	}
	problem := i.Problem()
	if gap := func(n int) int64 { return m.late[n].to - m.late[n].from }; m.stalls {
		problem += fmt.Sprintf(": heartbeats came after %d, %d and %d ms instead of %d ms", gap(0), gap(1), gap(2), m.report.IntervalMs)
	}
	return fmt.Sprintf("Broker %d %s, because %s. %s", m.id, effect, problem, i.Fix())
}

// impairment leaves out slowness that is only reported, because brokers act on the result.
func (m *member) impairment(p Policy) extensions.Impairment {
	i := extensions.Impairment{Broker: m.id, Stalls: m.stalls}
	if !m.stalls && m.blame != nil {
		i = *m.blame
	}
	if p == AvoidSlow {
		i.Slow = m.slow
	}
	return i
}

// listImpaired updates c.impaired. It keeps a list that has not changed, because that list may be encoded already.
func (c *Cluster) listImpaired() {
	if c.isListCurrent() {
		return
	}
	c.impaired = new(extensions.ImpairmentList)
	for _, m := range c.members {
		if m.state == impaired {
			c.impaired.All = append(c.impaired.All, m.impairment(c.Policy))
		}
	}
}

func (c *Cluster) isListCurrent() bool {
	rest := c.impaired.All
	for _, m := range c.members {
		if m.state != impaired {
			continue
		}
		if len(rest) == 0 || !sameImpairment(rest[0], m.impairment(c.Policy)) {
			return false
		}
		rest = rest[1:]
	}
	return len(rest) == 0
}

func sameImpairment(a, b extensions.Impairment) bool {
	sameLinks := slices.Equal(a.CannotReach, b.CannotReach) && slices.Equal(a.UnreachableFrom, b.UnreachableFrom)
	return a.Broker == b.Broker && a.Stalls == b.Stalls && a.Slow == b.Slow && sameLinks
}

// mostImpaired is the number of brokers that may be impaired in the same way. A third is rounded to the nearest number,
// so that it covers the smaller one of any two of three zones.
func (c *Cluster) mostImpaired() int { return max(1, (len(c.members)+1)/3) }

// Impaired returns the impaired brokers, sorted by id.
func (c *Cluster) Impaired() *extensions.ImpairmentList { return c.impaired }

// Report returns the latest report of a broker, or an empty one.
func (c *Cluster) Report(id ids.NodeID) extensions.HealthReport {
	if m := c.byID[id]; m != nil {
		return m.report
	}
	return extensions.HealthReport{}
}

// PassesOver reports whether a broker must not get its preferred partitions back yet.
func (c *Cluster) PassesOver(id ids.NodeID) bool {
	m := c.byID[id]
	return m != nil && m.passedOver
}

// MayTakeOver reports whether a broker is a better leader than an impaired one, even if it is passed over.
func (c *Cluster) MayTakeOver(id ids.NodeID, now int64) bool {
	m := c.byID[id]
	if m == nil || m.state == impaired || m.overdue(now) {
		return false
	}
	return m.state != onProbation || now-m.evidenceAt > lastResortAfter
}
