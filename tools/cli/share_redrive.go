package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const deadLetterCauseNames = "rejected, failed, too-old, skipped, bad-time or unknown"

func newShareRedriveCommand(o *Options) *cobra.Command {
	var r share.RedriveOptions
	var since, until, key, letter string
	var causes []string
	cmd := &cobra.Command{
		Use: "redrive GROUP", Short: "Republish a queue's dead letters to their original partitions",
		Long: `Appends the records of a group's dead letters to the partitions that they came from. It stops at
the letters that existed at its start. If a letter has no copy of its record, it reads the original.
The topic DEAD-LETTER-TOPIC.redriven records which letters were sent, in the same transactions.
So the command may be interrupted and repeated, with any filters, and sends no letter twice. Of two
runs for the same group, the later one continues, and the earlier one exits with an error.
A letter is unsendable if its record or its partition no longer exists, or if the record is too large.
Without --cause, it leaves out the jobs that an operator has skipped, and those whose header
gregor-deliver-at still cannot be read.

A killed or replaced run can leave up to 10,000 aborted records, which groups with read_uncommitted get.
A redrive during a backup, or just before a failover, may be repeated in the other cluster. A second
letter for the same job counts as a duplicate only within 100,000 letters. A letter without a copy is
unsendable if the record at its offset is over a minute newer, as in a topic that was created again.
The user needs Describe and DescribeConfigs on the group, Read and Write on its topics, Read on the
dead-letter topic, Create, Read and Write on DEAD-LETTER-TOPIC.redriven, and Write on the transactional
id GROUP.gregor-redrive.`,
		Example: `  gregor share redrive senders --dry-run -b broker:9092
  gregor share redrive senders --since 2h --key ann -n 10
  gregor share redrive senders -o json | jq .sent`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return human.Usage("name one share group: gregor share redrive GROUP ('gregor share list' shows them)")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			err := errors.Join(timeFlag("since", since, &r.Filter.Since), timeFlag("until", until, &r.Filter.Until))
			if err == nil && cmd.Flags().Changed("letter") {
				r.Filter.Letter, err = parseLetterPosition(letter)
			}
			if err != nil {
				return human.AsUsage(err)
			}
			if cmd.Flags().Changed("count") && r.Count < 1 {
				return human.Usage("--count %d: write a number of 1 or more", r.Count)
			}
			if cmd.Flags().Changed("key") {
				r.Filter.Key = &key
			}
			for _, name := range causes {
				cause, ok := share.CauseNamed(name)
				if !ok {
					return human.Usage("--cause %q: write %s", name, deadLetterCauseNames)
				}
				r.Filter.Causes = append(r.Filter.Causes, cause)
			}
			r.DryRun = command.DryRun(cmd)
			return o.Run(func(cl *kgo.Client) error { return runRedrive(cmd, o, &r, cl, args[0]) })
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&r.Filter.Topics, "topic", nil, "only letters from these `topics`, comma separated (default: all that the group reads)")
	f.Int32SliceVar(&r.Filter.Partitions, "partition", nil, "only letters from the partitions with these `numbers`, comma separated")
	f.StringSliceVar(&causes, "cause", nil, "only letters with these `causes`, comma separated: "+deadLetterCauseNames)
	f.StringVar(&key, "key", "", "only records with this `key`; in a JSON key, an escape such as \\u00fc equals its character")
	f.StringVar(&since, "since", "", "only letters written from this `time` on: 2026-01-31T12:00:00Z, or a duration like 15m before now")
	f.StringVar(&until, "until", "", "only letters written before this `time`")
	f.StringVar(&letter, "letter", "", "only the letter at this `partition:offset` of the dead-letter topic, whatever its cause")
	f.Int64VarP(&r.Count, "count", "n", 0, "send at most this `number` of letters")
	f.BoolVar(&r.IgnoreTimestamps, "ignore-timestamps", false, "send the record at the offset of a letter without a copy, even if it is newer than the letter")
	f.BoolVar(&r.SkipUnsendable, "skip-unsendable", false, "exit with 0 although letters are unsendable")
	f.StringVar(&r.LetterTopic, "dead-letter-topic", "", "`topic` with the letters (default: that of the group)")
	return command.Acts(cmd)
}

func parseLetterPosition(text string) (*share.LetterPosition, error) {
	first, second, _ := strings.Cut(text, ":")
	partition, badPartition := strconv.ParseUint(first, 10, 31)
	offset, badOffset := strconv.ParseUint(second, 10, 63)
	if badPartition != nil || badOffset != nil {
		return nil, fmt.Errorf("--letter %q: write a partition and an offset, like 0:17", text)
	}
	return &share.LetterPosition{Partition: int32(partition), Offset: int64(offset)}, nil
}

func timeFlag(name, text string, to *time.Time) error {
	if text == "" {
		return nil
	}
	t, ok := admin.ParseTime(text)
	if *to = t; !ok {
		return fmt.Errorf("--%s %q: write a time like 2026-01-31T12:00:00Z, or a duration like 15m", name, text)
	}
	return nil
}

// runRedrive prints what was sent also if the run has ended early.
func runRedrive(cmd *cobra.Command, o *Options, f *share.RedriveOptions, cl *kgo.Client, name string) error {
	ctx := cmd.Context()
	if !IsEmbedded(ctx) {
		var stop context.CancelFunc
		ctx, stop = command.UntilSignal(ctx)
		defer stop()
	}
	f.Open, f.Warn = o.Open, func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), "gregor:", text) }
	result, err := share.Named(f.Run)(ctx, cl, name)
	switch {
	case result == nil:
		return err
	case o.JSON():
		return errors.Join(err, command.JSON(cmd.OutOrStdout(), []*share.Redriven{result}))
	}
	return errors.Join(err, command.Table(cmd.OutOrStdout(), func(t io.Writer) { printRedriven(t, result) }))
}

func printRedriven(t io.Writer, r *share.Redriven) {
	column, done := "SENT", "sent"
	if r.DryRun {
		column, done = "TO SEND", "would be sent"
	}
	if len(r.Partitions) > 0 {
		fmt.Fprintf(t, "TOPIC\tPARTITION\t%s\tSENT BEFORE\tDUPLICATES\tUNSENDABLE\n", column)
	}
	for _, p := range r.Partitions {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\n", human.Text(p.Topic), p.Partition, p.Sent, p.SentBefore, p.Duplicates, p.Unsendable)
	}
	fmt.Fprintf(t, "%s: %s %s\n", human.Text(r.Group), human.Count(int(r.Sent), "letter", "letters"), done)
	if n := r.LeftOut.Skipped; n > 0 {
		fmt.Fprintf(t, "left out: %s that an operator has skipped; send such jobs with --cause skipped\n", human.Count(int(n), "job", "jobs"))
	}
	if n := r.LeftOut.BadTime; n > 0 {
		fmt.Fprintf(t, "left out: %s whose gregor-deliver-at cannot be read; produce such jobs again with a valid time, or send them unchanged with --cause bad-time\n",
			human.Count(int(n), "job", "jobs"))
	}
}
