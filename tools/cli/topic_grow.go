package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const confirmReorderingHelp = "`names` of the topics that may get partitions although a queue reads them in order, comma separated"

// topicGrowth is one run of gregor topic add-partitions.
type topicGrowth struct {
	names     []string
	to        int32
	confirmed []string
	refusals  map[string]error // of the last dry run, by topic
}

func newTopicGrowCommand(o *Options, named cobra.PositionalArgs, complete cobra.CompletionFunc) *cobra.Command {
	var g topicGrowth
	cmd := &cobra.Command{
		Use: "add-partitions TOPIC... --to NUMBER", Short: "Increase the partition count; keys may then map to different partitions", Args: named,
		Long: `A key that moves breaks the order of a queue. A topic that a queue reads in order therefore needs
a yes at a terminal, or --confirm-reordering. --execute alone is not enough.`,
		Example: "  gregor topic add-partitions orders --to 24 -b broker:9092", ValidArgsFunction: complete,
		RunE: func(cmd *cobra.Command, args []string) error {
			if g.to < 1 {
				return human.Usage("specify the new partition count with --to")
			}
			g.names = args
			WarnOfInternalTopics(cmd, args...)
			change := previewed[TopicResult]{question: "Add the partitions?", asksOnlyIfFinal: true, run: g.run, consequences: TopicResult.consequences,
				checkFlags: func(list consequence.List) error { return checkReorderings(list, g.confirmed) }}
			return Show(cmd, o, change.guarded(cmd, o), printTopicResults)
		},
	}
	cmd.Flags().Int32Var(&g.to, "to", 0, "new total `number` of partitions")
	cmd.Flags().StringSliceVar(&g.confirmed, "confirm-reordering", nil, confirmReorderingHelp)
	return command.Acts(cmd)
}

func (g *topicGrowth) run(ctx context.Context, cl *kgo.Client, dryRun bool) ([]TopicResult, error) {
	has := "has"
	var consequences map[string]consequence.List
	if dryRun {
		has = "would have"
		g.refusals = map[string]error{}
		consequences = preview.Growth(ctx, cl, g.names...)
	}
	return forEachTopic(ctx, cl, g.names, func(name string) (TopicResult, error) {
		err := g.refusals[name] // nobody has seen the consequences for a topic whose preview has failed
		if err == nil {
			err = topic.Grow(ctx, cl, name, g.to, topic.How{ValidateOnly: dryRun})
		}
		if dryRun {
			g.refusals[name] = err
		}
		return TopicResult{Topic: name, Result: fmt.Sprintf("%s %d partitions", has, g.to), Consequences: consequences[name]}, err
	})
}

// checkReorderings returns an error unless the user has named each topic in which a queue can lose its order.
func checkReorderings(list consequence.List, confirmed []string) error {
	var missing []string
	for _, c := range list {
		isConfirmed := slices.ContainsFunc(confirmed, func(name string) bool { return strings.TrimSpace(name) == c.Subject })
		if c.Kind == consequence.Reorders && !isConfirmed {
			missing = append(missing, c.Subject)
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("nothing was changed, because new partitions can break the order of a queue: "+
		"let its workers finish, and add --confirm-reordering %s", strings.Join(missing, ","))
}
