package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// ACLCommand returns gregor acl.
func ACLCommand() *cobra.Command {
	var o Options
	cmd := command.Group("acl", "Manage access control lists (ACLs)",
		`  gregor acl allow User:alice read describe --topic orders -b broker:9092
  gregor acl who --topic orders
  gregor acl remove User:alice --topic orders`,
		newACLListCommand(&o), newACLWhoCommand(&o), newACLAddCommand(&o, kmsg.ACLPermissionTypeAllow, "allow", "Grant permissions to a principal"),
		newACLAddCommand(&o, kmsg.ACLPermissionTypeDeny, "deny", "Deny operations to a principal, overriding any ACL that allows them"), newACLRemoveCommand(&o))
	cmd.Long = cmd.Short + ".\n\n" + aclRulesHelp
	o.Register(cmd)
	return cmd
}

func newACLListCommand(o *Options) *cobra.Command {
	var r aclResources
	var principal string
	cmd := &cobra.Command{
		Use: "list", Short: "List ACLs", Args: command.NoArgs,
		Example: "  gregor acl list --principal User:alice -b broker:9092 -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters, err := r.filters(kmsg.ACLResourcePatternTypeAny)
			if err != nil {
				return err
			}
			for i := range filters {
				if principal != "" {
					filters[i].Principal = &principal
				}
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) { return acl.ListEach(ctx, cl, filters) }
			return Show(cmd, o, ask, printACLs)
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&principal, "principal", "", "only entries of this `principal`, such as User:alice")
	return cmd
}

func newACLAddCommand(o *Options, permission kmsg.ACLPermissionType, verb, short string) *cobra.Command {
	var r aclResources
	cmd := &cobra.Command{
		Use: verb + " PRINCIPAL OPERATION...", Short: short,
		Long: short + `.

With resources of several types, each gets those of the operations that it has: a group
has no write, and a transactional id no read.`,
		Example: "  gregor acl " + verb + " User:alice read describe --topic orders -b broker:9092\n" +
			"  gregor acl " + verb + " User:billing read --topic orders --group billing",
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
				var bindings []acl.Binding
				for i := range entries {
					bindings = append(bindings, acl.BindingOf(&entries[i]))
				}
				warnings, err := acl.CheckAll(ctx, cl, bindings)
				if err != nil {
					return nil, human.AsUsage(err)
				}
				command.Warn(cmd, warnings...)
				if command.DryRun(cmd) {
					return acl.PlanAdd(ctx, cl, entries)
				}
				return acl.AddEach(ctx, cl, entries)
			}
			if permission == kmsg.ACLPermissionTypeDeny {
				ask = destructive(cmd, o, "", ask)
			}
			return Show(cmd, o, ask, printACLCount(cmd, "added"))
		},
	}
	r.register(cmd.Flags())
	return command.Acts(cmd)
}

func newACLRemoveCommand(o *Options) *cobra.Command {
	var r aclResources
	var permission string
	cmd := &cobra.Command{
		Use: "remove PRINCIPAL [OPERATION...]", Short: "Remove a principal's ACLs from resources", Args: command.Named("name the principal: gregor acl remove User:alice --topic orders"),
		Example: "  gregor acl remove User:alice read --topic orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			filters, err := aclRemovalFilters(&r, permission, args[0], args[1:])
			if err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) {
				if command.DryRun(cmd) {
					return acl.ListEach(ctx, cl, filters)
				}
				return acl.Remove(ctx, cl, filters)
			}
			return Show(cmd, o, destructive(cmd, o, "", ask), printACLCount(cmd, "removed"))
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&permission, "permission", "any", "remove only the entries of this `kind`: allow or deny")
	return command.Acts(cmd)
}

// aclRemovalFilters returns a filter for each resource and operation. No operation means all.
func aclRemovalFilters(r *aclResources, permission, principal string, operations []string) (out []acl.Filter, _ error) {
	filters, err := r.filters(kmsg.ACLResourcePatternTypeLiteral) // as in allow and deny
	if err != nil {
		return nil, err
	}
	if len(operations) == 0 {
		operations = []string{"any"}
	}
	for _, f := range filters {
		if f.ResourceName == nil {
			return nil, human.Usage("say which entries to remove, for example with --topic")
		}
		f.Principal = &principal
		if f.PermissionType, err = kmsg.ParseACLPermissionType(permission); err != nil {
			return nil, human.Usage("--permission %s: write allow, deny or any", permission)
		}
		for _, text := range operations {
			if f.Operation, err = acl.ParseOperation(text); err != nil {
				return nil, human.AsUsage(err)
			}
			out = append(out, f)
		}
	}
	return out, nil
}

func printACLCount(cmd *cobra.Command, done string) func(io.Writer, []acl.Entry) {
	return func(t io.Writer, list []acl.Entry) {
		if command.DryRun(cmd) && len(list) > 0 {
			printACLs(t, list)
		}
		fmt.Fprintln(t, human.Count(len(list), "entry", "entries"), human.Result(command.DryRun(cmd), done))
	}
}

func printACLs(t io.Writer, list []acl.Entry) {
	fmt.Fprintln(t, "PERMISSION\tPRINCIPAL\tOPERATION\tRESOURCE\tNAME\tPATTERN\tHOST")
	for _, e := range list {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", e.Permission, human.Text(e.Principal), e.Operation, e.Resource, human.Text(e.Name), e.Pattern, human.Text(e.Host))
	}
}

const aclRulesHelp = `A principal is User:NAME or Group:NAME. A host is an IP address, or a range such as 10.0.0.0/8.
A consumer group's regular expression matches the topics that the sender of its latest heartbeat may
describe. Changed ACLs apply to that expression within 10 minutes.

A client's groups are the values of gregor.acl.groups.claim in the OAuth token of its latest login.
The claim must be a string or a list of strings, of at most 32 KiB, or the login fails. Names are
compared exactly, so /ops is not ops. Group:* matches each client that has a group. If no node sets
that key, the entries of groups match nobody, as in Kafka.

The brokers do not ask the provider's UserInfo endpoint. So the groups are unknown for a token that
only refers to them (_claim_names, hasgroups), and for each delegation token. Every DENY for a group
applies to such a client, and no ALLOW for a group.`
