package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/quorum"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newQuorumAddCommand() *cobra.Command {
	return withVoterChange(quorum.Add, "is a voter already", &cobra.Command{
		Use: "add CONTROLLER", Short: "Add a running controller to the voters",
		Long: `Format the controller with --no-initial-controllers, and start it first. The
command waits until it has caught up. If a lost disk of this controller still has
the vote, the new disk replaces it. The command can be repeated.`,
		Example: "  gregor quorum add 4 -b broker:9092",
	})
}

func newQuorumRemoveCommand() *cobra.Command {
	return withVoterChange(quorum.Remove, "is not a voter", &cobra.Command{
		Use: "remove CONTROLLER", Short: "Remove a controller from the voters",
		Long: `The controller may run, lead, or be dead. The command refuses if the other voters
would have no running majority, and it can be repeated. Stop a controller with
controller.quorum.auto.join.enable=true first, or it joins again.`,
		Example: "  gregor quorum remove 4 -b broker:9092",
	})
}

type voterOperation func(context.Context, *quorum.Connection, int32, quorum.Options) (quorum.Change, error)

var errNoQuorum = errors.New("only a majority can change the voters; 'gregor doctor' says why no broker reaches one, and what to do")

// withVoterChange gives a command its flags and its work. The text `unchanged` describes a controller that needs no change.
func withVoterChange(do voterOperation, unchanged string, cmd *cobra.Command) *cobra.Command {
	o := Options{Controllers: true}
	how := quorum.Options{Report: func(missing string) { fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", human.Text(missing)) }}
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 {
			return human.Usage("name one controller: gregor quorum %s ID", cmd.Name())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := strconv.ParseUint(args[0], 10, 31)
		if err != nil {
			return human.Usage("%s: write the id of a controller", args[0])
		}
		if how.Timeout <= 0 {
			return human.Usage("--timeout must be more than 0, such as 10m")
		}
		how.DryRun = command.DryRun(cmd)
		change := func(ctx context.Context, cl *kgo.Client) ([]quorum.Change, error) {
			if o.LacksQuorum() {
				return nil, errNoQuorum
			}
			c := quorum.Connect(ctx, cl, o.Open)
			defer c.Close()
			result, err := do(ctx, c, int32(id), how)
			if err != nil {
				return nil, fmt.Errorf("controller %d: %w", id, err)
			}
			return []quorum.Change{result}, nil
		}
		return Show(cmd, &o, change, func(t io.Writer, list []quorum.Change) { printVoterChange(t, list[0], unchanged) })
	}
	o.Register(cmd)
	cmd.Flags().DurationVar(&how.Timeout, "timeout", 10*time.Minute, "longest `time` to wait")
	return command.Acts(cmd)
}

func printVoterChange(t io.Writer, c quorum.Change, unchanged string) {
	is, then := "is now", ""
	if c.DryRun {
		is, then = "would be", "then "
	}
	address := human.Text(c.Address)
	switch {
	case c.Added != "" && c.Removed != "":
		fmt.Fprintf(t, "controller %d %s a voter at %s, in place of its former disk %s\n", c.Node, is, address, c.Removed)
	case c.Added != "":
		fmt.Fprintf(t, "controller %d %s a voter at %s\n", c.Node, is, address)
	case c.Removed != "":
		fmt.Fprintf(t, "controller %d %s without a vote\n", c.Node, is)
	default:
		fmt.Fprintf(t, "controller %d %s\n", c.Node, unchanged)
	}
	fmt.Fprintln(t, then+quorum.DescribeReserve(c.Working, c.Voters))
}
