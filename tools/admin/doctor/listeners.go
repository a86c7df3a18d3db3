package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// otherListeners is a check of the certificates of the listeners that doctor does not use, and often cannot reach.
func (e *examination) otherListeners(context.Context) {
	if e.has(AdvertisedAddress, NodeRefused) { // listeners usually share a certificate, so this would repeat the finding
		return
	}
	for _, n := range e.nodes {
		for _, listener := range slices.Sorted(maps.Keys(n.Credentials)) {
			c := n.Credentials[listener]
			hasWorked := slices.ContainsFunc(e.answering, func(v *visit) bool { return v.address == c.Address })
			if c.Unacceptable == "" || hasWorked {
				continue
			}
			e.addAt(AdvertisedAddress, locationOf(n).advertising(c.Address),
				fmt.Sprintf("clients refuse the TLS of listener %s: %s", listener, oneLine(c.Unacceptable)),
				"Issue a server certificate for that host, as 'gregor init --external' does. "+
					"If no client checks the name, set the listener's ssl.endpoint.identification.algorithm to an empty value")
		}
	}
}

// explainRemovedBrokers changes the advice for a given address that no registered broker advertises.
func (e *examination) explainRemovedBrokers(context.Context) {
	isAdvertised := func(address string) bool {
		return slices.ContainsFunc(e.members, func(m member) bool { return m.address == address })
	}
	knowsStoppedBrokers := e.first.registered != nil
	if !knowsStoppedBrokers || !slices.ContainsFunc(e.bootstrap, isAdvertised) { // the addresses may all be aliases
		return
	}
	for i, f := range e.Findings {
		if f.State == NoConnection && slices.Contains(e.bootstrap, f.Where) && !isAdvertised(f.Where) {
			e.Findings[i].Fix = "No broker of the cluster advertises this address: correct bootstrap.servers. " +
				"If the broker was removed, 'gregor init DIR --remove HOST' updates the clients' files"
		}
	}
}
