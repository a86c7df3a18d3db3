// Package authz decides which client may do what, by the access control entries of the metadata, with
// the rules of Kafka's StandardAuthorizer:
//
//   - Super users may do everything.
//   - An entry applies if its resource pattern, principal, host and operation match. If one of the
//     entries that apply denies the operation, the operation is denied, even if other entries allow
//     it. If no entry denies the operation, at least one entry must allow it.
//   - If no entry has a matching resource pattern, the property allow.everyone.if.no.acl.found
//     decides.
//   - An entry that allows READ, WRITE, DELETE or ALTER also allows DESCRIBE, and an entry that
//     allows ALTER_CONFIGS also allows DESCRIBE_CONFIGS. An entry that denies READ does not deny
//     DESCRIBE, and so on.
//
// Beyond Kafka, the principal Group:NAME matches the clients that have this group. If the groups of a client are
// unknown, the entries of all groups can deny, and none allows.
//
// The topic dlq.queue.GROUP belongs to its group. If none of its own entries applies, those of the group decide.
//
// Rules is immutable. Apply returns the rules after a change of the metadata.
package authz

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/internal/sortedmap"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ClusterName is the name of the only resource of type cluster.
const ClusterName = "kafka-cluster"

// Client is the sender of a request.
type Client struct {
	Principal principal.Principal
	Host      netip.Addr
}

// everyone is the principal of entries that match all users.
var everyone = principal.Principal{Type: principal.User, Name: "*"}

// Rules decides what clients may do. If no authorizer is configured, the *Rules is nil, and everything
// is allowed.
type Rules struct {
	superUsers map[principal.Principal]bool
	// allowOthers is set if all clients may use resources that have no access control entry.
	allowOthers bool
	loaded      bool
	superGroups []string
	usesGroups  bool // see WithGroups
	// ofHosts is the number of entries that apply only to clients with certain addresses.
	ofHosts int
	lists   [resourceTypes]patternLists
}

// resourceTypes is the highest number of a resource type in the protocol, plus one.
const resourceTypes = kmsg.ACLResourceTypeUser + 1

// patternLists has the patterns of one resource type.
type patternLists struct{ literal, prefixed patternList }

// New returns rules without access control entries. The parameter superUsers is the value of
// super.users. Until the first call of Apply, only super users have permissions.
func New(superUsers string, allowOthers bool) (*Rules, error) {
	r := &Rules{superUsers: map[principal.Principal]bool{}, allowOthers: allowOthers}
	for _, user := range strings.Split(superUsers, ";") {
		if user = strings.TrimSpace(user); user == "" {
			continue
		}
		p, ok := parsePrincipal(user)
		if !ok {
			return nil, fmt.Errorf("super.users: %q is not a principal: write type:name, such as User:admin, and separate principals with semicolons", user)
		}
		r.superUsers[p] = true
		if p.Type == principal.Group {
			r.superGroups = append(r.superGroups, p.Name)
		}
	}
	return r, nil
}

func parsePrincipal(s string) (principal.Principal, bool) {
	kind, name, ok := strings.Cut(s, ":")
	return principal.Principal{Type: kind, Name: name}, ok && kind != ""
}

// Allows reports whether the client may perform an operation on a resource.
func (r *Rules) Allows(c *Client, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) bool {
	allowed, _ := r.Decide(c, op, t, name)
	return allowed
}

// Decide is like Allows, and also returns the entry that determined the answer. The entry is nil for
// super users, and if no entry applies.
func (r *Rules) Decide(c *Client, op kmsg.ACLOperation, t kmsg.ACLResourceType, name string) (allowed bool, by *image.ACL) {
	if r.IsSuperUser(c) {
		return true, nil
	}
	if !r.loaded || t < 0 || t >= resourceTypes {
		return false, nil
	}
	v := verdict{client: c, groups: r.groupsOf(c), bit: 1 << op}
	lists := &r.lists[t]
	for _, literal := range [...]string{name, "*"} {
		if p := lists.literal.find(literal); p != nil && v.add(p) {
			return false, v.by
		}
	}
	if lists.prefixed.eachPrefixOf(name, &v) {
		return false, v.by
	}
	if v.by == nil && t == kmsg.ACLResourceTypeTopic && extensions.IsQueueLetterTopic(name) {
		return r.decideByGroup(c, op, extensions.GroupOfLetterTopic(name), v.found)
	}
	return v.by != nil || !v.found && r.allowOthers, v.by
}

// IsSuperUser reports whether the client may do everything.
func (r *Rules) IsSuperUser(c *Client) bool {
	return r == nil || len(r.superUsers) > 0 && r.superUsers[principal.Principal{Type: c.Principal.Type, Name: c.Principal.Name}] ||
		len(r.superGroups) > 0 && c.Principal.Groups.Any(func(name string) bool { return slices.Contains(r.superGroups, name) })
}

// WithGroups returns the rules for a cluster whose clients can have groups, or cannot.
func (r *Rules) WithGroups(used bool) *Rules {
	if r.usesGroups == used {
		return r
	}
	next := *r
	next.usesGroups = used
	return &next
}

// groupsOf returns the groups of a client. A delegation token does not have those of its owner, who must not
// escape a DENY with it.
func (r *Rules) groupsOf(c *Client) principal.Groups {
	if r.usesGroups && c.Principal.TokenAuthenticated {
		return principal.UnknownGroups
	}
	return c.Principal.Groups
}

// Subject returns a client without the properties that do not matter for its permissions. Clients with the same
// result have the same permissions. The address matters only if an entry is for certain addresses.
func (r *Rules) Subject(c *Client) Client {
	out := Client{Principal: principal.Principal{Type: c.Principal.Type, Name: c.Principal.Name, Groups: r.groupsOf(c)}}
	if r.ofHosts > 0 {
		out.Host = c.Host
	}
	return out
}

// AllowsAny reports whether there is a resource of type t on which the client may perform the
// operation. For example, an idempotent producer must be allowed to write to at least one topic.
func (r *Rules) AllowsAny(c *Client, op kmsg.ACLOperation, t kmsg.ACLResourceType) bool {
	if r.Allows(c, op, t, "hardcode") { // Kafka uses the same topic name for this check
		return true
	}
	if !r.loaded || t < 0 || t >= resourceTypes {
		return false
	}
	lists := &r.lists[t]
	if p := lists.literal.find("*"); p != nil {
		if v := (verdict{client: c, groups: r.groupsOf(c), bit: 1 << op}); v.add(p) || v.by != nil {
			return !v.denied
		}
	}
	found := false
	for _, list := range []*patternList{&lists.literal, &lists.prefixed} {
		sortedmap.Read(list.byName).Scan(func(_ string, p *pattern) bool {
			v := verdict{client: c, groups: r.groupsOf(c), bit: 1 << op}
			found = found || !v.add(p) && v.by != nil && !lists.prefixed.eachPrefixOf(p.name, &v)
			return !found
		})
	}
	return found
}

// operationsOn has the operations that exist for each resource type, in the order of the
// protocol's numbers.
var operationsOn = [resourceTypes]int32{
	kmsg.ACLResourceTypeTopic: bits(kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs),
	kmsg.ACLResourceTypeGroup: bits(kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs),
	kmsg.ACLResourceTypeCluster: bits(kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite),
}

func bits(ops ...kmsg.ACLOperation) (set int32) {
	for _, op := range ops {
		set |= 1 << op
	}
	return set
}

// Operations returns the operations that the client may perform on a resource, as a bit set: bit n
// stands for the operation with the number n. Responses with authorized operations contain this set.
func (r *Rules) Operations(c *Client, t kmsg.ACLResourceType, name string) int32 {
	all := operationsOn[t]
	if r == nil {
		return all
	}
	set := int32(0)
	for op := kmsg.ACLOperation(0); op < 32; op++ {
		if all&(1<<op) != 0 && r.Allows(c, op, t, name) {
			set |= 1 << op
		}
	}
	return set
}
