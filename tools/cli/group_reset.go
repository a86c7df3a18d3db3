package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// groupResetFlags are the flags of gregor group reset.
type groupResetFlags struct {
	to         string
	exact      []string
	shift      int64
	partitions []int32
	group.ResetOptions
}

func newGroupResetCommand(o *Options) *cobra.Command {
	var f groupResetFlags
	cmd := &cobra.Command{
		Use: "reset GROUP [TOPIC...] --to POSITION", Short: "Reset a group's offsets, to replay or skip records",
		Long: `Prints new offsets for a group without members, and commits them if --execute is given. Without
topics it resets all partitions of the topics in which the group has an offset; a shift moves only
those offsets. With topics the group may be new.
An offset before the start of a log becomes the start, and a shift also stops at the end.
A partition with an error keeps its offset, and the others are reset. The exit code is then 1;
repeat a --shift only for the partitions that have failed.

In a streams group, no topics stand for the source topics. --delete-internal-topics also deletes the
changelogs and repartition topics, unless a partition has an error. The application then starts
without state, if its local state directories are deleted too.`,
		Example: `  gregor group reset payments --to earliest -b broker:9092
  gregor group reset payments --to 2026-01-31T12:00:00Z --execute
  gregor group reset payments orders --partition 3 --shift 1 --execute
  gregor group reset wordcount --to earliest --delete-internal-topics --execute`,
		Args: command.Named("name a group: gregor group reset GROUP --to POSITION ('gregor group list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := f.target(cmd, args)
			if err != nil {
				return err
			}
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]*group.Reset, error) {
				f.Execute = !dryRun
				resets, err := f.Run(ctx, cl, args[0], t)
				if len(resets) == 0 || !dryRun {
					return resets, err
				}
				ofTopics, refusal := preview.InternalTopics(ctx, cl, resets[0].InternalTopics)
				resets[0].Consequences = append(resets[0].Consequences, ofTopics...)
				return resets, errors.Join(err, refusal)
			}
			change := previewed[*group.Reset]{run: run, consequences: func(r *group.Reset) consequence.List { return r.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), printGroupResets)
		},
	}
	cmd.Flags().StringVar(&f.to, "to", "", "new `position`: "+admin.PositionHelp)
	cmd.Flags().Int64Var(&f.shift, "shift", 0, "`number` to add to the committed offsets, instead of --to; negative to read records again")
	cmd.Flags().StringArrayVar(&f.exact, "offsets", nil, group.ExactOffsetsHelp)
	cmd.Flags().Int32SliceVar(&f.partitions, "partition", nil, "`numbers` of the partitions of the named topics, comma separated (default: all)")
	command.Previews(cmd, "commit the new offsets")
	cmd.Flags().BoolVar(&f.DeleteInternalTopics, "delete-internal-topics", false, internalTopicsHelp)
	return cmd
}

func (f *groupResetFlags) target(cmd *cobra.Command, args []string) (t group.Target, err error) {
	t.OnlySources, t.WholeTopics = true, true
	shifts := cmd.Flags().Changed("shift")
	hasOtherTarget := shifts || cmd.Flags().Changed("to") || len(args) > 1 || len(f.partitions) > 0
	switch {
	case slices.Contains(args, ""):
		return t, human.Usage("the name of a group or topic is empty")
	case cmd.Flags().Changed("offsets") && hasOtherTarget:
		return t, human.Usage("--offsets names partitions and offsets; omit topics, --partition, --to and --shift")
	case cmd.Flags().Changed("offsets"):
		t.Offsets, err = group.ParseExactOffsets(f.exact...)
	case shifts == cmd.Flags().Changed("to"):
		return t, human.Usage("give either --to (%s) or --shift", admin.PositionHelp)
	case len(f.partitions) > 0 && (len(args) == 1 || slices.Min(f.partitions) < 0):
		return t, human.Usage("--partition needs a topic and numbers from 0: gregor group reset GROUP TOPIC --partition 0")
	case shifts:
		t.Shift = &f.shift
	default:
		t.To, err = admin.ParsePosition("to", f.to)
	}
	for _, topic := range args[1:] {
		t.Topics.Add(topic, f.partitions...)
	}
	return t, err
}

func printGroupResets(t io.Writer, list []*group.Reset) {
	for _, r := range list {
		fmt.Fprintln(t, "TOPIC\tPARTITION\tPREVIOUS\tNEW\tEND")
		good := 0
		for _, n := range r.Partitions {
			offset := "failed"
			if n.Err == nil {
				offset, good = fmt.Sprint(n.Offset), good+1
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", human.Text(n.Topic), human.Dash(int64(n.Partition)), human.Dash(n.Previous), offset, human.Dash(n.End))
		}
		count, done, deleted := human.Count(len(r.Partitions), "partition", "partitions"), "reset", "deleted"
		if good < len(r.Partitions) {
			count = fmt.Sprintf("%d of %s", good, count)
		}
		if !r.Executed {
			done, deleted = "would be reset; add --execute to commit", "would be deleted"
		}
		printInternalTopics(t, r.InternalTopics, deleted)
		fmt.Fprintf(t, "%s: %s %s\n", human.Text(r.Group), count, done)
	}
}
