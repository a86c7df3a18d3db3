package share

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Redriven is the result of gregor share redrive. Its JSON names must not change, because scripts use them.
type Redriven struct {
	Group           string `json:"group"`
	DeadLetterTopic string `json:"deadLetterTopic"`
	DryRun          bool   `json:"dryRun"`
	Complete        bool   `json:"complete"` // false if the run has ended early
	LetterCounts
	Partitions []RedrivenPartition `json:"partitions"`
	LeftOut    LeftOut             `json:"leftOut"`
}

// LeftOut counts the letters that were not sent because --cause was not given.
type LeftOut struct {
	Skipped int64 `json:"skipped"` // by an operator
	BadTime int64 `json:"badTime"` // the group would give them up again
}

// RedrivenPartition counts the letters from one partition.
type RedrivenPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	LetterCounts
}

// LetterCounts counts the letters that the filters select.
type LetterCounts struct {
	Sent       int64 `json:"sent"` // in a dry run: would be sent
	SentBefore int64 `json:"sentBefore"`
	Duplicates int64 `json:"duplicates"` // second letters of a record
	Unsendable int64 `json:"unsendable"`
}

func (c *LetterCounts) add(d LetterCounts) {
	c.Sent, c.SentBefore = c.Sent+d.Sent, c.SentBefore+d.SentBefore
	c.Duplicates, c.Unsendable = c.Duplicates+d.Duplicates, c.Unsendable+d.Unsendable
}

// redriveFlags are the flags of gregor share redrive.
type redriveFlags struct {
	letterTopic            string
	filter                 letterFilter
	count                  int64
	dryRun, skipUnsendable bool
}

const causeNames = "rejected, failed, too-old, skipped, bad-time or unknown"

func newRedriveCommand(o *client.Options) *cobra.Command {
	var r redriveFlags
	var since, until, key string
	var causes []string
	cmd := &cobra.Command{
		Use: "redrive GROUP", Short: "Send the dead letters of a share group back to their partitions",
		Long: `Appends the records of a group's dead letters to the partitions that they came from. It stops at
the letters that existed at its start. If a letter has no copy of its record, it reads the original.
The topic DEAD-LETTER-TOPIC.redriven records which letters were sent, in the same transactions.
So the command may be interrupted and repeated, with any filters, and sends no letter twice. Of two
runs for the same group, the later one continues, and the earlier one ends with an error.
A letter is unsendable if its record or its partition no longer exists, or if the record is too large.
Without --cause, it leaves out the jobs that an operator has skipped, and those whose header
gregor-deliver-at still cannot be read.`,
		Example: `  gregor share redrive senders --dry-run -b broker:9092
  gregor share redrive senders --since 2h --key ann -n 10
  gregor share redrive senders -o json | jq .sent`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return command.Usage("name one share group: gregor share redrive GROUP ('gregor share list' shows them)")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := errors.Join(timeFlag("since", since, &r.filter.since), timeFlag("until", until, &r.filter.until)); err != nil {
				return command.AsUsage(err)
			}
			if cmd.Flags().Changed("count") && r.count < 1 {
				return command.Usage("--count %d: write a number from 1 on", r.count)
			}
			if cmd.Flags().Changed("key") {
				r.filter.key = &key
			}
			for _, name := range causes {
				cause, ok := causeNamed(name)
				if !ok {
					return command.Usage("--cause %q: write %s", name, causeNames)
				}
				r.filter.causes = append(r.filter.causes, cause)
			}
			r.dryRun = command.DryRun(cmd)
			return o.Run(func(cl *kgo.Client) error { return r.run(cmd, o, cl, args[0]) })
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&r.filter.topics, "topic", nil, "only letters from these `topics`, comma separated (default: all that the group reads)")
	f.Int32SliceVar(&r.filter.partitions, "partition", nil, "only letters from the partitions with these `numbers`, comma separated")
	f.StringSliceVar(&causes, "cause", nil, "only letters with these `causes`, comma separated: "+causeNames)
	f.StringVar(&key, "key", "", "only records with this `key`; in a JSON key, an escape such as \\u00fc equals its character")
	f.StringVar(&since, "since", "", "only letters written from this `time` on: 2026-01-31T12:00:00Z, or a duration like 15m before now")
	f.StringVar(&until, "until", "", "only letters written before this `time`")
	f.Int64VarP(&r.count, "count", "n", 0, "send at most this `number` of letters")
	f.BoolVar(&r.skipUnsendable, "skip-unsendable", false, "exit with 0 although letters are unsendable")
	f.StringVar(&r.letterTopic, "dead-letter-topic", "", "`topic` with the letters (default: that of the group)")
	return command.Acts(cmd)
}

func timeFlag(name, text string, to *time.Time) error {
	if text == "" {
		return nil
	}
	t, ok := offsets.ParseTime(text)
	if *to = t; !ok {
		return fmt.Errorf("--%s %q: write a time like 2026-01-31T12:00:00Z, or a duration like 15m", name, text)
	}
	return nil
}

// run prints what was sent also if the run has ended early.
func (f *redriveFlags) run(cmd *cobra.Command, o *client.Options, cl *kgo.Client, name string) error {
	ctx := cmd.Context()
	if !client.IsEmbedded(ctx) {
		var stop context.CancelFunc
		ctx, stop = command.UntilSignal(ctx)
		defer stop()
	}
	result, err := named(func(ctx context.Context, cl *kgo.Client, g *group) (*Redriven, error) {
		r, err := newRedrive(ctx, cl, g, f)
		if err != nil {
			return nil, err
		}
		if r.readsAborted {
			fmt.Fprintln(cmd.ErrOrStderr(), "gregor: the group reads aborted records, so it may get a letter twice if this command is killed; prevent that with 'gregor share create --isolation read_committed'")
		}
		return r.run(ctx, o)
	})(ctx, cl, name)
	switch {
	case result == nil:
		return err
	case o.JSON():
		return errors.Join(err, command.JSON(cmd.OutOrStdout(), []*Redriven{result}))
	}
	return errors.Join(err, command.Table(cmd.OutOrStdout(), result.print))
}

func (r *Redriven) print(t io.Writer) {
	column, done := "SENT", "sent"
	if r.DryRun {
		column, done = "TO SEND", "would be sent"
	}
	if len(r.Partitions) > 0 {
		fmt.Fprintf(t, "TOPIC\tPARTITION\t%s\tSENT BEFORE\tDUPLICATES\tUNSENDABLE\n", column)
	}
	for _, p := range r.Partitions {
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%d\n", command.Text(p.Topic), p.Partition, p.Sent, p.SentBefore, p.Duplicates, p.Unsendable)
	}
	fmt.Fprintf(t, "%s: %s %s\n", command.Text(r.Group), client.Count(int(r.Sent), "letter", "letters"), done)
	if n := r.LeftOut.Skipped; n > 0 {
		fmt.Fprintf(t, "left out: %s that an operator has skipped; send such jobs with --cause skipped\n", client.Count(int(n), "job", "jobs"))
	}
	if n := r.LeftOut.BadTime; n > 0 {
		fmt.Fprintf(t, "left out: %s whose gregor-deliver-at cannot be read; produce such jobs again with a valid time, or send them unchanged with --cause bad-time\n",
			client.Count(int(n), "job", "jobs"))
	}
}
