package user

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/sasl"
)

// Command returns gregor user.
func Command() *cobra.Command {
	var o client.Options
	cmd := command.Group("user", "Show, create and delete the users that log in with SCRAM",
		`  gregor user create alice -b broker:9092
  gregor user list`,
		&cobra.Command{
			Use: "list [USER...]", Short: "List users with their mechanisms",
			Example: "  gregor user list -b broker:9092 -o json",
			RunE: func(cmd *cobra.Command, names []string) error {
				warnOfPrincipals(cmd.Context(), names)
				ask := func(ctx context.Context, cl *kgo.Client) ([]User, error) { return Describe(ctx, cl, names...) }
				return client.Show(cmd, &o, ask, printUsers)
			},
		},
		newPasswordCommand(&o, "create", "Create a user", "Creates a user. Only the salted password is sent to the cluster."),
		newPasswordCommand(&o, "set-password", "Change the password of a user",
			"Changes the password for all mechanisms of a user, and adds those of --mechanism.\nOpen connections continue until they must log in again."),
		command.Acts(&cobra.Command{
			Use: "delete USER...", Short: "Delete users",
			Long:    "Deletes the passwords of users. Their ACLs, quotas and delegation tokens remain, and open\nconnections continue until they must log in again.",
			Example: "  gregor user delete alice -b broker:9092",
			Args:    command.Named("name a user: gregor user delete USER ('gregor user list' shows them)"),
			RunE: func(cmd *cobra.Command, names []string) error {
				warnOfPrincipals(cmd.Context(), names)
				ask := func(ctx context.Context, cl *kgo.Client) ([]User, error) {
					return remove(ctx, cl, names, command.DryRun(cmd))
				}
				return client.Show(cmd, &o, client.Destructive(cmd, &o, "Delete the passwords of "+strings.Join(names, ", ")+"?", ask), printResults)
			},
		}))
	o.Register(cmd)
	return cmd
}

func warnOfPrincipals(ctx context.Context, names []string) {
	for _, name := range names {
		_ = client.CheckUserName(ctx, name, false) // it only prints
	}
}

// passwordChange is one run of gregor user create or set-password.
type passwordChange struct {
	creates    bool
	dryRun     bool
	file       string
	mechanisms []string
	iterations int32 // 0 keeps those of an existing credential
}

func newPasswordCommand(o *client.Options, verb, short, long string) *cobra.Command {
	c := passwordChange{creates: verb == "create"}
	cmd := &cobra.Command{
		Use: verb + " USER", Short: short,
		Long: long + "\nThe password is asked for at a terminal. Otherwise it is the only line of the standard input.",
		Example: "  gregor user " + verb + " alice -b broker:9092\n" +
			"  gregor user " + verb + " alice --password-file /run/secrets/alice --mechanism SCRAM-SHA-512",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" { // the message has no argument, because one may be the password
				return command.Usage("name one user, and no password: gregor user %s USER", verb)
			}
			return client.CheckUserName(cmd.Context(), args[0], c.creates)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.checkFlags(); err != nil {
				return err
			}
			ask := func(ctx context.Context, cl *kgo.Client) ([]User, error) {
				return c.run(ctx, cl, args[0], cmd.InOrStdin(), cmd.ErrOrStderr())
			}
			if c.dryRun = command.DryRun(cmd); !c.creates {
				ask = client.Destructive(cmd, o, "", ask)
			}
			return client.Show(cmd, o, ask, printResults)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.file, "password-file", "", "`file` whose only line is the password")
	f.StringSliceVar(&c.mechanisms, "mechanism", nil, "`names`: SCRAM-SHA-256 or SCRAM-SHA-512, comma separated (default: both for a new user)")
	f.Int32Var(&c.iterations, "iterations", 0, fmt.Sprintf("`number` of hash iterations, %d to %d (default: as before, or %[1]d)", sasl.MinIterations, sasl.MaxIterations))
	return command.Acts(cmd)
}

func (c *passwordChange) checkFlags() error {
	for i, name := range c.mechanisms {
		if c.mechanisms[i] = strings.ToUpper(strings.TrimSpace(name)); mechanisms[c.mechanisms[i]] == 0 {
			return command.Usage("--mechanism %q: write SCRAM-SHA-256 or SCRAM-SHA-512", name)
		}
	}
	if c.iterations != 0 && (c.iterations < sasl.MinIterations || c.iterations > sasl.MaxIterations) {
		return command.Usage("--iterations %d: write a number from %d to %d", c.iterations, sasl.MinIterations, sasl.MaxIterations)
	}
	if c.creates && len(c.mechanisms) == 0 {
		c.mechanisms = slices.Collect(maps.Keys(mechanisms))
	}
	return nil
}

func (c *passwordChange) run(ctx context.Context, cl *kgo.Client, name string, in io.Reader, prompts io.Writer) ([]User, error) {
	u, iterations := User{Name: name, Result: "created"}, map[string]int32{}
	for _, m := range c.mechanisms {
		iterations[m] = sasl.MinIterations
	}
	switch found, err := Describe(ctx, cl, name); {
	case c.creates && errors.Is(err, ErrNoUser):
	case err != nil:
		return nil, err
	case c.creates:
		return nil, failed(name, errors.New("it exists; change its password with 'gregor user set-password'"))
	default:
		u.Result = "changed"
		for _, old := range found[0].Credentials { // all of them, or the old password would still work
			iterations[old.Mechanism] = old.Iterations
		}
	}
	for _, m := range slices.Sorted(maps.Keys(iterations)) {
		u.Credentials = append(u.Credentials, Credential{m, cmp.Or(c.iterations, iterations[m])})
	}
	if u.Result = command.Result(c.dryRun, u.Result); c.dryRun && c.file == "" { // nobody should type a password that is not stored
		return []User{u}, nil
	}
	password, err := readPassword(ctx, c.file, in, prompts)
	if err == nil && !c.dryRun {
		err = store(ctx, cl, u, password)
	}
	if err != nil {
		return nil, err
	}
	return []User{u}, nil
}

func printUsers(t io.Writer, list []User) {
	fmt.Fprintln(t, "USER\tMECHANISM\tITERATIONS")
	for _, u := range list {
		for _, c := range u.Credentials {
			fmt.Fprintf(t, "%s\t%s\t%d\n", command.Text(u.Name), c.Mechanism, c.Iterations)
		}
	}
}

func printResults(t io.Writer, list []User) {
	for _, u := range list {
		fmt.Fprintf(t, "%s: %s\n", command.Text(u.Name), u.Result)
	}
}
