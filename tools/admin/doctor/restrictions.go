package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// restrictions is a check of the restrictions that nodes have in their configurations, and do not enforce.
func (r nodeChecks) restrictions() {
	for _, n := range r.nodes {
		for _, line := range n.Unenforced {
			r.addAt(RestrictionIgnored, locationOf(n), oneLine(line),
				"Until then, the node may admit clients that it should reject. A changed file needs a restart")
		}
	}
}

// revocationLists is a check of the lists that have expired, or are about to.
func (r nodeChecks) revocationLists() {
	for _, n := range r.nodes {
		for _, listener := range slices.Sorted(maps.Keys(n.RevocationsDue)) {
			end, verb := time.UnixMilli(n.RevocationsDue[listener]), "expires"
			if end.Before(r.now) {
				verb = "has expired"
			}
			r.addAt(CertificateExpires, locationOf(n),
				fmt.Sprintf("a revocation list of listener %s %s at %s", listener, verb,
					end.UTC().Format(time.RFC3339)),
				"Replace the file of gregor.ssl.crl.location; without a current list, all certificates of its CA are "+
					"rejected")
		}
	}
}
