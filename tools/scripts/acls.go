package scripts

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/acl"
)

var acls = Script{name: "kafka-acls", summary: "This tool helps to manage acls on kafka.", usageOnBadOption: true, run: runACLs, options: append([]option{
	{name: "add", help: "add entries"},
	{name: "remove", help: "remove entries"},
	{name: "list", help: "list entries"},
	{name: "topic", arg: "topic", repeated: true, help: "a topic; * means all"},
	{name: "group", arg: "group", repeated: true, help: "a consumer group; * means all"},
	{name: "transactional-id", arg: "id", repeated: true, help: "a transactional id; * means all"},
	{name: "delegation-token", arg: "id", repeated: true, help: "a delegation token"},
	{name: "user-principal", arg: "user", repeated: true, help: "a user, whose tokens are created or shown"},
	{name: "cluster", help: "the cluster itself"},
	{name: "resource-pattern-type", arg: "type", help: "literal, prefixed, any or match (default: literal)"},
	{name: "operation", arg: "operation", repeated: true, help: "the operation (default: All)"},
	{name: "allow-principal", arg: "type:name", repeated: true, help: "who may do it, such as User:alice"},
	{name: "deny-principal", arg: "type:name", repeated: true, help: "who may not do it"},
	{name: "allow-host", arg: "address", repeated: true, help: "from where (default: *)"},
	{name: "deny-host", arg: "address", repeated: true, help: "from where not (default: *)"},
	{name: "principal", arg: "type:name", repeated: true, help: "with --list: only the entries of this principal"},
	{name: "producer", help: "all that a producer needs for the topic"},
	{name: "consumer", help: "all that a consumer needs for the topic and the group"},
	{name: "idempotent", help: "with --producer: idempotent writes"},
	{name: "force", help: "do not ask"},
}, brokersOrControllers...)}

func checkACLs(c *call) error {
	switch c.count("bootstrap-server", "bootstrap-controller") {
	case 2:
		return usage("Only one of --bootstrap-server or --bootstrap-controller must be specified")
	case 0:
		return usage("One of --bootstrap-server or --bootstrap-controller must be specified")
	}
	if c.count("add", "remove", "list") != 1 {
		return usage("Command must include exactly one action: --list, --add, --remove. ")
	}
	if err := c.exclude("list", "producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"); err != nil {
		return err
	}
	for _, role := range []string{"producer", "consumer"} {
		if err := c.exclude(role, "operation", "deny-principal", "deny-host"); err != nil {
			return err
		}
	}
	switch {
	case c.has("principal") && !c.has("list"):
		return usage("The --principal option is only available if --list is set")
	case c.has("producer") && !c.has("topic"):
		return usage("With --producer you must specify a --topic")
	case c.has("idempotent") && !c.has("producer"):
		return usage("The --idempotent option is only available if --producer is set")
	case c.has("consumer") && (!c.has("topic") || !c.has("group") || !c.has("producer") && c.count("cluster", "transactional-id") > 0):
		return usage("With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified.")
	}
	return nil
}

// aclResource identifies a resource, or several resources by a name pattern.
type aclResource struct {
	kind    kmsg.ACLResourceType
	name    string
	pattern kmsg.ACLResourcePatternType
}

func (r aclResource) text(class string) string {
	return fmt.Sprintf("%s(resourceType=%v, name=%s, patternType=%v)", class, r.kind, r.name, r.pattern)
}

func (r aclResource) filter() acl.Filter {
	f := acl.AnyEntry()
	f.ResourceType, f.ResourceName, f.ResourcePatternType = r.kind, &r.name, r.pattern
	return f
}

// resources returns the resources that the options name.
func (c *call) resources() ([]aclResource, error) {
	pattern, err := kmsg.ParseACLResourcePatternType(cmp.Or(c.value("resource-pattern-type"), "literal"))
	if err != nil {
		return nil, usage("Unknown resource-pattern-type: %s", c.value("resource-pattern-type"))
	}
	var out []aclResource
	for _, o := range []struct {
		option string
		kind   kmsg.ACLResourceType
	}{{"topic", kmsg.ACLResourceTypeTopic}, {"group", kmsg.ACLResourceTypeGroup}, {"transactional-id", kmsg.ACLResourceTypeTransactionalId},
		{"delegation-token", kmsg.ACLResourceTypeDelegationToken}, {"user-principal", kmsg.ACLResourceTypeUser}} {
		for _, name := range c.values[o.option] {
			out = append(out, aclResource{o.kind, strings.TrimSpace(name), pattern})
		}
	}
	if pattern == kmsg.ACLResourcePatternTypeLiteral && c.count("cluster", "idempotent") > 0 {
		out = append(out, aclResource{kmsg.ACLResourceTypeCluster, "kafka-cluster", pattern})
	}
	if len(out) == 0 && !c.has("list") {
		return nil, usage("You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>")
	}
	return out, nil
}

// operations returns the operations that the options select for a resource type.
func (c *call) operations(kind kmsg.ACLResourceType) ([]kmsg.ACLOperation, error) {
	var out []kmsg.ACLOperation
	if c.has("producer") {
		out = append(out, map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic:           {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationCreate},
			kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe},
			kmsg.ACLResourceTypeCluster:         {kmsg.ACLOperationIdempotentWrite}}[kind]...)
	}
	if c.has("consumer") {
		out = append(out, map[kmsg.ACLResourceType][]kmsg.ACLOperation{
			kmsg.ACLResourceTypeTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe},
			kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationRead}}[kind]...)
	}
	if c.count("producer", "consumer") == 0 {
		names := c.values["operation"]
		if len(names) == 0 {
			names = []string{"all"}
		}
		for _, name := range names {
			o, err := acl.ParseOperation(strings.TrimSpace(name))
			if err != nil {
				return nil, usage("ResourceType %v does not support the operation %s", kind, name)
			}
			out = append(out, o)
		}
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// entries returns the access control entries to create for a resource, according to the options.
func (c *call) entries(r aclResource) ([]kmsg.CreateACLsRequestCreation, error) {
	operations, err := c.operations(r.kind)
	if err != nil {
		return nil, err
	}
	var out []kmsg.CreateACLsRequestCreation
	for _, p := range []struct {
		principals, hosts string
		permission        kmsg.ACLPermissionType
	}{{"allow-principal", "allow-host", kmsg.ACLPermissionTypeAllow}, {"deny-principal", "deny-host", kmsg.ACLPermissionTypeDeny}} {
		hosts := c.values[p.hosts]
		if len(hosts) == 0 {
			hosts = []string{"*"}
		}
		for _, principal := range c.values[p.principals] {
			for _, o := range operations {
				for _, host := range hosts {
					out = append(out, kmsg.CreateACLsRequestCreation{ResourceType: r.kind, ResourceName: r.name, ResourcePatternType: r.pattern,
						Principal: strings.TrimSpace(principal), Host: strings.TrimSpace(host), Operation: o, PermissionType: p.permission})
				}
			}
		}
	}
	return out, nil
}

func entryText(principal, host, operation, permission string) string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", principal, host, operation, permission)
}

func runACLs(ctx context.Context, c *call) error {
	if err := checkACLs(c); err != nil {
		return err
	}
	resources, err := c.resources()
	if err != nil {
		return err
	}
	cl, done, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer done()
	switch {
	case c.has("list"):
		err = listACLs(ctx, c, cl, resources)
	case c.has("add"):
		err = addACLs(ctx, c, cl, resources)
	default:
		err = removeACLs(ctx, c, cl, resources)
	}
	return err
}

// aclFailed prints an error, if there is one. The script goes on with the other resources.
func (c *call) aclFailed(err error) bool {
	for _, err := range each(err) {
		c.failf("Error while executing ACL command: %s\n", exception(err, ""))
	}
	return err != nil
}

func listACLs(ctx context.Context, c *call, cl kmsg.Requestor, resources []aclResource) error {
	filters := []acl.Filter{acl.AnyEntry()}
	if len(resources) > 0 {
		filters = nil
	}
	for _, r := range resources {
		filters = append(filters, r.filter())
	}
	var found []acl.Entry
	for _, f := range filters {
		entries, err := acl.List(ctx, cl, f)
		c.aclFailed(err)
		found = append(found, entries...)
	}
	if !c.has("principal") {
		printACLs(c, found)
	}
	for _, p := range c.values["principal"] {
		c.printf("ACLs for principal `%s`\n", p)
		printACLs(c, slices.DeleteFunc(slices.Clone(found), func(e acl.Entry) bool { return e.Principal != p }))
	}
	return nil
}

// printACLs prints access control entries, with a heading for each resource. The entries must be
// sorted by resource.
func printACLs(c *call, entries []acl.Entry) {
	last := ""
	for _, e := range entries {
		if r := fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", e.Resource, e.Name, e.Pattern); r != last {
			if last != "" {
				fmt.Fprintln(c.out)
			}
			last = r
			c.printf("Current ACLs for resource `%s`:\n", r)
		}
		c.printf("\t%s\n", entryText(e.Principal, e.Host, e.Operation, e.Permission))
	}
	if last != "" {
		fmt.Fprintln(c.out)
	}
}

func addACLs(ctx context.Context, c *call, cl kmsg.Requestor, resources []aclResource) error {
	for _, r := range resources {
		if r.pattern != kmsg.ACLResourcePatternTypeLiteral && r.pattern != kmsg.ACLResourcePatternTypePrefixed {
			return usage("A '--resource-pattern-type' value of '%v' is not valid when adding acls.", r.pattern)
		}
		wanted, err := c.entries(r)
		if err != nil {
			return err
		}
		if len(wanted) == 0 {
			return usage("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
		}
		existing, err := acl.List(ctx, cl, r.filter())
		if c.aclFailed(err) {
			continue
		}
		var lines []string
		wanted = slices.DeleteFunc(wanted, func(w kmsg.CreateACLsRequestCreation) bool {
			text := entryText(w.Principal, w.Host, acl.OperationName(w.Operation), w.PermissionType.String())
			exists := slices.ContainsFunc(existing, func(e acl.Entry) bool { return entryText(e.Principal, e.Host, e.Operation, e.Permission) == text })
			if exists {
				fmt.Fprintf(c.out, "Acl (pattern=%s, entry=%s) already exists.\n", r.text("ResourcePattern"), text)
			} else {
				lines = append(lines, "\t"+text)
			}
			return exists
		})
		if len(wanted) == 0 {
			continue
		}
		fmt.Fprintf(c.out, "Adding ACLs for resource `%s`: \n %s\n\n", r.text("ResourcePattern"), strings.Join(lines, "\n"))
		c.aclFailed(acl.Add(ctx, cl, wanted))
	}
	return nil
}

func removeACLs(ctx context.Context, c *call, cl kmsg.Requestor, resources []aclResource) error {
	answers := bufio.NewScanner(c.in)
	for _, r := range resources {
		entries, err := c.entries(r)
		if err != nil {
			return err
		}
		question, filters := fmt.Sprintf("Are you sure you want to delete all ACLs for resource filter `%s`? (y/n)", r.text("ResourcePattern")), []acl.Filter{r.filter()}
		if len(entries) > 0 {
			filters = nil
			var lines []string
			for i := range entries {
				e, f := &entries[i], r.filter()
				f.Principal, f.Host, f.Operation, f.PermissionType = &e.Principal, &e.Host, e.Operation, e.PermissionType
				filters = append(filters, f)
				text := entryText(e.Principal, e.Host, acl.OperationName(e.Operation), e.PermissionType.String())
				lines = append(lines, "\t"+text)
			}
			question = fmt.Sprintf("Are you sure you want to remove ACLs: \n %s\n from resource filter `%s`? (y/n)", strings.Join(lines, "\n"), r.text("ResourcePattern"))
		}
		if !c.has("force") {
			fmt.Fprintln(c.out, question)
			if !answers.Scan() {
				return cmp.Or(answers.Err(), errors.New("There is no answer on the standard input: add --force to remove without a question."))
			}
			if !strings.EqualFold(strings.TrimSpace(answers.Text()), "y") {
				continue
			}
		}
		_, err = acl.Remove(ctx, cl, filters)
		c.aclFailed(err)
	}
	return nil
}
