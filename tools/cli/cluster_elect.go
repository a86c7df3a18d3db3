package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newClusterElectCommand(o *Options) *cobra.Command {
	var how cluster.Elections
	cmd := &cobra.Command{
		Use: "elect-leaders [TOPIC...]", Short: "Run a preferred or unclean leader election",
		Long: `Print the partitions, of all topics or of the named ones, that their first replica does not
lead. With --execute, make it the leader where it is in sync. That moves and loses no record.

With --unclean, give the partitions without a leader one of their running replicas, although
it is not in sync. The records that it does not have are lost, also when the other brokers return.

The exit code is 1 if an election is impossible. The others are held nevertheless.`,
		Example: `  gregor cluster elect-leaders --execute -b broker:9092
  gregor cluster elect-leaders orders --partition 0 --unclean`,
		Args: cobra.ArbitraryArgs, ValidArgsFunction: Complete(o, Topics),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && (how.Unclean || how.Partitions != nil) {
				return human.Usage("--unclean and --partition need a topic: gregor cluster elect-leaders TOPIC ('gregor doctor' names those without a leader)")
			}
			how.Topics = args
			ask := func(ctx context.Context, cl *kgo.Client) ([]cluster.Election, error) {
				return electLeaders(ctx, cmd, o, cl, how)
			}
			return Show(cmd, o, ask, func(t io.Writer, list []cluster.Election) { printElections(t, list, how.Unclean) })
		},
	}
	command.Previews(cmd, "hold the elections")
	cmd.Flags().Int32SliceVar(&how.Partitions, "partition", nil, "only the partitions with these `numbers`, comma separated")
	cmd.Flags().BoolVar(&how.Unclean, "unclean", false, "elect a replica that is not in sync where there is no leader; this can lose records")
	return cmd
}

func isElectionPossible(e cluster.Election) bool { return e.Result == cluster.ElectionPossible }

func electLeaders(ctx context.Context, cmd *cobra.Command, o *Options, cl *kgo.Client, how cluster.Elections) ([]cluster.Election, error) {
	plan, err := how.Plan(ctx, cl)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(plan, isElectionPossible) {
		return plan, how.Obstacles(plan)
	}
	if how.Unclean {
		fmt.Fprintln(cmd.ErrOrStderr(), "gregor: warning: an unclean election loses the records that the new leader is missing, also acknowledged ones; "+
			"if a broker that was in sync can return, start it instead")
	}
	if command.DryRun(cmd) {
		return plan, how.Obstacles(plan)
	}
	if err := o.NameCluster(ctx, cmd, cl); err != nil {
		return nil, err
	}
	err = how.Run(ctx, cl, plan)
	return plan, errors.Join(err, how.Obstacles(plan))
}

func printElections(t io.Writer, list []cluster.Election, unclean bool) {
	switch {
	case len(list) == 0 && unclean:
		fmt.Fprintln(t, "No election is needed: each partition has a leader.")
	case len(list) == 0:
		fmt.Fprintln(t, "No election is needed: the preferred replicas lead.")
	default:
		fmt.Fprintln(t, "TOPIC\tPARTITION\tREPLICAS\tLEADER\tCANDIDATES\tELECTED\tRESULT")
	}
	for _, e := range list {
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\t%s\n", human.Text(e.Topic), e.Partition, human.Join(e.Replicas, ","), human.Dash(int64(e.Leader)),
			human.OrDash(human.Join(e.Candidates, ",")), human.Dash(int64(e.Elected)), e.Result)
	}
	if slices.ContainsFunc(list, isElectionPossible) {
		fmt.Fprintln(t, "\nNothing was changed. Add --execute to hold the possible elections.")
	}
}
