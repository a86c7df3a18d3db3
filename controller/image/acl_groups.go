package image

import (
	"strings"

	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// GroupsFeature returns the feature of the nodes that read the groups of clients from a claim.
func GroupsFeature(claim string) string { return extensions.ACLGroups(claim).Feature() }

// RegisteredFeatures returns the features in the registration of a node with this value of gregor.acl.groups.claim.
func RegisteredFeatures(claim string) []VersionRange {
	features := append(SupportedFeatures(), VersionRange{extensions.Renames.Feature(), 0, 1}, VersionRange{extensions.StoresHolds.Feature(), 0, 1},
		VersionRange{extensions.SteersQueues.Feature(), 0, 1})
	if claim == "" {
		return features
	}
	return append(features, VersionRange{GroupsFeature(claim), 0, 1})
}

// GroupsClaimIn returns the argument of RegisteredFeatures.
func GroupsClaimIn(registered []VersionRange) string {
	for _, r := range registered {
		if claim, ok := strings.CutPrefix(r.Feature, extensions.GroupsFeaturePrefix); ok {
			return claim
		}
	}
	return ""
}

// GroupsClaim returns the value of gregor.acl.groups.claim that all nodes must have, or "" if they need none.
func (f *Features) GroupsClaim() string {
	claim, _ := firstWithPrefix(f.levels, extensions.GroupsFeaturePrefix)
	return claim
}

// HasPrincipalType reports whether the principal of an entry has this type.
func (a *ACLs) HasPrincipalType(kind string) bool {
	_, found := firstWithPrefix(a.byPrincipal, kind+":")
	return found
}

// firstWithPrefix returns the rest of the first key that has a prefix.
func firstWithPrefix[V any](m sortedmap.Map[string, V], prefix string) (rest string, found bool) {
	sortedmap.Read(m).Ascend(prefix, func(key string, _ V) bool {
		if found = strings.HasPrefix(key, prefix); found {
			rest = key[len(prefix):]
		}
		return false
	})
	return rest, found
}
