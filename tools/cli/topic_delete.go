package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newTopicDeleteCommand(o *Options, named cobra.PositionalArgs, complete cobra.CompletionFunc) *cobra.Command {
	var purge bool
	var id string
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with their records", Args: named, ValidArgsFunction: complete,
		Long: `Delete topics. The brokers keep their records for gregor.topic.undelete.ms (one
hour by default), so that 'gregor topic undelete' can bring them back.

The question at a terminal and --dry-run name the groups of each topic, and the
clients that have used it in the last 35 days.

With --purge they keep nothing. It also purges a topic that is already deleted.
If several topics have or had the name, choose one with --id.`,
		Example: "  gregor topic delete orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") && (id == "" || !purge || len(args) > 1) {
				return human.Usage("--id chooses one topic to purge: gregor topic delete TOPIC --purge --id ID")
			}
			WarnOfInternalTopics(cmd, args...)
			dryRun, question := command.DryRun(cmd), "Delete "+strings.Join(args, ", ")+" with all records?"
			if purge {
				question += " With --purge this cannot be undone."
			}
			done := human.Result(dryRun, topic.ResultDeleted)
			change := func(ctx context.Context, cl *kgo.Client, name string) (string, error) {
				switch {
				case purge:
					return done, topic.PurgeNamed(ctx, cl, name, id, dryRun)
				case dryRun:
					found, err := admin.DescribeTopics(ctx, cl, []string{name})
					return done, cmp.Or(err, found.Err(name))
				}
				results, err := topic.Delete(ctx, cl, []string{name}, 0)
				return done, cmp.Or(err, admin.ResultOf(results, name))
			}
			return o.Run(func(cl *kgo.Client) error {
				if id == "" && (dryRun || command.Asks(cmd)) { // an id may mean a deleted topic with the same name
					printTopicUsers(cmd, cl, args)
				}
				return changeTopics(cmd, o, cl, args, question, change)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "delete the records at once, so that the topic cannot be undeleted")
	cmd.Flags().StringVar(&id, "id", "", "with --purge: `id` of the topic, if several have or had the name")
	return command.Acts(cmd)
}
