package plan

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/controller/authz"
	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/apply/spec"
)

// right is one operation of a client on a resource.
type right struct {
	client    *authz.Client
	operation kmsg.ACLOperation
	resource  kmsg.ACLResourceType
	name      string
}

func (r right) decide(rules *authz.Rules) (allowed bool, by *authz.Entry) {
	return rules.Decide(r.client, r.operation, r.resource, r.name)
}

// preventLockout asks the authorizer whether the new and the pruned ACLs take away a needed right.
// It reports each DENY that does so at its position, and returns the pruned ACLs that must be kept.
func (p *planner) preventLockout(
	pruned []acl.Binding, positions map[acl.Binding]spec.Position,
) (kept map[acl.Binding]bool) {
	before := rulesOf(p.state.ACLs)
	after := rulesOf(slices.Concat(acl.Without(p.state.ACLs, pruned), p.NewACLs))
	kept = map[acl.Binding]bool{}
	reported := map[*authz.Entry]bool{}
	for _, r := range p.neededRights(before) {
		wasAllowed, grant := r.decide(before)
		isAllowed, denial := r.decide(after)
		switch {
		case !wasAllowed || isAllowed:
		case denial == nil:
			kept[bindingOf(grant)] = true
			after = after.With(grant)
		case !reported[denial]:
			reported[denial] = true
			a := bindingOf(denial)
			p.problems.Add(positions[a], "%s could lock out %v, which needs %v on %s: narrow it, or use 'gregor acl deny'",
				a.String(), nameOf(r.client), r.operation, r.name)
		}
	}
	return kept
}

// neededRights returns what the nodes and the administrators need on the cluster, and what the caller's next run needs.
// A protected principal that the ACLs give none of these roles is a super user or unused, so it can lose nothing.
func (p *planner) neededRights(rules *authz.Rules) (rights []right) {
	for _, c := range p.protectedClients() {
		isNode := allowsOnCluster(rules, c, kmsg.ACLOperationClusterAction)
		isAdministrator := allowsOnCluster(rules, c, kmsg.ACLOperationAlter)
		mayBeCaller := p.mayBeCaller(rules, c)
		if isNode { // brokers create the internal topics
			rights = append(rights, clusterRights(c, kmsg.ACLOperationClusterAction, kmsg.ACLOperationCreate)...)
		}
		if isNode || isAdministrator || mayBeCaller {
			rights = append(rights, clusterRights(c, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe,
				kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationDescribeConfigs)...)
		}
		if mayBeCaller {
			rights = append(rights, describeRights(c, kmsg.ACLResourceTypeTopic, TopicNames(p.file))...)
			rights = append(rights, describeRights(c, kmsg.ACLResourceTypeGroup, QueueNames(p.file))...)
		}
	}
	return rights
}

// mayBeCaller reports whether the caller may be this client, and depend on its ACLs. Brokers do not reveal their super
// users. However, a caller must be one if the cluster allows it an operation that the ACLs do not allow.
func (p *planner) mayBeCaller(rules *authz.Rules, c *authz.Client) bool {
	who := nameOf(c)
	isOtherUser := p.Caller != "" && who != userPrefix+p.Caller
	if isOtherUser || who == nodePrincipal { // node is a super user even if the ACLs allow it everything
		return false
	}
	lacksACL := func(op kmsg.ACLOperation) bool {
		return p.state.CallerOperations&(1<<op) != 0 && !allowsOnCluster(rules, c, op)
	}
	return !slices.ContainsFunc(acl.OperationsOn(kmsg.ACLResourceTypeCluster), lacksACL)
}

// protectedClients returns each protected principal at each address that its ACLs distinguish, because its real address is unknown.
func (p *planner) protectedClients() (clients []*authz.Client) {
	hosts := map[string][]netip.Addr{}
	for _, a := range slices.Concat(p.state.ACLs, p.NewACLs) {
		if a.Host != "*" {
			hosts[a.Principal] = append(hosts[a.Principal], authz.ParseHosts(a.Host).Addr())
		}
	}
	for _, who := range slices.Sorted(maps.Keys(p.protected)) {
		if !p.protected[who] {
			continue
		}
		addresses := slices.Concat([]netip.Addr{{}}, hosts[who], hosts[everybody]) // only the host * matches the zero address
		slices.SortFunc(addresses, netip.Addr.Compare)
		for _, address := range slices.Compact(addresses) {
			clients = append(clients, clientOf(who, address))
		}
	}
	return clients
}

// clientOf returns a client with one principal. For a group, that is a member of only this group.
func clientOf(who string, address netip.Addr) *authz.Client {
	kind, name, _ := strings.Cut(who, ":")
	c := &authz.Client{Principal: principal.Principal{Type: kind, Name: name}, Host: address}
	if kind == principal.Group {
		c.Principal.Groups, _ = principal.NewGroups([]string{name}) // no client has a group with an invalid name
	}
	return c
}

func nameOf(c *authz.Client) string { return c.Principal.Type + ":" + c.Principal.Name }

func allowsOnCluster(rules *authz.Rules, c *authz.Client, op kmsg.ACLOperation) bool {
	return rules.Allows(c, op, kmsg.ACLResourceTypeCluster, authz.ClusterName)
}

func clusterRights(c *authz.Client, operations ...kmsg.ACLOperation) (rights []right) {
	for _, op := range operations {
		rights = append(rights, right{c, op, kmsg.ACLResourceTypeCluster, authz.ClusterName})
	}
	return rights
}

func describeRights(c *authz.Client, resource kmsg.ACLResourceType, names []string) (rights []right) {
	for _, name := range names {
		rights = append(rights, right{c, kmsg.ACLOperationDescribe, resource, name}, right{c, kmsg.ACLOperationDescribeConfigs, resource, name})
	}
	return rights
}

// rulesOf sorts the ACLs, so that each run keeps the same one of two that grant a right.
func rulesOf(list []acl.Binding) *authz.Rules {
	var entries []*authz.Entry
	for _, a := range acl.Without(list, nil) {
		entries = append(entries, &authz.Entry{ResourceType: a.Resource, ResourceName: a.Name, PatternType: a.Pattern,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.Permission})
	}
	rules, _ := authz.New("", false) // only a super user can be invalid
	return rules.With(entries...)
}

func bindingOf(e *authz.Entry) acl.Binding {
	return acl.Binding{Resource: e.ResourceType, Name: e.ResourceName, Pattern: e.PatternType,
		Principal: e.Principal, Host: e.Host, Operation: e.Operation, Permission: e.Permission}
}
