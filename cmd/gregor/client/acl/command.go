// Package acl has the flags and the output of gregor acl. Package admin/acl does the work.
package acl

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/admin/acl"
	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/cmd/gregor/human"
	"github.com/gregorbroker/gregor/internal/lazyregexp"
)

// resource has the flags that select the resource of an entry.
type resource struct {
	topic, group, transactionalID, token, user, host string
	cluster, prefixed                                bool
}

func (r *resource) register(f *pflag.FlagSet) {
	f.StringVar(&r.topic, "topic", "", "a `topic`; * means all")
	f.StringVar(&r.group, "group", "", "a `group` of any type; * means all")
	f.StringVar(&r.transactionalID, "transactional-id", "", "a transactional `id`; * means all")
	f.StringVar(&r.token, "delegation-token", "", "the `id` of a delegation token")
	f.StringVar(&r.user, "user", "", "a `user`, whose delegation tokens are created or shown")
	f.BoolVar(&r.cluster, "cluster", false, "the cluster itself")
	f.BoolVar(&r.prefixed, "prefixed", false, "the name is the beginning of names")
	f.StringVar(&r.host, "host", "", "an `address` from which clients connect (default: all)")
}

// chosen returns the resource that the flags select. The bool is false if the flags select no
// resource.
func (r *resource) chosen() (kmsg.ACLResourceType, string, bool, error) {
	var kind kmsg.ACLResourceType
	name, found := "", 0
	for _, f := range []struct {
		kind kmsg.ACLResourceType
		name string
	}{{kmsg.ACLResourceTypeTopic, r.topic}, {kmsg.ACLResourceTypeGroup, r.group}, {kmsg.ACLResourceTypeTransactionalId, r.transactionalID},
		{kmsg.ACLResourceTypeDelegationToken, r.token}, {kmsg.ACLResourceTypeUser, r.user}} {
		if f.name != "" {
			kind, name, found = f.kind, f.name, found+1
		}
	}
	if r.cluster {
		kind, name, found = kmsg.ACLResourceTypeCluster, "kafka-cluster", found+1
	}
	if found > 1 {
		return kind, name, false, human.Usage("name one of --topic, --group, --transactional-id, --delegation-token, --user and --cluster")
	}
	return kind, name, found == 1, nil
}

// filter returns a filter for the selected resource, or for all resources if none is selected.
func (r *resource) filter() (acl.Filter, error) {
	f := acl.AnyEntry()
	kind, name, found, err := r.chosen()
	if found {
		f.ResourceType, f.ResourceName = kind, &name
	}
	if r.prefixed {
		f.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if r.host != "" {
		f.Host = &r.host
	}
	return f, err
}

// Command returns gregor acl.
func Command() *cobra.Command {
	var o client.Options
	cmd := command.Group("acl", "Show and change who may do what",
		`  gregor acl allow User:alice read describe --topic orders -b broker:9092
  gregor acl list --topic orders
  gregor acl remove User:alice --topic orders`,
		newListCommand(&o), newAddCommand(&o, kmsg.ACLPermissionTypeAllow, "allow", "Allow operations to a principal"),
		newAddCommand(&o, kmsg.ACLPermissionTypeDeny, "deny", "Deny operations to a principal, also those that another entry allows"), newRemoveCommand(&o))
	o.Register(cmd)
	return cmd
}

func newListCommand(o *client.Options) *cobra.Command {
	var r resource
	var principal string
	cmd := &cobra.Command{
		Use: "list", Short: "List access control entries", Args: command.NoArgs,
		Example: "  gregor acl list --principal User:alice -b broker:9092 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := r.filter()
			if err != nil {
				return err
			}
			if principal != "" {
				f.Principal = &principal
			}
			return client.Show(cmd, o, func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) { return acl.List(ctx, cl, f) }, printEntries)
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&principal, "principal", "", "only entries of this `principal`, such as User:alice")
	return cmd
}

func newAddCommand(o *client.Options, permission kmsg.ACLPermissionType, verb, short string) *cobra.Command {
	var r resource
	cmd := &cobra.Command{
		Use: verb + " PRINCIPAL OPERATION...", Short: short,
		Example: "  gregor acl " + verb + " User:alice read describe --topic orders -b broker:9092",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 || !strings.Contains(args[0], ":") {
				return human.Usage("write a principal and what it may do: gregor acl %s User:alice read --topic orders", verb)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			entries, err := r.entries(permission, args[0], args[1:])
			if err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) {
				for _, warning := range []string{acl.Ineffective(ctx, cl, args[0]), misleadingName(&entries[0])} {
					if warning != "" {
						fmt.Fprintln(cmd.ErrOrStderr(), "gregor: warning:", human.Text(warning))
					}
				}
				if command.DryRun(cmd) {
					return acl.PlanAdd(ctx, cl, entries)
				}
				return acl.AddEach(ctx, cl, entries)
			}
			if permission == kmsg.ACLPermissionTypeDeny {
				ask = client.Destructive(cmd, o, "", ask)
			}
			return client.Show(cmd, o, ask, printCount(cmd, "added"))
		},
	}
	r.register(cmd.Flags())
	return command.Acts(cmd)
}

func (r *resource) entries(permission kmsg.ACLPermissionType, principal string, operations []string) ([]kmsg.CreateACLsRequestCreation, error) {
	kind, name, found, err := r.chosen()
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, human.Usage("say what the entry is about, for example with --topic")
	}
	one := kmsg.CreateACLsRequestCreation{ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: principal, Host: "*", PermissionType: permission}
	if r.prefixed {
		one.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if r.host != "" {
		one.Host = r.host
	}
	var out []kmsg.CreateACLsRequestCreation
	for _, text := range operations {
		if one.Operation, err = kmsg.ParseACLOperation(text); err != nil {
			return nil, human.Usage("%s is no operation: write all, read, write, create, delete, alter, describe, alter-configs, describe-configs, cluster-action or idempotent-write", text)
		}
		out = append(out, one)
	}
	return out, nil
}

func newRemoveCommand(o *client.Options) *cobra.Command {
	var r resource
	var permission string
	cmd := &cobra.Command{
		Use: "remove PRINCIPAL [OPERATION...]", Short: "Remove the entries of a principal for a resource", Args: command.Named("name the principal: gregor acl remove User:alice --topic orders"),
		Example: "  gregor acl remove User:alice read --topic orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := r.filter()
			if err != nil {
				return err
			}
			if f.ResourceName == nil {
				return human.Usage("say which entries to remove, for example with --topic")
			}
			f.Principal = &args[0]
			if f.PermissionType, err = kmsg.ParseACLPermissionType(permission); err != nil {
				return human.Usage("--permission %s: write allow, deny or any", permission)
			}
			if !r.prefixed {
				f.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral // as in allow and deny
			}
			filters := []acl.Filter{f}
			for i, text := range args[1:] {
				if f.Operation, err = kmsg.ParseACLOperation(text); err != nil {
					return human.AsUsage(err)
				}
				filters = append(filters[:i], f)
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) {
				if command.DryRun(cmd) {
					return acl.PlanRemove(ctx, cl, filters)
				}
				return acl.Remove(ctx, cl, filters)
			}
			return client.Show(cmd, o, client.Destructive(cmd, o, "", ask), printCount(cmd, "removed"))
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&permission, "permission", "any", "remove only the entries of this `kind`: allow or deny")
	return command.Acts(cmd)
}

func printCount(cmd *cobra.Command, done string) func(io.Writer, []acl.Entry) {
	return func(t io.Writer, list []acl.Entry) {
		if command.DryRun(cmd) && len(list) > 0 {
			printEntries(t, list)
		}
		fmt.Fprintln(t, human.Count(len(list), "entry", "entries"), human.Result(command.DryRun(cmd), done))
	}
}

func printEntries(t io.Writer, list []acl.Entry) {
	fmt.Fprintln(t, "PERMISSION\tPRINCIPAL\tOPERATION\tRESOURCE\tNAME\tPATTERN\tHOST")
	for _, e := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", e.Permission, human.Text(e.Principal), e.Operation, e.Resource, human.Text(e.Name), e.Pattern, human.Text(e.Host))
	}
}

var topicCharacters = lazyregexp.New(`^[a-zA-Z0-9._-]+$`)

// misleadingName returns a warning if the name in an entry looks like a list or a pattern, or if no topic can have it.
func misleadingName(e *kmsg.CreateACLsRequestCreation) string {
	const cure = "repeat the flag for several names, and use --prefixed without * for their beginning"
	name := e.ResourceName
	switch {
	case name == "*" && e.ResourcePatternType == kmsg.ACLResourcePatternTypeLiteral:
	case e.ResourceType == kmsg.ACLResourceTypeTopic && !topicCharacters.MatchString(name):
		return fmt.Sprintf("%s matches no topic: %s", name, cure)
	case strings.ContainsAny(name, ",*") && e.ResourceType != kmsg.ACLResourceTypeUser: // the name of a certificate has commas
		return fmt.Sprintf("%s matches only these very characters: %s", name, cure)
	}
	return ""
}
