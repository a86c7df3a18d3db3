package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
)

const (
	everybody = principal.User + ":*"

	allow, deny        = int8(kmsg.ACLPermissionTypeAllow), int8(kmsg.ACLPermissionTypeDeny)
	onTopic, onCluster = int8(kmsg.ACLResourceTypeTopic), int8(kmsg.ACLResourceTypeCluster)
	literal, prefixed  = int8(kmsg.ACLResourcePatternTypeLiteral), int8(kmsg.ACLResourcePatternTypePrefixed)
)

// ACLs returns all access control entries.
func ACLs(ctx context.Context, cl *kgo.Client) ([]acl.Binding, error) {
	all, err := acl.Describe(ctx, cl, acl.AnyEntry())
	return all, markUnavailable(ctx, cl, kmsg.DescribeACLs, err)
}

// AddACLs adds the entries that a cluster lacks, and returns their number.
func AddACLs(ctx context.Context, cl *kgo.Client, wanted []acl.Binding, execute bool) (int, error) {
	present, err := ACLs(ctx, cl)
	missing := acl.Without(wanted, present)
	if err == nil && execute {
		err = acl.AddAll(ctx, cl, missing)
	}
	return len(missing), err
}

// VitalPrincipals returns those that are allowed CLUSTER_ACTION. Brokers and copies need it, unless they are super users.
func VitalPrincipals(entries []acl.Binding) map[string]bool {
	vital := map[string]bool{}
	for _, a := range entries {
		op := kmsg.ACLOperation(a.Operation)
		if a.Resource == onCluster && a.Permission == allow && (op == kmsg.ACLOperationClusterAction || op == kmsg.ACLOperationAll) {
			vital[a.Principal] = true
		}
	}
	return vital
}

func (c *accessCopy) copyACLs(ctx context.Context) error {
	if errors.Is(c.unreadACLs, kerr.SecurityDisabled) {
		return nil
	}
	if c.unreadACLs != nil {
		return c.unread("ACLs", "DESCRIBE", c.unreadACLs)
	}
	if len(c.wanted) > 0 {
		c.History.add(factOf(c.Source, isFollowed))
	}
	wanted := slices.DeleteFunc(slices.Clone(c.wanted), func(a acl.Binding) bool {
		return c.deleted[a.Principal] && a.Resource == onTopic && a.Permission == allow
	})
	// The additions come first, so that a client whose entry is replaced has one at all times.
	return errors.Join(c.addMissingACLs(ctx, wanted), c.removeExtraACLs(ctx, wanted))
}

func (c *accessCopy) addMissingACLs(ctx context.Context, wanted []acl.Binding) error {
	missing, err := c.ofChosenTopics(ctx, c.source, acl.Without(wanted, c.present), slices.ContainsFunc)
	if err != nil {
		return fmt.Errorf("the source's topics: %w", err)
	}
	if !c.hasAuthorizer && len(missing) > 0 {
		c.leave("The source has ACLs, but the destination has no authorizer, and allows everything. Set authorizer.class.name on its nodes.")
		return nil
	}
	missing = c.copiable(ctx, missing)
	var facts []fact
	for _, a := range missing {
		if a.Permission == allow {
			facts = append(facts, c.owned.aclFact(gaveACL, a))
		}
	}
	if err := c.storeOwnership(ctx, facts); err != nil {
		return err
	}
	return c.addACLs(ctx, missing)
}

func (c *accessCopy) addACLs(ctx context.Context, list []acl.Binding) error {
	for _, some := range acl.AdditionBatches(list) {
		if err := c.applyACLs(ctx, "add", some, acl.AddAll); err != nil {
			return err
		}
	}
	return nil
}

func (c *accessCopy) removeACLs(ctx context.Context, list []acl.Binding) error {
	for _, some := range acl.RemovalBatches(list) {
		if err := c.applyACLs(ctx, "remove", some, acl.RemoveAll); err != nil {
			return err
		}
		for _, a := range some {
			if c.Execute && c.owned.ownsACL(a) {
				c.History.add(c.owned.aclFact(tookACL, a))
			}
		}
	}
	return nil
}

// isRevoked reports whether the mirror removes an entry that the source does not have. An entry of moved clients is
// revoked only if it grants access to a copy too.
func (c *accessCopy) isRevoked(a acl.Binding) bool {
	grantsCopy := a.Resource == onTopic && coversAny(a, c.Copies)
	return c.owned.ownsACL(a) && !c.SourceIsLost && (grantsCopy || !c.belongsToMoved(a))
}

func (c *accessCopy) removeExtraACLs(ctx context.Context, wanted []acl.Binding) error {
	extra := acl.Without(c.present, wanted)
	revoked := slices.DeleteFunc(slices.Clone(extra), func(a acl.Binding) bool { return !c.isRevoked(a) })
	// The additions come first, so that the clients of moved topics have an entry at all times.
	if err := c.addACLs(ctx, acl.Without(c.Moved.narrow(revoked), c.present)); err != nil {
		return err
	}
	if err := c.removeACLs(ctx, revoked); err != nil {
		return err
	}
	extra, err := c.ofChosenTopics(ctx, c.destination, acl.Without(extra, revoked), hasOnly)
	if err != nil {
		return fmt.Errorf("the destination's topics: %w", err)
	}
	if c.Remove {
		return c.removeUnownedACLs(ctx, extra)
	}
	extra = slices.DeleteFunc(extra, func(a acl.Binding) bool {
		return a.Permission == deny || c.vital[a.Principal] || c.belongsToMoved(a)
	})
	if len(extra) > 0 {
		c.leave("The destination keeps %s that the source does not have, such as %s. Check that they are meant.",
			human.Count(len(extra), "ACL", "ACLs"), extra[0].String())
	}
	return nil
}

func hasOnly(names []string, isChosen func(string) bool) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !isChosen(name) })
}

func (c *accessCopy) applyACLs(
	ctx context.Context, verb string, list []acl.Binding,
	send func(context.Context, kmsg.Requestor, []acl.Binding) error,
) error {
	if c.Execute {
		if err := send(ctx, c.destination, list); err != nil {
			return fmt.Errorf("%s ACLs: %w", verb, err)
		}
	}
	for _, a := range list {
		c.changed("%s the ACL %s", verb, a.String())
	}
	return nil
}

// ofChosenTopics drops the entries of other topics. For a prefix or the wildcard, `decide` gets the cluster's topics that match.
func (c *accessCopy) ofChosenTopics(
	ctx context.Context, cl *kgo.Client, list []acl.Binding, decide func([]string, func(string) bool) bool,
) ([]acl.Binding, error) {
	if c.HasTopic == nil {
		return list, nil
	}
	isPattern := func(a acl.Binding) bool { return a.Resource == onTopic && (a.Pattern == prefixed || a.Name == "*") }
	var topics []kmsg.MetadataResponseTopic
	if slices.ContainsFunc(list, isPattern) {
		resp, err := admin.Metadata(ctx, cl, nil)
		if err != nil {
			return nil, err
		}
		topics = resp.Topics
	}
	return slices.DeleteFunc(list, func(a acl.Binding) bool {
		if !isPattern(a) {
			return a.Resource == onTopic && !c.HasTopic(a.Name)
		}
		var matching []string
		for _, t := range topics {
			if t.Topic != nil && !t.IsInternal && (a.Pattern == literal || strings.HasPrefix(*t.Topic, a.Name)) {
				matching = append(matching, *t.Topic)
			}
		}
		return !decide(matching, c.HasTopic)
	}), nil
}

// copiable leaves the other entries to the operator.
func (c *accessCopy) copiable(ctx context.Context, list []acl.Binding) []acl.Binding {
	hasGroups := true
	if i := slices.IndexFunc(list, func(a acl.Binding) bool { return principal.IsGroup(a.Principal) }); i >= 0 {
		hasGroups = acl.Ineffective(ctx, c.destination, list[i].Principal) == ""
	}
	return slices.DeleteFunc(list, func(a acl.Binding) bool {
		reason := c.whyNotCopied(a, hasGroups)
		if reason != "" {
			c.leave("The ACL %s is not copied, because %s.", a.String(), reason)
		}
		return reason != ""
	})
}

// whyNotCopied returns "" for an entry that can be copied.
func (c *accessCopy) whyNotCopied(a acl.Binding, hasGroups bool) string {
	isKnown := a.Resource > int8(kmsg.ACLResourceTypeAny) && a.Resource <= int8(kmsg.ACLResourceTypeUser) &&
		a.Operation > int8(kmsg.ACLOperationAny) && a.Operation <= int8(acl.TwoPhaseCommit) &&
		(a.Pattern == literal || a.Pattern == prefixed)
	deniesAll := a.Permission == deny && a.Principal == everybody
	isBroad := a.Resource == onCluster || a.Pattern == literal && a.Name == "*"
	hitsVital := a.Permission == deny && c.vital[a.Principal] || deniesAll && isBroad
	switch {
	case !isKnown:
		return "gregor has no such resource, pattern or operation"
	case principal.IsGroup(a.Principal) && !hasGroups:
		return "the destination knows no groups of users; set gregor.acl.groups.claim on its nodes"
	case !principal.IsGroup(a.Principal) && !strings.HasPrefix(a.Principal, principal.User+":"):
		return "gregor's principals begin with User: or Group:; create one for the same clients"
	case deniesAll && a.Resource == onTopic && a.Operation == int8(kmsg.ACLOperationWrite):
		return "it stops the source's producers, and would stop those of the destination too"
	case c.belongsToMoved(a):
		return "its topics or clients have moved, and are managed on the destination"
	case hitsVital && !c.areVitalSuper:
		return "it could lock out the mirror or the destination's brokers; add it after the switch"
	}
	return ""
}

func (c *accessCopy) removeUnownedACLs(ctx context.Context, extra []acl.Binding) error {
	kept := map[string]bool{}
	extra = slices.DeleteFunc(extra, func(a acl.Binding) bool {
		if a.Permission == allow && c.vital[a.Principal] {
			kept[a.Principal] = true
			return true
		}
		return false
	})
	for _, who := range slices.Sorted(maps.Keys(kept)) {
		c.leave("%s keeps ACLs that the source does not have, because the mirror or the destination's brokers may need them.", who)
	}
	return c.removeACLs(ctx, extra)
}
