package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/lag"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

// groupNames returns the names of all groups, for completion.
func groupNames(ctx context.Context, cl *kgo.Client) (out []string, _ error) {
	found, err := group.List(ctx, cl)
	for _, g := range found {
		out = append(out, g.Group)
	}
	return out, err
}

// GroupCommand returns gregor group.
func GroupCommand() *cobra.Command {
	var o Options
	cmd := command.Group("group", "Manage consumer groups and streams groups: lag, members and offsets",
		`  gregor group list -b broker:9092
  gregor group describe payments -b broker:9092
  gregor group reset payments --to earliest --execute`,
		&cobra.Command{
			Use: "list", Short: "List groups with their consumer lag", Args: command.NoArgs,
			Long: `Lists the groups of all types. LAG is the sum for the topics in which a group has an offset or a member.
A partition without a committed offset counts from its start; "uncommitted" in JSON is that part. A dash
(-1 in JSON) means that there is no such topic, or that an error follows, with exit code 1.
'gregor share list' has the lag of share groups.`,
			Example: "  gregor group list -b broker:9092 -o json",
			RunE:    func(cmd *cobra.Command, _ []string) error { return Show(cmd, &o, group.ListWithLag, printGroups) },
		},
		newGroupDescribeCommand(&o), newGroupResetCommand(&o), newGroupRemoveTopicCommand(&o), newGroupDeleteCommand(&o))
	o.Register(cmd)
	return cmd
}

func newGroupDescribeCommand(o *Options) *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "describe GROUP...", Short: "Show the state, members, lag and latest rebalances of groups",
		Long: `Shows the state of groups, and for each partition the committed offset, the lag and
the owner. Without a committed offset, LAG counts from the start of the partition.
PENDING marks members that wait for partitions. The last eight rebalances
follow, each with its reason, its duration and the members that it waited for. Only
gregor has this history, and it is empty after the group's coordinator has moved.

` + estimateHelp + `

For a streams group it shows why the group is not ready, and its tasks instead of partitions.
"N behind" counts the changelog offsets that a member's state was missing at its last report.
Of more than 30 tasks it shows those that do not run, that move, and that lag most.`,
		Example: `  gregor group describe payments -b broker:9092
  gregor group describe payments -b broker:9092 -o json | jq .lag`,
		ValidArgsFunction: Complete(o, groupNames),
		Args:              command.Named("name a group: gregor group describe GROUP ('gregor group list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return Show(cmd, o, forEachName(args, lag.DescribeGroup), func(t io.Writer, reports []lag.GroupReport) { printGroupReports(t, reports, all) })
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "show all tasks and members of a streams group, and its partitions")
	return cmd
}
