package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/security/sasl"
	"github.com/gregorbroker/gregor/tools/admin/user"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// UserCommand returns gregor user.
func UserCommand() *cobra.Command {
	var o Options
	cmd := command.Group("user", "Manage SASL/SCRAM users",
		`  gregor user create alice -b broker:9092
  gregor user list`,
		&cobra.Command{
			Use: "list [USER...]", Short: "List users with their mechanisms",
			Example: "  gregor user list -b broker:9092 -o json",
			RunE: func(cmd *cobra.Command, names []string) error {
				warnOfPrincipals(cmd.Context(), names)
				ask := func(ctx context.Context, cl *kgo.Client) ([]user.User, error) {
					return user.Describe(ctx, cl, names...)
				}
				return Show(cmd, &o, ask, printUsers)
			},
		},
		newUserPasswordCommand(&o, "create", "Create a user", "Creates a user, and lists the ACLs and quotas that its name already has.\nOnly the salted password is sent to the cluster."),
		newUserPasswordCommand(&o, "set-password", "Change a user's password",
			"Changes the password for all mechanisms of a user, and adds those of --mechanism.\nConnections with the old password are closed within seconds."),
		command.Acts(&cobra.Command{
			Use: "delete USER...", Short: "Delete users",
			Long:    "Deletes the passwords and delegation tokens of users. Their connections are closed within\nseconds. Their ACLs and quotas remain.",
			Example: "  gregor user delete alice -b broker:9092",
			Args:    command.Named("name a user: gregor user delete USER ('gregor user list' shows them)"),
			RunE: func(cmd *cobra.Command, names []string) error {
				warnOfPrincipals(cmd.Context(), names)
				ask := func(ctx context.Context, cl *kgo.Client) ([]user.User, error) {
					deleted, err := user.Delete(ctx, cl, names, command.DryRun(cmd))
					for _, u := range deleted {
						noteAccess(ctx, cmd, cl, u.Name, "these ACLs and quotas remain, and apply to a new user with this name")
					}
					return deleted, err
				}
				return Show(cmd, &o, destructive(cmd, &o, "Delete the passwords of "+strings.Join(names, ", ")+"?", ask), printUserResults)
			},
		}))
	o.Register(cmd)
	return cmd
}

func warnOfPrincipals(ctx context.Context, names []string) {
	for _, name := range names {
		_ = CheckUserName(ctx, name, false) // it only prints
	}
}

func newUserPasswordCommand(o *Options, verb, short, long string) *cobra.Command {
	c := user.PasswordChange{Creates: verb == "create"}
	var file string
	cmd := &cobra.Command{
		Use: verb + " USER", Short: short,
		Long: long + "\nThe password is asked for at a terminal. Otherwise it is the only line of the standard input.",
		Example: "  gregor user " + verb + " alice -b broker:9092\n" +
			"  gregor user " + verb + " alice --password-file /run/secrets/alice --mechanism SCRAM-SHA-512",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" { // the message has no argument, because one may be the password
				return human.Usage("name one user, and no password: gregor user %s USER", verb)
			}
			return CheckUserName(cmd.Context(), args[0], c.Creates)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPasswordFlags(&c); err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]user.User, error) {
				return changePassword(ctx, cmd, cl, &c, args[0], file)
			}
			c.DryRun = command.DryRun(cmd)
			if !c.Creates {
				ask = destructive(cmd, o, "", ask)
			}
			return Show(cmd, o, ask, printUserResults)
		},
	}
	f := cmd.Flags()
	f.StringVar(&file, "password-file", "", "`file` whose only line is the password")
	f.StringSliceVar(&c.Mechanisms, "mechanism", nil, "`names`: SCRAM-SHA-256 or SCRAM-SHA-512, comma separated (default: both for a new user)")
	f.Int32Var(&c.Iterations, "iterations", 0, fmt.Sprintf("`number` of hash iterations, %d to %d (default: as before, or %[1]d)", sasl.MinIterations, sasl.MaxIterations))
	return command.Acts(cmd)
}

// changePassword shows the access of a new user before it asks for the password, so that a person can still cancel.
func changePassword(ctx context.Context, cmd *cobra.Command, cl *kgo.Client, c *user.PasswordChange, name, file string) ([]user.User, error) {
	u, err := c.Plan(ctx, cl, name)
	if err != nil {
		return nil, err
	}
	if c.Creates {
		noteAccess(ctx, cmd, cl, name, "the new user gets these ACLs and quotas, which exist for its name")
	}
	if c.DryRun && file == "" { // nobody should type a password that is not stored
		return []user.User{u}, nil
	}
	password, err := readPassword(ctx, file, cmd.InOrStdin(), cmd.ErrOrStderr())
	if err != nil {
		return nil, err
	}
	u, err = c.Run(ctx, cl, name, password)
	if err != nil {
		return nil, err
	}
	return []user.User{u}, nil
}

// noteAccess prints the ACLs and quotas of a user's name below a heading, if it has any.
func noteAccess(ctx context.Context, cmd *cobra.Command, cl *kgo.Client, name, heading string) {
	access := user.ReadAccess(ctx, cl, name)
	out := cmd.ErrOrStderr()
	if access.Incomplete != nil {
		command.Warn(cmd, "user "+name+": "+access.Incomplete.Error())
	}
	if !access.IsEmpty() {
		fmt.Fprintf(out, "Note: %s: %s:\n", human.Text(name), heading)
	}
	if len(access.ACLs) > 0 {
		_ = printValues(out, false, access.ACLs, printACLs) // a note must not fail the command
	}
	if len(access.Quotas) > 0 {
		_ = printValues(out, false, access.Quotas, printQuotas)
	}
}

func checkPasswordFlags(c *user.PasswordChange) error {
	for i, name := range c.Mechanisms {
		if c.Mechanisms[i] = strings.ToUpper(strings.TrimSpace(name)); user.Mechanisms[c.Mechanisms[i]] == 0 {
			return human.Usage("--mechanism %q: write SCRAM-SHA-256 or SCRAM-SHA-512", name)
		}
	}
	if c.Iterations != 0 && (c.Iterations < sasl.MinIterations || c.Iterations > sasl.MaxIterations) {
		return human.Usage("--iterations %d: write a number from %d to %d", c.Iterations, sasl.MinIterations, sasl.MaxIterations)
	}
	if c.Creates && len(c.Mechanisms) == 0 {
		c.Mechanisms = slices.Collect(maps.Keys(user.Mechanisms))
	}
	return nil
}

func printUsers(t io.Writer, list []user.User) {
	fmt.Fprintln(t, "USER\tMECHANISM\tITERATIONS")
	for _, u := range list {
		for _, c := range u.Credentials {
			fmt.Fprintf(t, "%s\t%s\t%d\n", human.Text(u.Name), c.Mechanism, c.Iterations)
		}
	}
}

func printUserResults(t io.Writer, list []user.User) {
	for _, u := range list {
		fmt.Fprintf(t, "%s: %s\n", human.Text(u.Name), u.Result)
	}
}
