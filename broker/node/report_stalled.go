package node

import (
	"maps"
	"slices"

	"github.com/gregorbroker/gregor/protocol/extensions"
)

// stalledWork returns the background work whose last attempt has failed. Doctor has its own checks for replication,
// transactions, queues, remote storage and the registry.
func (n *Node) stalledWork() []extensions.StalledWork {
	out := n.certificates.refused()
	if n.logins.refused.Load() { // the error may quote a JAAS configuration
		out = append(out, extensions.StalledWork{Problem: "it cannot use its new SASL settings, and keeps the former ones",
			Error: "its log has the reason", Cure: "Correct the dynamic sasl.* keys of this node"})
	}
	if failure := n.controller.BalancerMetrics().Failure; failure != "" {
		out = append(out, extensions.StalledWork{Problem: "the balancer pauses, because it cannot read the sizes of the logs",
			Error: failure, Cure: "Let the controller reach the inter-broker listener, and describe the cluster there", NeedsCluster: true})
	}
	return out
}

// refused returns one entry for all listeners, because they usually share their files.
func (c *certificates) refused() []extensions.StalledWork {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.failures) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(c.failures)))
	return []extensions.StalledWork{{Problem: "it cannot use its new certificates, and keeps the former ones",
		Error: c.failures[first], Cure: "Correct the files before the node restarts; it reads them again by itself"}}
}
