package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newShareResetCommand(o *Options) *cobra.Command {
	var r share.Resetting
	var to string
	var exact []string
	cmd := &cobra.Command{
		Use: "reset GROUP [TOPIC...] --to POSITION", Short: "Reset a share group's offsets",
		Long: `Sets the start offsets of a share group without members, in all its topics or in the named ones.
Records from there on are delivered again, also finished ones, and their delivery counts begin at 0.
Dead letters that are not written yet are dropped. It needs a yes at a terminal, or --execute.`,
		Example: `  gregor share reset senders --to earliest --dry-run -b broker:9092
  gregor share reset senders --to 2026-01-31T12:00:00Z --execute
  gregor share reset senders mails --partition 3 --to 1500 --execute`,
		Args: command.Named("name a share group: gregor share reset GROUP --to POSITION ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch r.Topics = args[1:]; {
			case !cmd.Flags().Changed("offsets"):
				r.To, err = admin.ParsePosition("to", to)
			case cmd.Flags().Changed("to") || len(r.Topics) > 0 || len(r.Partitions) > 0:
				err = human.Usage("--offsets names partitions and offsets; omit topics, --partition and --to")
			default:
				r.Exact, err = group.ParseExactOffsets(exact...)
			}
			if err != nil {
				return err
			}
			for tp := range r.Exact {
				r.Topics = append(r.Topics, tp.Topic)
			}
			r.Topics = slices.Compact(slices.Sorted(slices.Values(r.Topics)))
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]*share.Reset, error) {
				r.DryRun = dryRun
				resets, err := forEachName(args[:1], share.Named(r.Run))(ctx, cl)
				if err != nil && !command.DryRun(cmd) { // no question about a reset that would fail
					return nil, err
				}
				if len(resets) > 0 {
					r.Exact = resets[0].Offsets() // the yes is for these offsets, wherever the position is by then
				}
				return resets, err
			}
			change := previewed[*share.Reset]{question: "Reset " + args[0] + "?", run: run, consequences: func(r *share.Reset) consequence.List { return r.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), printShareResets)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "new `position`: "+admin.PositionHelp)
	cmd.Flags().StringArrayVar(&exact, "offsets", nil, group.ExactOffsetsHelp)
	cmd.Flags().Int32SliceVar(&r.Partitions, "partition", nil, "`numbers` of the partitions, comma separated (default: all)")
	return command.Acts(cmd)
}

func printShareResets(t io.Writer, list []*share.Reset) {
	for _, r := range list {
		fmt.Fprintln(t, "TOPIC\tPARTITION\tPREVIOUS\tSTART\tEND")
		for _, s := range r.Partitions {
			fmt.Fprintf(t, "%s\t%d\t%s\t%d\t%d\n", s.Topic, s.Partition, human.Dash(s.Previous), s.Start.Start, s.End)
		}
		done := "reset"
		if r.DryRun {
			done = "would be reset; nothing was changed"
		}
		fmt.Fprintf(t, "%s: %s %s\n", human.Text(r.Group), human.Count(len(r.Partitions), "partition", "partitions"), done)
	}
}
