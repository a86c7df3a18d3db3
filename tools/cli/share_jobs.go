package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newShareJobsCommand(o *Options) *cobra.Command {
	f := share.JobFilter{Keys: true}
	cmd := &cobra.Command{
		Use: "jobs GROUP...", Short: "List a queue's in-flight, delayed and blocking jobs",
		Long: `Lists the records that a share group has begun and not finished, and those that are scheduled.
The user needs Describe on the group and the topic.
  KEY      needs the permission to read the topic
  STATE    locked by a member, claimed by a transaction, delayed before a retry, available
           for a retry, scheduled for later, or stopped at the delivery limit (--block-key)
  MEMBER   a dash for a lock that an earlier leader has given
  LEFT     time until the lock or the delay ends
  BLOCKS   later records with the same key, of those that the broker has looked at`,
		Example: "  gregor share jobs billing -b broker:9092\n  gregor share jobs billing --topic orders --partition 3 --limit 500 -o json",
		Args:    command.Named("name a share group: gregor share jobs GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.Limit < 1 || f.Limit > extensions.MaxJobs {
				return human.Usage("--limit %d: write a number from 1 to %d", f.Limit, extensions.MaxJobs)
			}
			return Show(cmd, o, forEachName(args, f.List), printJobs)
		},
	}
	cmd.Flags().StringVar(&f.Topic, "topic", "", "only jobs of this `topic`")
	cmd.Flags().Int32Var(&f.Partition, "partition", -1, "only jobs of the partition with this `number`; -1 for all")
	cmd.Flags().IntVar(&f.Limit, "limit", 20, "largest `number` of jobs per partition; stopped ones come first, then the oldest")
	return cmd
}

func printJobs(t io.Writer, groups []*share.Jobs) {
	fmt.Fprintln(t, "GROUP\tTOPIC\tPARTITION\tOFFSET\tKEY\tSTATE\tMEMBER\tDELIVERIES\tLEFT\tBLOCKS")
	more := int64(0)
	for _, g := range groups {
		more += g.More
		for _, j := range g.Jobs {
			key, left, blocks := "-", "-", "all"
			if j.Key != nil {
				key = human.Text(*j.Key)
			}
			if j.LeftMs >= 0 {
				left = (time.Duration(j.LeftMs) * time.Millisecond).Round(time.Second).String()
			}
			if j.Blocks >= 0 {
				blocks = fmt.Sprint(j.Blocks)
			}
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%s\t%s\t%s\t%d\t%s\t%s\n", human.Text(g.Group), j.Topic, j.Partition, j.Offset, key, j.State, human.Text(cmp.Or(j.Member, "-")), j.Deliveries, left, blocks)
		}
	}
	for _, g := range groups {
		printPaused(t, g.Group, g.IsPaused)
	}
	if more > 0 {
		fmt.Fprintf(t, "and %d more; raise --limit to see them\n", more)
	}
	if slices.ContainsFunc(groups, func(g *share.Jobs) bool { return g.Incomplete }) {
		fmt.Fprintln(t, "only the start of the backlog was searched for scheduled jobs; 'gregor share describe' counts all")
	}
}
