package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/controller/health"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// impaired reports the brokers that are slow, stall, or lack connections. Each of gregor's brokers has this list
// from the controller, so a few of them are enough.
func (r nodeChecks) impaired(ctx context.Context, brokers []*visit, known []extensions.Impairment) {
	const witnesses = 3
	lacksList := map[int32]bool{}
	for _, n := range r.nodes {
		lacksList[int32(n.Node)] = !n.KnowsLeader
	}
	if best := slices.DeleteFunc(slices.Clone(brokers), func(v *visit) bool { return lacksList[v.broker] }); len(best) > 0 {
		brokers = best[:min(len(best), witnesses)]
	}
	lists := askEach(r.Report, brokers, func(r *Report, v *visit) []extensions.Impairment {
		all, err := v.impairments(ctx)
		r.answered(impairedCheck, err)
		return all
	})
	lists = append(lists, known, r.slowByProbes())
	named := map[ids.NodeID]bool{}
	for _, i := range slices.Concat(lists...) {
		if named[i.Broker] {
			continue
		}
		named[i.Broker] = true
		r.addAt(BrokerImpaired, atNode("broker", i.Broker), i.Problem(), i.Fix())
		if i.Stalls || i.IsSlow() {
			_, isAvoided := extensions.ImpairmentOf(known, i.Broker)
			r.markSlowBroker(int32(i.Broker), i.IsOnlySlow() && i.Slow.Part != extensions.SlowLink && !isAvoided)
		}
		if i.LacksLinks() {
			r.setSubject(int32(i.Broker))
		}
		for _, other := range slices.Concat(i.CannotReach, i.UnreachableFrom) {
			r.brokenLinks = append(r.brokenLinks, [2]int32{int32(i.Broker), int32(other)})
		}
	}
	r.longProbes(named)
	r.writeDelays(named)
}

const impairedCheck = "impaired brokers"

// impairments returns the list that the broker has from the controller.
func (v *visit) impairments(ctx context.Context) ([]extensions.Impairment, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	extensions.ImpairmentsTag.Ask(&req.UnknownTags)
	resp, err := req.RequestWith(ctx, v)
	if err != nil {
		return nil, err
	}
	all, _ := extensions.ImpairmentsTag.Get(&resp.UnknownTags)
	return all, nil
}

// markSlowBroker makes the last finding the cause of those that blame its broker, and of the timeouts at its address.
func (r *Report) markSlowBroker(id int32, answersInTime bool) {
	cause := &r.Findings[len(r.Findings)-1]
	cause.isSlowBroker, cause.answersInTime = true, answersInTime
	r.Nodes[*cause] = []int32{id}
	for _, f := range r.Findings {
		if slices.ContainsFunc(r.members, func(m member) bool { return m.id == id && m.address == f.timedOutAt }) {
			r.Nodes[f] = []int32{id}
		}
	}
}

// slowByProbes applies the controller's rule. It also finds the slow brokers that Apache Kafka
// does not name as the active controller.
func (r nodeChecks) slowByProbes() (found []extensions.Impairment) {
	var all []*extensions.Probes
	for _, n := range r.nodes {
		all = append(all, n.Probes)
	}
	for i, slow := range health.Slow(all) {
		if slow.IsSlow() {
			found = append(found, extensions.Impairment{Broker: r.nodes[i].Node, Slow: slow})
		}
	}
	return found
}

// longProbes names the lasting delays that impair no broker, and adds their brokers to `named`.
// They are notes, because they may be intended.
func (r nodeChecks) longProbes(named map[ids.NodeID]bool) {
	for probe := range extensions.Probe(len(extensions.Probes{})) {
		var brokers []ids.NodeID
		var longest int64
		for _, n := range r.nodes {
			if n.Probes != nil && probe.IsNotable(n.Probes[probe]) && !named[n.Node] {
				named[n.Node] = true
				brokers = append(brokers, n.Node)
				longest = max(longest, n.Probes[probe].Ms)
			}
		}
		if len(brokers) > 0 {
			r.note(ids.NameNodes("broker", brokers), fmt.Sprintf("the %s probe shows a lasting delay of up to %d ms", probe, longest), probe.Part().Check())
		}
	}
}

// writeDelays names the brokers for which writes wait long, although no impairment or probe explains that.
func (r nodeChecks) writeDelays(impaired map[ids.NodeID]bool) {
	const advice = "If neither large batches nor distance explain that, check the load with 'gregor top', and the network"
	ofFollowers, ofLeaders := map[ids.NodeID]int64{}, map[ids.NodeID]int64{}
	for _, n := range r.nodes {
		for id, ms := range n.SlowFollowers {
			if ms >= extensions.ReportedMs && !impaired[id] {
				ofFollowers[id] = max(ofFollowers[id], ms)
			}
		}
	}
	isNamed := func(id ids.NodeID) bool { return impaired[id] || ofFollowers[id] > 0 }
	for _, n := range r.nodes {
		for id, ms := range n.WriteDelays {
			if !isNamed(id) && !isNamed(n.Node) {
				ofLeaders[n.Node] = max(ofLeaders[n.Node], ms)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(ofFollowers)) {
		r.note(fmt.Sprintf("broker %d", id), fmt.Sprintf("writes with acks=all wait %d ms for it, far longer than for the other brokers", ofFollowers[id]), advice)
	}
	if len(ofLeaders) > 0 {
		longest := slices.Max(slices.Collect(maps.Values(ofLeaders)))
		r.note(ids.NameNodes("broker", slices.Sorted(maps.Keys(ofLeaders))), fmt.Sprintf("writes with acks=all wait up to %d ms for the followers", longest), advice)
	}
}
