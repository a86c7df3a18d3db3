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
func (r nodeChecks) links() {
	var failed groups[extensions.Link]
	errs := map[extensions.Link]string{}
	for _, n := range r.nodes {
		knowsVoters := slices.ContainsFunc(n.Links, func(l extensions.Link) bool { return !l.ToBroker && l.To != ids.NoNode })
		for _, l := range n.Links {
			if l.To == ids.NoNode && (knowsVoters || !l.Refused) { // the address may be outdated, which bootstrapServers judges
				continue
			}
			isExpiry := l.ExpiredAt != 0 && l.To != ids.NoNode // the check of the certificates reports it
			if l.Error == "" || isExpiry || (!l.Refused && r.explainsSilence(l)) {
				continue
			}
			text := l.Error
			l.Error, l.Bootstrap = "", false // the text may contain the client's port
			failed.addNode(l, n)
			errs[l] = oneLine(text)
		}
	}
	for _, l := range failed.keys {
		from, to := failed.location(l), atNode(roleName(l.ToBroker), l.To)
		if l.To == ids.NoNode {
			to = location{name: "a controller"}
		}
		problem := fmt.Sprintf("new connections to %s (%s://%s) fail: %s", to.name, l.Listener, l.Address, errs[l])
		switch {
		case l.Denied != "":
			r.addAt(NodeRefused, to, fmt.Sprintf("it refuses the requests of %s, because %s", from.name, errs[l]),
				fmt.Sprintf("Add %s to super.users in its file and restart it, or correct the login of the refused nodes", l.Denied))
		case l.Refused:
			r.addAt(NodeRefused, from, problem,
				"Compare the files of both nodes; connections that are already open may hide the problem until a restart")
		default:
			r.addAt(NodeUnreachable, from, problem,
				fmt.Sprintf("Check that %s runs, its listeners and advertised.listeners, and the firewalls", to.name), int32(l.To))
			r.setSubject(int32(l.To))
			r.senders[r.Findings[len(r.Findings)-1]] = from.nodes
		}
	}
}

// explainsSilence reports whether another finding says why a node does not answer on a link.
func (r nodeChecks) explainsSilence(l extensions.Link) bool {
	if l.ToBroker {
		return !hasNode(r.nodes, l.To) && r.has(AdvertisedAddress, BrokerFenced, NoConnection)
	}
	return r.has(NoController) || slices.ContainsFunc(r.Findings, func(f Finding) bool {
		isDown := f.State == ControllerBehind || f.State == BrokerFenced
		return isDown && slices.Contains(r.Nodes[f], int32(l.To))
	})
}

// explainSilentVoters adds the error of a new connection to the finding of each voter that does not follow.
func (r nodeChecks) explainSilentVoters() {
	errs := map[int32]string{}
	for _, n := range r.nodes {
		for _, l := range n.Links {
			if l.Error != "" && !l.ToBroker && !l.Refused {
				errs[int32(l.To)] = fmt.Sprintf(" (%s gets: %s)", nameOf(n), oneLine(l.Error))
			}
		}
	}
	for i, f := range r.Findings {
		if blamed := r.Nodes[f]; f.State == ControllerBehind && len(blamed) == 1 {
			r.Findings[i].Problem += errs[blamed[0]]
			r.Nodes[r.Findings[i]] = blamed
		}
	}
}

// controllersRefuse reports whether a controller runs, but does not accept a node, or is not accepted by it.
func controllersRefuse(nodes []nodeReport) bool {
	return slices.ContainsFunc(nodes, func(n nodeReport) bool {
		return slices.ContainsFunc(n.Links, func(l extensions.Link) bool { return l.Refused && !l.ToBroker })
	})
}

// strayControllers is a check that reports the controllers that run at a bootstrap address, but are unknown to the quorum.
func (r nodeChecks) strayControllers() {
	if len(r.controllerIDs) == 0 || r.has(BrokerFenced, AdvertisedAddress) { // the roles of such a broker are not known
		return
	}
	known := slices.Clone(r.controllerIDs)
	for _, n := range r.nodes {
		for _, l := range n.Links {
			if l.Answered == nil || slices.Contains(known, *l.Answered) {
				continue
			}
			known = append(known, *l.Answered)
			r.addAt(ControllerWithoutVote, atNode("controller", *l.Answered),
				"it runs at "+l.Address+", but cannot reach the quorum through its controller.quorum.bootstrap.servers",
				"Correct that key, its login or its cluster id; its log has the error")
		}
	}
}

// bootstrapServers is a check that compares the controllers in each node's file with the voters.
func (r nodeChecks) bootstrapServers() {
	if len(r.controllerIDs) == 0 {
		return
	}
	const fix = "List all voters there; 'gregor quorum' shows them"
	var incomplete groups[string]
	for _, n := range r.nodes {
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
			r.addAt(SettingsDiffer, locationOf(n),
				"no address in its controller.quorum.bootstrap.servers leads to a voter, so it may not find the next active controller", fix)
		}
	}
	for _, lacking := range incomplete.keys {
		r.note(nameList(incomplete.names[lacking]), "controller.quorum.bootstrap.servers is missing "+lacking, fix)
	}
}
