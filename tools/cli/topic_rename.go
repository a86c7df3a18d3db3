package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/rename"
	"github.com/gregorbroker/gregor/tools/admin/schema"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const confirmAccessHelp = "`name` of the new topic, to continue although more clients may read it than the old one"

func twoTopics(usage string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) != 2 || args[0] == "" || args[1] == "" {
			return human.Usage("name two topics: gregor topic %s", usage)
		}
		return nil
	}
}

func newTopicRenameCommand(o *Options, complete cobra.CompletionFunc) *cobra.Command {
	var id, confirmedAccess string
	cmd := &cobra.Command{
		Use: "rename OLD NEW", Short: "Rename a topic with its records, settings and group offsets",
		Args: twoTopics("rename OLD NEW"), ValidArgsFunction: complete,
		Long: `Check that a topic can be renamed, and print the ACLs, subjects and dead-letter settings
that keep the old name. With --execute, rename it. The controller does that in one step,
and no record is copied.

It refuses while somebody may read NEW who may not read OLD, while a group's members read
the topic or a deleted one with the name NEW, or if clients have written or read it in
the last 20 seconds. It cannot see an idle producer.
All nodes must run gregor, all replicas must be in sync, and the topic must not be tiered.

The user needs ALTER and DESCRIBE_CONFIGS on the cluster, DELETE on the old name,
CREATE and DESCRIBE on the new one, and DESCRIBE on the groups.`,
		Example: `  gregor topic rename orders sales.orders -b broker:9092
  gregor topic rename orders sales.orders --execute`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == args[1] {
				return human.Usage("the old and the new name are the same")
			}
			return Show(cmd, o, destructive(cmd, o, "", func(_ context.Context, cl *kgo.Client) ([]*rename.Result, error) {
				ctx, stop := untilSignal(cmd)
				defer stop()
				result, err := rename.Run(ctx, cl, rename.Options{
					Old: args[0], New: args[1], ID: id, Execute: !command.DryRun(cmd), Notice: printLinesTo(cmd.ErrOrStderr()),
					ConfirmedAccess: confirmedAccess,
					OpenRegistry:    func(ctx context.Context) (*schema.Registry, error) { return OpenRegistry(ctx, o) },
				})
				if err != nil {
					return nil, err
				}
				return []*rename.Result{result}, nil
			}), printRename)
		},
	}
	cmd.Flags().StringVar(&id, "id", "", "rename the topic only if it has this `id`")
	cmd.Flags().StringVar(&confirmedAccess, "confirm-access", "", confirmAccessHelp)
	command.Previews(cmd, "rename the topic")
	return cmd
}

func printRename(t io.Writer, list []*rename.Result) {
	r := list[0]
	for _, note := range r.Notes {
		fmt.Fprintln(t, note)
	}
	fmt.Fprintf(t, "%s: %s to %s\n", human.Text(r.Topic), r.Result, human.Text(r.As))
	if r.Result != rename.ResultRenamed {
		fmt.Fprintln(t, "Nothing was changed. Add --execute to rename it.")
	}
}
