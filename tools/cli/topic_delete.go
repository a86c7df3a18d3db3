package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// topicDeletion is one run of gregor topic delete.
type topicDeletion struct {
	preview.Deletion
	names    []string
	outcomes map[string]preview.Outcome // of the last dry run
}

func newTopicDeleteCommand(o *Options, named cobra.PositionalArgs, complete cobra.CompletionFunc) *cobra.Command {
	var d topicDeletion
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with their records", Args: named, ValidArgsFunction: complete,
		Long: `Delete topics. The brokers keep their records for gregor.topic.undelete.ms (one
hour by default), so that 'gregor topic undelete' can bring them back.

The question at a terminal and --dry-run say for how long, and name the groups of each
topic, and the clients that have used it in the last 35 days. A script needs --execute
for a topic that is kept for less than five minutes, as with --purge or on Apache Kafka.

With --purge they keep nothing. It also purges a topic that is already deleted.
If several topics have or had the name, choose one with --id.`,
		Example: "  gregor topic delete orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") && (d.ID == "" || !d.Purge || len(args) > 1) {
				return human.Usage("--id chooses one topic to purge: gregor topic delete TOPIC --purge --id ID")
			}
			WarnOfInternalTopics(cmd, args...)
			d.names = args
			d.IsShown = command.DryRun(cmd) || command.Asks(cmd)
			change := previewed[TopicResult]{question: "Delete " + strings.Join(args, ", ") + "?", run: d.run, consequences: TopicResult.consequences}
			return Show(cmd, o, change.guarded(cmd, o), printTopicResults)
		},
	}
	cmd.Flags().BoolVar(&d.Purge, "purge", false, "delete the records at once, so that the topic cannot be undeleted")
	cmd.Flags().StringVar(&d.ID, "id", "", "with --purge: `id` of the topic, if several have or had the name")
	return command.Acts(cmd)
}

func (d *topicDeletion) run(ctx context.Context, cl *kgo.Client, dryRun bool) (_ []TopicResult, err error) {
	if dryRun {
		if d.outcomes, err = d.Run(ctx, cl, d.names...); err != nil {
			return nil, err
		}
	}
	results, err := forEachTopic(ctx, cl, d.names, func(name string) (TopicResult, error) {
		outcome := d.outcomes[name]
		if dryRun || outcome.Err != nil { // nobody has seen the consequences for a topic whose preview has failed
			return TopicResult{Topic: name, Result: human.Result(true, topic.ResultDeleted), Consequences: outcome.Consequences}, outcome.Err
		}
		return TopicResult{Topic: name, Result: topic.ResultDeleted}, d.delete(ctx, cl, name)
	})
	if len(results) > 0 && !dryRun && !d.Purge {
		admin.AwaitDeletion(ctx, cl, results[len(results)-1].Topic) // so that the next command finds it among the deleted topics
	}
	return results, err
}

func (d *topicDeletion) delete(ctx context.Context, cl *kgo.Client, name string) error {
	if d.Purge {
		return topic.PurgeNamed(ctx, cl, name, d.ID)
	}
	results, err := topic.Delete(ctx, cl, []string{name}, 0)
	return cmp.Or(err, admin.ResultOf(results, name))
}
