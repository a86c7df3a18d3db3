package share

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	groups "github.com/gregorbroker/gregor/cmd/gregor/client/group"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// Reset is the result of gregor share reset. Its JSON names must not change, because scripts use them.
type Reset struct {
	Group      string  `json:"group"`
	DryRun     bool    `json:"dryRun"`
	Partitions []Start `json:"partitions"`
}

// Start is a new start offset of a group.
type Start struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Previous  int64  `json:"previous"` // -1 if the group had none
	Start     int64  `json:"start"`
	End       int64  `json:"end"` // of the log
}

// resetting is one run of gregor share reset.
type resetting struct {
	topics     []string // none: all that the group reads
	partitions []int32  // none: all
	to         position
	exact      groups.ExactOffsets // replaces the partitions and the position, unless it is nil
	dryRun     bool
}

func newResetCommand(o *client.Options) *cobra.Command {
	var r resetting
	var to string
	var exact []string
	cmd := &cobra.Command{
		Use: "reset GROUP [TOPIC...] --to POSITION", Short: "Move a share group to other offsets",
		Long: `Sets the start offsets of a share group without members, in all its topics or in the named ones.
Records from there on are delivered again, also finished ones, and their delivery counts begin at 0.
Dead letters that are not written yet are given up.`,
		Example: `  gregor share reset senders --to earliest --dry-run -b broker:9092
  gregor share reset senders --to 2026-01-31T12:00:00Z
  gregor share reset senders mails --partition 3 --to 1500`,
		Args: command.Named("name a share group: gregor share reset GROUP --to POSITION ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch r.topics = args[1:]; {
			case !cmd.Flags().Changed("offsets"):
				r.to, err = parsePosition("to", to)
			case cmd.Flags().Changed("to") || len(r.topics) > 0 || len(r.partitions) > 0:
				err = command.Usage("--offsets names partitions and offsets; omit topics, --partition and --to")
			default:
				r.exact, err = groups.ParseExactOffsets(exact...)
			}
			if err != nil {
				return err
			}
			for tp := range r.exact {
				r.topics = append(r.topics, tp.Topic)
			}
			r.topics = slices.Compact(slices.Sorted(slices.Values(r.topics)))
			ask := client.Each(args[:1], named(r.run))
			r.dryRun = command.DryRun(cmd)
			return client.Show(cmd, o, client.Destructive(cmd, o, "Discard the progress of "+args[0]+", and set new offsets?", ask), printResets)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "new `position`: "+offsets.PositionHelp)
	cmd.Flags().StringArrayVar(&exact, "offsets", nil, groups.ExactOffsetsHelp)
	cmd.Flags().Int32SliceVar(&r.partitions, "partition", nil, "`numbers` of the partitions, comma separated (default: all)")
	return command.Acts(cmd)
}

func (r *resetting) run(ctx context.Context, cl *kgo.Client, g *group) (*Reset, error) {
	if !g.exists {
		return nil, errNoGroup
	}
	previous, err := g.starts(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := r.topicsOf(previous)
	if err != nil {
		return nil, err
	}
	logs, err := r.to.resolve(ctx, cl, topics...)
	if err != nil {
		return nil, err
	}
	out := &Reset{Group: g.name, DryRun: r.dryRun}
	for _, l := range logs {
		to := r.to
		if offset, ok := r.exact[ids.TopicPartition{Topic: l.topic, Partition: l.partition}]; ok {
			to.Offset, l.at = &offset, max(offset, l.start)
		} else if r.exact != nil || len(r.partitions) > 0 && !slices.Contains(r.partitions, l.partition) {
			continue
		}
		if err := to.checkOffset(l); err != nil {
			return nil, err
		}
		s := Start{Topic: l.topic, Partition: l.partition, Previous: -1, Start: l.at, End: l.end}
		if offset, ok := previous[l.topicPartition]; ok {
			s.Previous = offset
		}
		out.Partitions = append(out.Partitions, s)
	}
	for _, p := range r.partitions {
		if !slices.ContainsFunc(out.Partitions, func(s Start) bool { return s.Partition == p }) {
			return nil, fmt.Errorf("there is no partition %d; 'gregor share describe' shows them", p)
		}
	}
	if len(out.Partitions) < len(r.exact) {
		return nil, errors.New("--offsets names a partition that does not exist; 'gregor share describe' shows them")
	}
	if r.dryRun {
		return out, nil
	}
	return out, g.setStarts(ctx, out.Partitions)
}

// topicsOf returns the topics to reset, of a group with the given offsets.
func (r *resetting) topicsOf(starts map[topicPartition]int64) ([]string, error) {
	reads := map[string]bool{}
	for tp := range starts {
		reads[tp.topic] = true
	}
	for _, name := range r.topics {
		if !reads[name] {
			return nil, fmt.Errorf("it does not read the topic %s, or the user may not describe it; add the topic with 'gregor share create'", command.Text(name))
		}
	}
	switch {
	case len(r.topics) > 0:
		return r.topics, nil
	case len(reads) == 0:
		return nil, errors.New("it reads no topic that the user may describe; add one with 'gregor share create'")
	}
	return slices.Collect(maps.Keys(reads)), nil
}

func printResets(t io.Writer, list []*Reset) {
	for _, r := range list {
		fmt.Fprintln(t, "TOPIC\tPARTITION\tPREVIOUS\tSTART\tEND")
		for _, s := range r.Partitions {
			fmt.Fprintf(t, "%s\t%d\t%s\t%d\t%d\n", s.Topic, s.Partition, command.Dash(s.Previous), s.Start, s.End)
		}
		done := "reset"
		if r.DryRun {
			done = "would be reset; nothing was changed"
		}
		fmt.Fprintf(t, "%s: %s %s\n", command.Text(r.Group), client.Count(len(r.Partitions), "partition", "partitions"), done)
	}
}
