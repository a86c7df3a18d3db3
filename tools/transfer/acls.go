package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/principal"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/archive"
)

const (
	// aclsPerRequest is half of what a controller writes for one request.
	aclsPerRequest = 5000
	everybody      = principal.User + ":*"

	allow, deny        = int8(kmsg.ACLPermissionTypeAllow), int8(kmsg.ACLPermissionTypeDeny)
	onTopic, onCluster = int8(kmsg.ACLResourceTypeTopic), int8(kmsg.ACLResourceTypeCluster)
	literal, prefixed  = int8(kmsg.ACLResourcePatternTypeLiteral), int8(kmsg.ACLResourcePatternTypePrefixed)
	// lastOperation is TWO_PHASE_COMMIT, for which kmsg has no name.
	lastOperation = 15
)

// ACLs returns all access control entries. Unlike acl.List, it keeps operations for which kmsg has no name.
func ACLs(ctx context.Context, cl *kgo.Client) (out []archive.ACL, _ error) {
	f, req := acl.AnyEntry(), kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = f.ResourceType, f.ResourcePatternType
	req.Operation, req.PermissionType = f.Operation, f.PermissionType
	resp, err := req.RequestWith(ctx, cl)
	if err == nil {
		err = admin.NewError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, markUnavailable(ctx, cl, kmsg.DescribeACLs, err)
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			out = append(out, archive.ACL{Resource: int8(r.ResourceType), Name: r.ResourceName, Pattern: int8(r.ResourcePatternType),
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType)})
		}
	}
	return out, nil
}

// AddACLs adds the entries that a cluster lacks, and returns their number.
func AddACLs(ctx context.Context, cl *kgo.Client, wanted []archive.ACL, execute bool) (int, error) {
	present, err := ACLs(ctx, cl)
	missing := ACLsWithout(wanted, present)
	for _, some := range aclRequests(missing) {
		if err == nil && execute {
			err = createACLs(ctx, cl, some)
		}
	}
	return len(missing), err
}

// ACLsWithout returns the entries that are not among the others, in an order that does not depend on the broker.
func ACLsWithout(entries, others []archive.ACL) []archive.ACL {
	rest := map[archive.ACL]bool{}
	for _, a := range entries {
		rest[a] = true
	}
	for _, a := range others {
		delete(rest, a)
	}
	return slices.SortedFunc(maps.Keys(rest), func(a, b archive.ACL) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource, b.Resource), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Permission, b.Permission))
	})
}

// aclRequests puts DENY first, so that an interruption grants nobody too much. The ACLs of the cluster are last, and in one
// request if they fit, because they may take the right to add ACLs from this client.
func aclRequests(list []archive.ACL) [][]archive.ACL {
	slices.SortStableFunc(list, func(a, b archive.ACL) int { return cmp.Compare(a.Permission, b.Permission) })
	var first, last []archive.ACL
	for _, a := range list {
		if a.Resource == onCluster {
			last = append(last, a)
		} else {
			first = append(first, a)
		}
	}
	return slices.AppendSeq(slices.Collect(slices.Chunk(first, aclsPerRequest)), slices.Chunk(last, aclsPerRequest))
}

// removalRequests puts DENY last, so that an interruption grants nobody too much.
func removalRequests(list []archive.ACL) [][]archive.ACL {
	slices.SortStableFunc(list, func(a, b archive.ACL) int { return cmp.Compare(b.Permission, a.Permission) })
	return slices.Collect(slices.Chunk(list, aclsPerRequest))
}

// RemoveACLs removes exactly these entries. It reorders the list.
func RemoveACLs(ctx context.Context, cl *kgo.Client, list []archive.ACL) error {
	for _, some := range removalRequests(list) {
		if err := deleteACLs(ctx, cl, some); err != nil {
			return err
		}
	}
	return nil
}

func createACLs(ctx context.Context, cl *kgo.Client, list []archive.ACL) error {
	var creations []kmsg.CreateACLsRequestCreation
	for _, a := range list {
		f := filterOf(a)
		creations = append(creations, kmsg.CreateACLsRequestCreation{
			ResourceType: f.ResourceType, ResourceName: a.Name, ResourcePatternType: f.ResourcePatternType,
			Principal: a.Principal, Host: a.Host, Operation: f.Operation, PermissionType: f.PermissionType,
		})
	}
	return acl.Add(ctx, cl, creations)
}

func deleteACLs(ctx context.Context, cl *kgo.Client, list []archive.ACL) error {
	var filters []acl.Filter
	for _, a := range list {
		filters = append(filters, filterOf(a))
	}
	_, err := acl.Remove(ctx, cl, filters)
	return err
}

func filterOf(a archive.ACL) acl.Filter {
	return acl.Filter{
		ResourceType: kmsg.ACLResourceType(a.Resource), ResourceName: &a.Name, ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern),
		Principal: &a.Principal, Host: &a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission),
	}
}

// ACLText returns a text such as "ALLOW User:app READ on TOPIC orders".
func ACLText(a archive.ACL) string {
	f := filterOf(a)
	text := fmt.Sprintf("%v %s %v on %v %s", f.PermissionType, a.Principal, f.Operation, f.ResourceType, a.Name)
	if a.Pattern == prefixed {
		text += " (prefix)"
	}
	if a.Host != "*" {
		text += " from " + a.Host
	}
	return text
}

// VitalPrincipals returns those that are allowed CLUSTER_ACTION. Brokers and copies need it, unless they are super users.
func VitalPrincipals(entries []archive.ACL) map[string]bool {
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
	wanted, err := c.wanted, c.unreadACLs
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	if err != nil {
		return c.unread("ACLs", "DESCRIBE", err)
	}
	missing, err := c.ofChosenTopics(ctx, c.source, ACLsWithout(wanted, c.present), slices.ContainsFunc)
	if err != nil {
		return fmt.Errorf("the source's topics: %w", err)
	}
	if !c.hasAuthorizer && len(missing) > 0 {
		c.leave("The source has ACLs, but the destination has no authorizer, and allows everything. Set authorizer.class.name on its nodes.")
		return nil
	}
	for _, some := range aclRequests(c.copiable(ctx, missing)) {
		if err := c.applyACLs(ctx, "add", some, createACLs); err != nil {
			return err
		}
	}
	extra, err := c.ofChosenTopics(ctx, c.destination, ACLsWithout(c.present, wanted), hasOnly)
	if err != nil {
		return fmt.Errorf("the destination's topics: %w", err)
	}
	if c.Remove {
		return c.removeACLs(ctx, extra)
	}
	extra = slices.DeleteFunc(extra, func(a archive.ACL) bool { return a.Permission == deny || c.vital[a.Principal] || c.belongsToMoved(a) })
	if len(extra) > 0 {
		c.leave("The destination keeps %s that the source lacks, such as %s. If you have revoked rights, revoke them there too.",
			human.Count(len(extra), "ACL", "ACLs"), ACLText(extra[0]))
	}
	return nil
}

func hasOnly(names []string, isChosen func(string) bool) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !isChosen(name) })
}

func (c *accessCopy) applyACLs(ctx context.Context, verb string, list []archive.ACL, send func(context.Context, *kgo.Client, []archive.ACL) error) error {
	if c.Execute {
		if err := send(ctx, c.destination, list); err != nil {
			return fmt.Errorf("%s ACLs: %w", verb, err)
		}
	}
	for _, a := range list {
		c.changed("%s the ACL %s", verb, ACLText(a))
	}
	return nil
}

// ofChosenTopics drops the entries of other topics. For a prefix or the wildcard, `decide` gets the cluster's topics that match.
func (c *accessCopy) ofChosenTopics(ctx context.Context, cl *kgo.Client, list []archive.ACL, decide func([]string, func(string) bool) bool) ([]archive.ACL, error) {
	if c.HasTopic == nil {
		return list, nil
	}
	isPattern := func(a archive.ACL) bool { return a.Resource == onTopic && (a.Pattern == prefixed || a.Name == "*") }
	var topics []kmsg.MetadataResponseTopic
	if slices.ContainsFunc(list, isPattern) {
		resp, err := admin.Metadata(ctx, cl, nil)
		if err != nil {
			return nil, err
		}
		topics = resp.Topics
	}
	return slices.DeleteFunc(list, func(a archive.ACL) bool {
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
func (c *accessCopy) copiable(ctx context.Context, list []archive.ACL) []archive.ACL {
	hasGroups := true
	if i := slices.IndexFunc(list, func(a archive.ACL) bool { return principal.IsGroup(a.Principal) }); i >= 0 {
		hasGroups = acl.Ineffective(ctx, c.destination, list[i].Principal) == ""
	}
	return slices.DeleteFunc(list, func(a archive.ACL) bool {
		reason := c.whyNotCopied(a, hasGroups)
		if reason != "" {
			c.leave("The ACL %s is not copied, because %s.", ACLText(a), reason)
		}
		return reason != ""
	})
}

// whyNotCopied returns "" for an entry that can be copied.
func (c *accessCopy) whyNotCopied(a archive.ACL, hasGroups bool) string {
	isKnown := a.Resource > int8(kmsg.ACLResourceTypeAny) && a.Resource <= int8(kmsg.ACLResourceTypeUser) &&
		a.Operation > int8(kmsg.ACLOperationAny) && a.Operation <= lastOperation && (a.Pattern == literal || a.Pattern == prefixed)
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

func (c *accessCopy) removeACLs(ctx context.Context, extra []archive.ACL) error {
	kept := map[string]bool{}
	extra = slices.DeleteFunc(extra, func(a archive.ACL) bool {
		if a.Permission == allow && c.vital[a.Principal] {
			kept[a.Principal] = true
			return true
		}
		return false
	})
	for _, who := range slices.Sorted(maps.Keys(kept)) {
		c.leave("%s keeps ACLs that the source lacks, because the mirror or the destination's brokers may need them.", who)
	}
	for _, some := range removalRequests(extra) {
		if err := c.applyACLs(ctx, "remove", some, deleteACLs); err != nil {
			return err
		}
	}
	return nil
}
