package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// links is a check that reports the new connections between nodes that have failed. Nodes that fail at the same address
// in the same way share a finding.
func (r *Report) links(nodes []nodeReport) {
	var failed groups[extensions.Link]
	errs := map[extensions.Link]string{}
	for _, n := range nodes {
		for _, l := range n.Links {
			isExpiry := l.ExpiredAt != 0 && l.To != ids.NoNode // the check of the certificates reports it
			if l.Error == "" || isExpiry || (!l.Refused && r.explainsSilence(n, l, nodes)) {
				continue
			}
			text := l.Error
			l.Error, l.Bootstrap = "", false // the text may contain the client's port
			failed.add(l, nameOf(n))
			errs[l] = oneLine(text)
		}
	}
	for _, l := range failed.keys {
		from, to := nameList(failed.names[l]), nodeName(l.To, l.ToBroker)
		if l.To == ids.NoNode {
			if len(r.voterIDs) > 0 { // no voter advertises the address, so bootstrapServers judges it
				continue
			}
			to = "a controller"
		}
		problem := fmt.Sprintf("new connections to %s (%s://%s) fail: %s", to, l.Listener, l.Address, errs[l])
		switch {
		case l.Denied != "":
			r.add(NodeRefused, to, fmt.Sprintf("it refuses the requests of %s, because %s", from, errs[l]),
				fmt.Sprintf("Add %s to super.users in its file and restart it, or correct the login of the refused nodes", l.Denied))
		case l.Refused:
			r.add(NodeRefused, from, problem, "Compare the files of both nodes; connections that are already open may hide the problem until a restart")
		default:
			r.add(NodeUnreachable, from, problem, fmt.Sprintf("Check that %s runs, its listeners and advertised.listeners, and the firewalls", to))
		}
	}
}

// explainsSilence reports whether another finding says why a node does not answer on a link.
func (r *Report) explainsSilence(from nodeReport, l extensions.Link, nodes []nodeReport) bool {
	if from.Broker && r.has(BrokerImpaired) {
		return true
	}
	if l.ToBroker {
		return !hasNode(nodes, l.To) && r.has(AdvertisedAddress, BrokerFenced, NoConnection)
	}
	return r.has(NoController) || slices.ContainsFunc(r.Findings, func(f Finding) bool {
		isDown := f.State == ControllerBehind || f.State == BrokerFenced
		return isDown && slices.Contains(r.Nodes[f], int32(l.To))
	})
}

// controllersRefuse reports whether a controller runs, but does not accept a node, or is not accepted by it.
func controllersRefuse(nodes []nodeReport) bool {
	return slices.ContainsFunc(nodes, func(n nodeReport) bool {
		return slices.ContainsFunc(n.Links, func(l extensions.Link) bool { return l.Refused && !l.ToBroker })
	})
}

// bootstrapServers is a check that compares the controllers in each node's file with the voters.
func (r *Report) bootstrapServers(nodes []nodeReport) {
	if len(r.voterIDs) == 0 {
		return
	}
	const cure = "List all voters there; 'gregor quorum' shows them"
	var incomplete groups[string]
	for _, n := range nodes {
		var lacking []string
		namesVoter, hasAlias := n.Controller, false
		for _, l := range n.Links {
			switch {
			case l.ToBroker:
			case l.To == ids.NoNode:
				hasAlias = hasAlias || l.Error == "" // one name may lead to all controllers
			case l.Bootstrap:
				namesVoter = true
			default:
				lacking = append(lacking, fmt.Sprintf("%s (controller %d)", l.Address, l.To))
			}
		}
		switch {
		case hasAlias || len(lacking) == 0:
		case namesVoter:
			incomplete.add(strings.Join(lacking, ", "), nameOf(n))
		default:
			r.add(SettingsDiffer, nameOf(n), "no address in its controller.quorum.bootstrap.servers leads to a voter, so it may not find the next active controller", cure)
		}
	}
	for _, lacking := range incomplete.keys {
		r.note(nameList(incomplete.names[lacking]), "controller.quorum.bootstrap.servers lacks "+lacking, cure)
	}
}
