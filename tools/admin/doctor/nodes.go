package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/internal/parallel"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

const nodesCheck = "settings and background work of the nodes"

const hiddenTopics = "some topics"

// MayLackTopics reports whether the cluster may have topics that the client is not allowed to see.
func (r *Report) MayLackTopics() bool {
	return slices.Contains(r.Forbidden, hiddenTopics) || slices.Contains(r.Forbidden, nodesCheck)
}

type nodeReport = extensions.NodeReport

func nameOf(n nodeReport) string { return nodeName(n.Node, n.Broker) }

func nodeName(id ids.NodeID, isBroker bool) string { return atNode(roleName(isBroker), id).name }

func roleName(isBroker bool) string {
	if isBroker {
		return "broker"
	}
	return "controller"
}

// nameList returns the names of nodes. It shortens a long list.
func nameList(names []string) string {
	const shown = 6
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
	}
	return strings.Join(names, ", ")
}

// groups collects names by something that they share, in the order of their first appearance.
type groups[K comparable] struct {
	keys  []K
	names map[K][]string
	nodes map[K][]int32 // of addNode
}

func (g *groups[K]) add(key K, name string) {
	if g.names == nil {
		g.names, g.nodes = map[K][]string{}, map[K][]int32{}
	}
	if g.names[key] == nil {
		g.keys = append(g.keys, key)
	}
	g.names[key] = append(g.names[key], name)
}

func (g *groups[K]) addNode(key K, n nodeReport) {
	g.add(key, nameOf(n))
	g.nodes[key] = append(g.nodes[key], int32(n.Node))
}

func (g *groups[K]) location(key K) location { return location{nameList(g.names[key]), g.nodes[key]} }

// askNodes returns the reports of the brokers, and those of the controllers, which the brokers relay.
func (r *Report) askNodes(ctx context.Context, brokers []*visit) (nodes []nodeReport) {
	wanted := extensions.ReportRequest{Keys: comparedKeys(), Voters: r.controllerIDs}
	answers, errs := make([]extensions.Services, len(brokers)), make([]error, len(brokers))
	parallel.For(len(brokers), len(brokers), func(i int) {
		answers[i], _, errs[i] = extensions.GetReport.Send(ctx, brokers[i].Request, wanted)
		if access := brokers[i].access; answers[i].Peer == nil && access != nil { // the call was not sent
			answers[i].Peer = &extensions.PeerCheck{Node: ids.NodeID(access.Broker)}
		}
	})
	var allowing, foreign []string
	var forbidding []nodeReport
	var withoutReport []*visit
	for i, v := range brokers {
		name := nodeName(ids.NodeID(v.broker), true)
		switch a := answers[i]; {
		case a.Peer != nil && int32(a.Peer.Node) != v.broker:
			r.addAt(AdvertisedAddress, atNode("broker", v.broker).advertising(v.address),
				fmt.Sprintf("broker %d answers there", a.Peer.Node), "Correct advertised.listeners of the broker")
		case errors.Is(errs[i], kerr.ClusterAuthorizationFailed):
			forbidding = append(forbidding, nodeReport{Node: ids.NodeID(v.broker), Broker: true})
			r.Forbidden = append(r.Forbidden, nodesCheck)
		case !r.answered(nodesCheck, errs[i]):
		case len(a.Reports) == 0:
			foreign = append(foreign, name)
			withoutReport = append(withoutReport, v)
		default:
			allowing = append(allowing, name)
			nodes = append(nodes, a.Reports[0])
		}
	}
	nodes = append(nodes, askEach(r, withoutReport, func(own *Report, v *visit) nodeReport {
		return own.describedBroker(ctx, v, r.controllerIDs)
	})...)
	if len(foreign) > 0 {
		r.skip("super users, links, other listeners and background work of "+nameList(foreign), notReported)
	}
	if len(forbidding) > 0 && len(allowing) > 0 {
		r.addAt(SettingsDiffer, locationOf(forbidding...),
			"this client may not describe the settings there, but may on "+nameList(allowing),
			"Give all nodes the same authorizer.class.name, super.users and allow.everyone.if.no.acl.found")
	}
	if slices.ContainsFunc(nodes, func(n nodeReport) bool { return n.HidesTopics }) {
		r.Forbidden = append(r.Forbidden, hiddenTopics)
	}
	if len(nodes) == 0 {
		return nil
	}
	nodes = append(nodes, r.askControllers(ctx, brokers, nodes, wanted)...)
	slices.SortFunc(nodes, func(a, b nodeReport) int { return cmp.Compare(a.Node, b.Node) })
	return nodes
}

const notReported = "Apache Kafka does not report this"

// describedBroker returns the part of a report that Kafka's DescribeConfigs provides.
func (r *Report) describedBroker(ctx context.Context, v *visit, controllers []ids.NodeID) nodeReport {
	keys := slices.DeleteFunc(comparedKeys(), func(key string) bool {
		return key == superUsers || key == allowEveryone || strings.HasPrefix(key, "gregor.")
	})
	id := ids.NodeID(v.broker)
	settings := r.brokerConfigs(ctx, v, nodesCheck, keys...)
	for _, key := range names(prop.AuthorizerClassName, prop.BrokerRack) {
		if _, isSet := settings[key]; !isSet && settings != nil { // the response has null
			settings[key] = ""
		}
	}
	return nodeReport{Node: id, Broker: true, Controller: slices.Contains(controllers, id), Settings: settings}
}

// askControllers gets the report of each controller that is not among the known nodes from the first broker that reaches it.
func (r *Report) askControllers(ctx context.Context, brokers []*visit, known []nodeReport, wanted extensions.ReportRequest) (out []nodeReport) {
	asked, reasons := map[ids.NodeID]bool{}, map[ids.NodeID]string{}
	for _, n := range known {
		asked[n.Node] = true
	}
	for _, n := range known {
		wanted.Relay = nil
		for _, l := range n.Links {
			switch {
			case l.ToBroker || l.To == ids.NoNode || asked[l.To]:
			case l.Error != "":
				reasons[l.To] = fmt.Sprintf("%s cannot ask it: %s", nameOf(n), l.Error)
			default:
				asked[l.To], reasons[l.To] = true, "no report has arrived; "+notReported
				wanted.Relay = append(wanted.Relay, l.To)
			}
		}
		i := slices.IndexFunc(brokers, func(v *visit) bool { return v.broker == int32(n.Node) })
		if i >= 0 && len(wanted.Relay) > 0 {
			answer, _, err := extensions.GetReport.Send(ctx, brokers[i].Request, wanted)
			r.answered(nodesCheck, err)
			out = append(out, answer.Reports...)
		}
	}
	var missing groups[string]
	for _, id := range r.controllerIDs {
		if !hasNode(known, id) && !hasNode(out, id) {
			missing.add(cmp.Or(reasons[id], "no broker can relay the request"), nodeName(id, false))
		}
	}
	for _, reason := range missing.keys {
		r.skip("settings, certificates and background work of "+nameList(missing.names[reason]), reason)
	}
	return out
}

func hasNode(nodes []nodeReport, id ids.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n nodeReport) bool { return n.Node == id })
}

// nodeChecks are the checks that read the nodes' own reports.
type nodeChecks struct {
	*Report
	nodes []nodeReport
	now   time.Time
}

// fallbacks is a check. It adds notes, because the node works, and its sandbox may be deliberate.
func (r nodeChecks) fallbacks() {
	for _, n := range r.nodes {
		for _, f := range n.Fallbacks {
			r.note(nameOf(n), f.Effect+": "+oneLine(f.Error), f.Fix)
		}
	}
}

func (r nodeChecks) backgroundWork() { r.stalledWork(r.has(NoController, NoLeader, UnderMinISR)) }

// stalledWork adds only a note for work that needs the cluster, if a part of the cluster is down.
func (r nodeChecks) stalledWork(isDown bool) {
	for _, n := range r.nodes {
		for _, w := range n.Stalled {
			problem := w.Problem + ": " + oneLine(w.Error)
			if w.NeedsCluster && isDown {
				r.note(nameOf(n), problem, "Fix the findings first")
				continue
			}
			r.addAt(WorkStalled, locationOf(n), problem, w.Fix)
			if w.NeedsCluster {
				r.setSubject(int32(n.Node))
			}
		}
	}
}

func oneLine(text string) string {
	return strings.TrimSuffix(strings.ReplaceAll(text, "\n", "; "), ".")
}
