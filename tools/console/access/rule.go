package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/security/principal"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/console/web"
)

const (
	everybody = "User:*"
	anyGroup  = "Group:*"
)

// resourceType is a type of resource of ACLs.
type resourceType struct {
	name       string   // as in an acl.Entry
	one, all   string   // for a person
	operations []string // those that have an effect, without ALL
}

var resourceTypes = []resourceType{
	newResourceType(kmsg.ACLResourceTypeTopic, "topic"),
	newResourceType(kmsg.ACLResourceTypeGroup, "group"),
	newResourceType(kmsg.ACLResourceTypeTransactionalId, "transactional id"),
	newResourceType(kmsg.ACLResourceTypeCluster, "cluster"),
	newResourceType(kmsg.ACLResourceTypeDelegationToken, "delegation token"),
	newResourceType(kmsg.ACLResourceTypeUser, "user"),
}

func newResourceType(kind kmsg.ACLResourceType, noun string) resourceType {
	t := resourceType{name: kind.String(), one: noun, all: noun + "s"}
	for _, op := range acl.OperationsOn(kind) {
		t.operations = append(t.operations, acl.OperationName(op))
	}
	return t
}

var operations = strings.Fields("ALL READ WRITE CREATE DELETE ALTER DESCRIBE ALTER_CONFIGS DESCRIBE_CONFIGS " +
	"CLUSTER_ACTION IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS TWO_PHASE_COMMIT")

func typeOf(name string) (_ resourceType, known bool) {
	if i := slices.IndexFunc(resourceTypes, func(t resourceType) bool { return t.name == name }); i >= 0 {
		return resourceTypes[i], true
	}
	return resourceType{name: name, one: name, all: name}, false
}

// word returns a constant of Kafka as a command has it: alter-configs for ALTER_CONFIGS.
func word(constant string) string { return strings.ReplaceAll(strings.ToLower(constant), "_", "-") }

func words(constants []string) (out []string) {
	for _, c := range constants {
		out = append(out, word(c))
	}
	return out
}

func listOf(operations []string) string { return strings.Join(words(operations), ", ") }

// rule stands for the entries that differ only in their operations.
type rule struct {
	acl.Entry  // without an operation
	operations []string
}

// rulesOf keeps the order of the entries.
func rulesOf(entries []acl.Entry) (rules []rule) {
	index := make(map[acl.Entry]int, len(entries))
	for _, e := range entries {
		operation := e.Operation
		e.Operation = ""
		i, found := index[e]
		if !found {
			i, index[e], rules = len(rules), len(rules), append(rules, rule{Entry: e})
		}
		rules[i].operations = append(rules[i].operations, operation)
	}
	return rules
}

// resource returns the words for the rule's resource, and the name that follows them, which may be "".
func (u rule) resource() (kind, name string) {
	switch t, _ := typeOf(u.Resource); {
	case u.Pattern == "PREFIXED":
		return t.all + " that begin with", u.Name
	case u.Resource == "CLUSTER":
		return "the cluster", ""
	case u.Name == "*":
		return "all " + t.all, ""
	default:
		return t.one, u.Name
	}
}

func (u rule) searchText() string {
	kind, name := u.resource()
	return strings.Join(append(words(u.operations), u.Principal, u.Permission, kind, name, u.Host), " ")
}

func (u rule) removeURL() string {
	return web.URL("/acls/remove", "principal", u.Principal, "permission", u.Permission, "resource", u.Resource, "name", u.Name, "pattern", u.Pattern, "host", u.Host)
}

// isNameable reports whether gregor acl can select exactly this rule. An empty flag would select more.
func (u rule) isNameable() bool {
	_, known := typeOf(u.Resource)
	return known && u.Principal != "" && u.Name != "" && u.Host != "" && (u.Resource != "CLUSTER" || u.Name == clusterName) &&
		(u.Pattern == "LITERAL" || u.Pattern == "PREFIXED") && (u.Permission == "ALLOW" || u.Permission == "DENY")
}

const clusterName = "kafka-cluster"

// command returns a command of gregor acl for the rule's principal, operations and resource.
func (u rule) command(verb string) web.Command {
	c := web.Gregor("acl "+verb, append([]string{u.Principal}, words(u.operations)...)...)
	if u.Resource == "CLUSTER" {
		c = c.Switch("cluster", true)
	} else {
		c = c.Flag(word(u.Resource), u.Name)
	}
	return c.Switch("prefixed", u.Pattern == "PREFIXED")
}

// stored returns the operations that the cluster has for a rule that is nameable.
func (u rule) stored(ctx context.Context, cl *kgo.Client) (operations []string, _ error) {
	f := acl.AnyEntry()
	f.ResourceType, _ = kmsg.ParseACLResourceType(u.Resource)
	f.ResourceName, f.Principal = &u.Name, &u.Principal
	entries, err := acl.List(ctx, cl, f)
	for _, found := range rulesOf(entries) {
		if found.Entry == u.Entry {
			operations = found.operations
		}
	}
	return operations, err
}

// hasStill returns the check that the cluster still has exactly these operations for a rule.
func (u rule) hasStill(operations []string) func(context.Context, *kgo.Client) error {
	return func(ctx context.Context, cl *kgo.Client) error {
		now, err := u.stored(ctx, cl)
		if err == nil && !slices.Equal(now, operations) {
			return fmt.Errorf("the entries were changed after the preview, and now have these operations: %s", cmp.Or(listOf(now), "none"))
		}
		return err
	}
}

// concerns reports whether the rule is for a principal.
func (u rule) concerns(who string) bool {
	return u.Principal == who || u.Principal == everybody || u.Principal == anyGroup && principal.IsGroup(who)
}

// isForGroup reports whether the rule is for the members of a group. Only their access tokens say who they are.
func (u rule) isForGroup() bool { return principal.IsGroup(u.Principal) }

// bindings returns an entry for each operation of a rule that is nameable.
func (u rule) bindings() (list []acl.Binding) {
	for _, operation := range u.operations {
		e := u.Entry
		e.Operation = operation
		list = append(list, e.Binding())
	}
	return list
}

// locksOut reports whether the loss of the rule's operations can take away the right to change ACLs.
func (u rule) locksOut() bool {
	return u.Resource == "CLUSTER" && (slices.Contains(u.operations, "ALTER") || slices.Contains(u.operations, "ALL"))
}
