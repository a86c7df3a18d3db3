// Package acl has the flags and the output of gregor acl. Package admin/acl does the work.
package acl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin/acl"
	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// Command returns gregor acl.
func Command() *cobra.Command {
	var o cli.Options
	cmd := command.Group("acl", "Show and change who may do what",
		`  gregor acl allow User:alice read describe --topic orders -b broker:9092
  gregor acl who --topic orders
  gregor acl remove User:alice --topic orders`,
		newListCommand(&o), newWhoCommand(&o), newAddCommand(&o, kmsg.ACLPermissionTypeAllow, "allow", "Allow operations to a principal"),
		newAddCommand(&o, kmsg.ACLPermissionTypeDeny, "deny", "Deny operations to a principal, also those that another entry allows"), newRemoveCommand(&o))
	o.Register(cmd)
	return cmd
}

func newListCommand(o *cli.Options) *cobra.Command {
	var r resources
	var principal string
	cmd := &cobra.Command{
		Use: "list", Short: "List access control entries", Args: command.NoArgs,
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
			return cli.Show(cmd, o, ask, printEntries)
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&principal, "principal", "", "only entries of this `principal`, such as User:alice")
	return cmd
}

func newAddCommand(o *cli.Options, permission kmsg.ACLPermissionType, verb, short string) *cobra.Command {
	var r resources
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
				warnings := []string{acl.Ineffective(ctx, cl, args[0])}
				for i := range entries {
					warnings = append(warnings, misleadingName(&entries[i]))
				}
				command.Warn(cmd, slices.Compact(warnings)...)
				if command.DryRun(cmd) {
					return acl.PlanAdd(ctx, cl, entries)
				}
				return acl.AddEach(ctx, cl, entries)
			}
			if permission == kmsg.ACLPermissionTypeDeny {
				ask = cli.Destructive(cmd, o, "", ask)
			}
			return cli.Show(cmd, o, ask, printCount(cmd, "added"))
		},
	}
	r.register(cmd.Flags())
	return command.Acts(cmd)
}

func newRemoveCommand(o *cli.Options) *cobra.Command {
	var r resources
	var permission string
	cmd := &cobra.Command{
		Use: "remove PRINCIPAL [OPERATION...]", Short: "Remove the entries of a principal for resources", Args: command.Named("name the principal: gregor acl remove User:alice --topic orders"),
		Example: "  gregor acl remove User:alice read --topic orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			filters, err := removalFilters(&r, permission, args[0], args[1:])
			if err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]acl.Entry, error) {
				if command.DryRun(cmd) {
					return acl.ListEach(ctx, cl, filters)
				}
				return acl.Remove(ctx, cl, filters)
			}
			return cli.Show(cmd, o, cli.Destructive(cmd, o, "", ask), printCount(cmd, "removed"))
		},
	}
	r.register(cmd.Flags())
	cmd.Flags().StringVar(&permission, "permission", "any", "remove only the entries of this `kind`: allow or deny")
	return command.Acts(cmd)
}

// removalFilters returns a filter for each resource and operation. No operation means all.
func removalFilters(r *resources, permission, principal string, operations []string) (out []acl.Filter, _ error) {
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
			if f.Operation, err = kmsg.ParseACLOperation(text); err != nil {
				return nil, human.AsUsage(err)
			}
			out = append(out, f)
		}
	}
	return out, nil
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
