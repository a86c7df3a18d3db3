package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/human"
)

const cutFix = "Repair the network between the racks: its routes and firewalls"

// rackOutages is a check that finds the common cause of the findings about all brokers of a rack.
func (e *examination) rackOutages(ctx context.Context) {
	racks := map[string][]member{}
	for _, m := range e.members {
		if m.rack != "" {
			racks[m.rack] = append(racks[m.rack], m)
		}
	}
	if len(racks) < 2 {
		return
	}
	// The finding about a rack's only broker says more than one about the rack.
	maps.DeleteFunc(racks, func(_ string, brokers []member) bool { return len(brokers) < 2 })
	for _, rack := range slices.Sorted(maps.Keys(racks)) {
		if !slices.ContainsFunc(racks[rack], e.serves) {
			e.absentRack(ctx, rack, racks[rack])
			delete(racks, rack)
		}
	}
	if len(racks) > 1 && e.has(BrokerImpaired, NodeUnreachable, UnderReplicated) {
		e.askForBrokenLinks(ctx)
		e.cutRacks(racks)
	}
}

func (e *examination) serves(m member) bool {
	return !m.isFenced && e.answers[m.id]
}

// absentRack reports a rack in which no broker serves clients.
func (e *examination) absentRack(ctx context.Context, rack string, brokers []member) {
	var numbers []int32
	for _, m := range brokers {
		numbers = append(numbers, m.id)
	}
	all := fmt.Sprintf("its %d brokers (%s)", len(brokers), human.Some(numbers))
	f := Finding{State: RackDown, Where: "rack " + rack, Problem: all + " are down",
		Fix: "Start them, or repair the rack's power or network; until then, stop no node of another rack"}
	unfenced := slices.IndexFunc(e.Findings, func(f Finding) bool {
		id, ok := e.subjects[f]
		return ok && f.State == AdvertisedAddress && slices.Contains(numbers, id)
	})
	switch {
	case unfenced >= 0:
		example := e.Findings[unfenced]
		f.Problem = fmt.Sprintf("this client fails to connect to %s; for example, %s: %s", all, example.Where, example.Problem)
		f.Fix = example.Fix
	case e.mostAnswer(ctx, brokers):
		f.State, f.Fix = RackCut, cutFix
		f.Problem = all + " are running, but fenced, because they cannot reach the active controller"
		if other := e.racks[e.activeController]; other != "" {
			f.Problem += " in rack " + other
		}
	}
	e.addOutage(f, rack)
}

// mostAnswer reports whether most of some fenced brokers still accept clients. It waits only briefly.
func (e *examination) mostAnswer(ctx context.Context, brokers []member) bool {
	d := new(*e.dialer)
	d.Timeout /= 5
	answers := make([]bool, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) {
		if v, err := connect(ctx, d, brokers[i].address); err == nil {
			answers[i] = v.cluster == e.Cluster
			v.nc.Close()
		}
	})
	return 2*len(slices.DeleteFunc(answers, func(ok bool) bool { return !ok })) > len(brokers)
}

// askForBrokenLinks completes the links of the impaired brokers. The controller names none if too many links fail.
func (e *examination) askForBrokenLinks(ctx context.Context) {
	statuses := askEach(e.Report, e.answering, func(r *Report, v *visit) []extensions.NodeStatus {
		answer, _, err := extensions.GetStatus.Send(ctx, v.Request, extensions.StatusRequest{})
		r.answered("links between racks", err)
		return answer.Statuses
	})
	for _, s := range slices.Concat(statuses...) {
		for to := range s.Unreached {
			e.brokenLinks = append(e.brokenLinks, [2]int32{int32(s.Node), int32(to)})
		}
	}
}

// cutRacks reports the racks between which connections fail. A rack that is cut from several others has one finding.
func (e *examination) cutRacks(racks map[string][]member) {
	var working [][2]int32
	for _, n := range e.nodes {
		for _, l := range n.Links {
			switch pair := [2]int32{int32(n.Node), int32(l.To)}; {
			case !l.ToBroker || l.Refused:
			case l.Error == "":
				working = append(working, pair)
			default:
				e.brokenLinks = append(e.brokenLinks, pair)
			}
		}
	}
	cuts := findCuts(racks, e.brokenLinks, working)
	names := slices.Sorted(maps.Keys(cuts))
	slices.SortStableFunc(names, func(a, b string) int { return len(cuts[b]) - len(cuts[a]) })
	for i, rack := range names {
		others := slices.DeleteFunc(cuts[rack], func(other string) bool { return slices.Contains(names[:i], other) })
		if len(others) == 0 {
			continue
		}
		slices.Sort(others)
		problem := "connections fail between its brokers and those of rack " + strings.Join(others, " and of rack ")
		e.addOutage(Finding{State: RackCut, Where: "rack " + rack, Problem: problem, Fix: cutFix}, append(others, rack)...)
	}
}

// findCuts maps each rack to those from which it is cut: on both sides, most brokers lack a link to the other side.
// Idle brokers use few links, so two on each side are enough if no link between the racks is known to work.
// A broker that also lacks a link within its rack has a problem of its own, and does not count.
func findCuts(racks map[string][]member, broken, working [][2]int32) map[string][]string {
	rackOf, running := map[int32]string{}, map[string]int{}
	for rack, brokers := range racks {
		for _, m := range brokers {
			if !m.isFenced {
				rackOf[m.id] = rack
				running[rack]++
			}
		}
	}
	isFaulty := map[int32]bool{}
	for _, l := range broken {
		if rackOf[l[0]] == rackOf[l[1]] {
			isFaulty[l[0]], isFaulty[l[1]] = true, true
		}
	}
	type side struct{ own, other string }
	ends := map[side]map[int32]bool{}
	for _, l := range broken {
		if isFaulty[l[0]] || isFaulty[l[1]] || rackOf[l[0]] == "" || rackOf[l[1]] == "" {
			continue
		}
		for i, id := range l {
			s := side{rackOf[id], rackOf[l[1-i]]}
			if ends[s] == nil {
				ends[s] = map[int32]bool{}
			}
			ends[s][id] = true
		}
	}
	cuts := map[string][]string{}
	works := map[side]bool{}
	for _, l := range working {
		a, b := rackOf[l[0]], rackOf[l[1]]
		works[side{a, b}], works[side{b, a}] = true, true
	}
	isCut := func(s side) bool { return 2*len(ends[s]) > running[s.own] || (len(ends[s]) >= 2 && !works[s]) }
	for s := range ends {
		if isCut(s) && isCut(side{s.other, s.own}) {
			cuts[s.own] = append(cuts[s.own], s.other)
		}
	}
	return cuts
}

// addOutage adds a finding that blames the nodes of some racks, and marks the findings that it replaces. These remain
// in the report, because scripts look for their states.
func (e *examination) addOutage(outage Finding, racks ...string) {
	var nodes []int32
	var addresses []string
	isAbsent := len(racks) == 1
	for _, m := range e.members {
		if slices.Contains(racks, m.rack) && (isAbsent || e.serves(m)) {
			nodes = append(nodes, m.id)
			addresses = append(addresses, m.address)
		}
	}
	nodes = append(nodes, e.votersIn(racks, isAbsent)...)
	for i, f := range e.Findings {
		subject, hasSubject := e.subjects[f]
		isOfBootstrap := (f.State == NoConnection || f.State == BrokerImpaired) && slices.Contains(addresses, f.Where)
		isFromInside := isAbsent && e.senders[f] != nil && len(without(e.senders[f], nodes)) == 0
		if isOfBootstrap || isFromInside || (hasSubject && slices.Contains(nodes, subject)) {
			e.Findings[i].PartOf = outage.Where
			e.Nodes[e.Findings[i]] = e.Nodes[f]
		}
	}
	e.add(outage.State, outage.Where, outage.Problem, outage.Fix, nodes...)
}

// votersIn returns the voters in some racks. A controller that is down cannot name its rack, so it may be in an absent one.
func (e *examination) votersIn(racks []string, isAbsent bool) (voters []int32) {
	for _, v := range e.voterStates {
		if rack := e.racks[v.ID]; slices.Contains(racks, rack) || (rack == "" && v.IsDown && isAbsent) {
			voters = append(voters, v.ID)
		}
	}
	return voters
}
