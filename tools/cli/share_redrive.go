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
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const deadLetterCauseNames = "rejected, failed, too-old, skipped, bad-time or unknown"

const redriveHelp = `Delivers the jobs of a group's dead letters again, and the jobs that it has dropped without a letter.
Only this group gets them, in the order of their keys if it has one, and with all their deliveries.
The queue remembers the letters, so the command may be interrupted and repeated, with any filters,
and sends no letter twice. It stops at the letters that existed at its start.
Without --cause, it leaves out the jobs that an operator has skipped, and those whose header
gregor-deliver-at cannot be read.

If the record of a job is deleted, the command appends the letter's copy to the partition. Every
group that reads the topic gets that copy, so the command names them and asks; a script needs
--execute. A killed run can leave up to 10,000 aborted copies, which groups with read_uncommitted get.
A letter is unsendable if the group no longer reads its topic, or if its record is deleted and its
copy is missing or too large.

A second letter for the same job counts as a duplicate only within 100,000 letters. --since and
--until select jobs without a letter by the minute.
The user needs Read and DescribeConfigs on the group, and Read on its topics and its dead-letter topic.
Copies need Write on their topic, and on the transactional id GROUP.gregor-redrive.`

func newShareRedriveCommand(o *Options) *cobra.Command {
	var r share.RedriveOptions
	var since, until, key, letter string
	var causes []string
	var originalsOnly bool
	cmd := &cobra.Command{
		Use: "redrive GROUP", Short: "Deliver a queue's failed jobs again",
		Long: redriveHelp,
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
			r.DryRun, r.MayCopy = command.DryRun(cmd), !originalsOnly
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
	f.BoolVar(&r.IgnoreTimestamps, "ignore-timestamps", false, "in a restored topic, take the record at a letter's offset even if it is newer than the letter")
	f.BoolVar(&originalsOnly, "originals-only", false, "append no copy; a letter whose record is deleted is unsendable")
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
	if f.MayCopy && !f.DryRun && !command.Executes(cmd) {
		if err := confirmCopies(ctx, cmd, f, cl, name); err != nil {
			return err
		}
	}
	result, err := share.Named(f.Run)(ctx, cl, name)
	if result != nil && f.DryRun {
		result.Consequences = preview.Copies(ctx, cl, result)
		if !o.JSON() {
			printConsequences(cmd, result.Consequences)
		}
	}
	switch {
	case result == nil:
		return err
	case o.JSON():
		return errors.Join(err, command.JSON(cmd.OutOrStdout(), []*share.Redriven{result}))
	}
	return errors.Join(err, command.Table(cmd.OutOrStdout(), func(t io.Writer) { printRedriven(t, result) }))
}

var errUnconfirmedCopies = errors.New("nothing was changed; add --execute to append the copies, " +
	"or --originals-only --skip-unsendable to send only the other jobs")

// confirmCopies asks before copies are appended. If none is needed now, it forbids them.
func confirmCopies(ctx context.Context, cmd *cobra.Command, f *share.RedriveOptions, cl *kgo.Client, name string) error {
	dryRun := *f
	dryRun.DryRun = true
	result, err := share.Named(dryRun.Run)(ctx, cl, name)
	if result == nil || !result.Complete {
		return err
	}
	if f.MayCopy = result.Copies > 0; !f.MayCopy {
		return nil
	}
	printConsequences(cmd, preview.Copies(ctx, cl, result))
	if !command.Asks(cmd) {
		return errUnconfirmedCopies
	}
	return command.Confirm(cmd, "Append "+human.Count(int(result.Copies), "copy", "copies")+"?")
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
	fmt.Fprintf(t, "%s: %s %s\n", human.Text(r.Group), r.Amount(), done)
	if n := r.LeftOut.Skipped; n > 0 {
		fmt.Fprintf(t, "left out: %s that an operator has skipped; send such jobs with --cause skipped\n", human.Count(int(n), "job", "jobs"))
	}
	if n := r.LeftOut.BadTime; n > 0 {
		fmt.Fprintf(t, "left out: %s whose gregor-deliver-at cannot be read; produce such jobs again with a valid time, or send them unchanged with --cause bad-time\n",
			human.Count(int(n), "job", "jobs"))
	}
}
