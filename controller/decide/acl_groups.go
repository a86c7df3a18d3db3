package decide

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/controller/records"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/protocol/security/principal"
)

// A node that does not read the groups of its clients would ignore a DENY for a group. So image.GroupsFeature is finalized while
// such entries exist. Every controller, also an older one, then refuses to register a broker without that feature.

// commonClaim returns the gregor.acl.groups.claim of the nodes, or an error if they differ. A fenced broker counts,
// because it may return at any time.
func commonClaim(e *Env) (common string, _ *Error) {
	type node struct {
		id    ids.NodeID
		claim string
	}
	all := []node{{e.ID, e.Config.String(prop.GregorACLGroupsClaim)}}
	e.Image.Cluster.EachBroker(func(b *image.Broker) bool {
		all = append(all, node{b.ID, image.GroupsClaimIn(b.Features)})
		return true
	})
	for _, id := range e.Voters {
		switch c := e.Image.Cluster.Controller(id); {
		case id == e.ID:
		case c == nil:
			all = append(all, node{id: id})
		default:
			all = append(all, node{id, image.GroupsClaimIn(c.Features)})
		}
	}
	for _, n := range all {
		common = cmp.Or(common, n.claim)
	}
	if i := slices.IndexFunc(all, func(n node) bool { return n.claim != common }); i >= 0 {
		return "", errorf(kerr.PolicyViolation, "%s", ignoresGroups(all[i].id, common))
	}
	return common, nil
}

func ignoresGroups(id ids.NodeID, claim string) string {
	return fmt.Sprintf("Node %d ignores the ACLs of groups: start it with gregor and %s=%s, or remove it from the cluster.", id, prop.GregorACLGroupsClaim, claim)
}

// requireGroups finalizes the feature, unless that is done. If no node has a claim, entries for groups match nobody, as in Kafka.
func requireGroups(e *Env, d *Decision) *Error {
	if e.Image.Features.GroupsClaim() != "" {
		return nil
	}
	claim, err := commonClaim(e)
	if claim != "" {
		d.add(&records.FeatureLevelRecord{Name: image.GroupsFeature(claim), FeatureLevel: 1}, 0)
	}
	return err
}

// UpdateGroupsFeature removes the feature after the last entry for a group. It also finalizes it for entries that are
// older than the nodes' setting, and has a warning while that is impossible.
func UpdateGroupsFeature(e *Env) (d Decision) {
	if e.Image.ACLs.HasPrincipalType(principal.Group) {
		if err := requireGroups(e, &d); err != nil {
			d.Warning = err.Message
		}
	} else if claim := e.Image.Features.GroupsClaim(); claim != "" {
		d.add(&records.FeatureLevelRecord{Name: image.GroupsFeature(claim)}, 0)
	}
	return d
}

// MayChangeGroupsFeature reports whether UpdateGroupsFeature must run after these records.
func MayChangeGroupsFeature(list []records.Versioned) bool {
	return slices.ContainsFunc(list, func(v records.Versioned) bool {
		switch v.Record.(type) {
		case *records.RemoveAccessControlEntryRecord, *records.RegisterBrokerRecord, *records.UnregisterBrokerRecord, *records.RegisterControllerRecord:
			return true
		}
		return false
	})
}
