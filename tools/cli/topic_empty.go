package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newTopicEmptyCommand(o *Options, complete cobra.CompletionFunc) *cobra.Command {
	var texts []string
	cmd := &cobra.Command{
		Use: "empty TOPIC", Short: "Purge a topic's records, and keep the topic", ValidArgsFunction: complete,
		Long: `empty deletes the records that a topic has now. They cannot be undeleted. The topic keeps
its settings, and its offsets go on. Without --execute it only counts the records.
It refuses internal and protected topics, and those that are only compacted.`,
		Example: "  gregor topic empty orders --execute -b broker:9092",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return human.Usage("name one topic: gregor topic empty TOPIC")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("before") && len(texts) == 0 { // as from a variable that is not set
				return human.Usage("--before is empty: write a time or offsets, or leave it out to delete all records")
			}
			before, keptSince, err := parseBefore(texts)
			if err != nil {
				return err
			}
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]topic.Emptied, error) {
				plan, err := topic.PlanEmpty(ctx, cl, args[0], before, keptSince)
				if len(plan) == 0 {
					return nil, err
				}
				if dryRun {
					plan[0].Consequences = append(plan[0].Consequences, preview.ClosedCopy(ctx, cl, args[0])...)
					return plan, nil
				}
				return topic.Empty(ctx, cl, plan)
			}
			change := previewed[topic.Emptied]{run: run, consequences: func(p topic.Emptied) consequence.List { return p.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), printEmptiedTopics)
		},
	}
	cmd.Flags().StringSliceVar(&texts, "before", nil, "keep the records from this `position` on: a time like 2026-01-31 or 7d, or an offset for each partition, comma separated")
	command.Previews(cmd, "delete the records")
	return cmd
}

func parseBefore(texts []string) (offsets []int64, keptSince time.Time, _ error) {
	for _, text := range texts {
		switch p, _ := admin.ParsePosition("before", strings.TrimSpace(text)); {
		case p.Offset != nil:
			offsets = append(offsets, *p.Offset)
		case !p.Time.IsZero() && len(texts) == 1:
			keptSince = p.Time
		default:
			return nil, keptSince, human.Usage("--before %s: write one time, like 2026-01-31T12:00:00Z or 7d, or an offset for each partition", text)
		}
	}
	return offsets, keptSince, nil
}

func printEmptiedTopics(t io.Writer, list []topic.Emptied) {
	fmt.Fprintln(t, "TOPIC\tPARTITION\tBEFORE\tRECORDS\tRESULT")
	for _, p := range list {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\n", human.Text(p.Topic), p.Partition, p.Before, p.Records, p.Result)
	}
	if len(list) > 0 && list[0].Result != topic.ResultDeleted {
		fmt.Fprintln(t, "Nothing was changed. Add --execute to delete these records.")
	}
}
