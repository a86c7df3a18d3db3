package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const shareCreateHelp = `Creates a share group that reads the topics, and stores its start offsets at once. The group
gets every record from there on, however late its first member starts.
If a topic has records that the group would skip, the command fails unless you give --from.
For an existing queue, it changes only the settings whose flags are given. A group that workers
have created counts as new, and keeps its offsets. If these are after --from, or after the first record,
the command sets up the queue, and then fails once with the reset that delivers the older records.

A new group retries a failed job after 30 s, 1, 2 and 4 minutes, and then writes it to the topic
dlq.queue.GROUP, which has the permissions of the group. In that name, -- and two hexadecimal digits
stand for a byte that the name of a topic cannot contain.

It starts only partitions that have no offset yet. Added partitions start at their beginning.
A new group gets share.auto.offset.reset=earliest. It then reads a topic that is added later, or
created again, from its beginning, unless you add that topic with --from.
A group without an order gets gregor.share.order=none, which selects gregor's dispatch: a member
gets at most max.poll.records, and a planned stop of a broker waits for running jobs.
A changed delay or job timeout also applies to the jobs that wait or run.

Limits of the options, per partition:
  --order        If 20,000 records wait, all later ones wait too. Keys with the same first 64 KiB are
                 one key. After an election, delivered records stay locked for another lock duration.
                 Jobs that were scheduled before the order was set block their keys once they are due.
  --retry-delay  20,000 jobs can wait without delaying newer ones. The delay also follows an aborted
                 transaction or a lost connection, and begins again after an election. Without an
                 order, a job in its first delivery then returns at once.
  --scheduled    2 million jobs can wait for their header, and 20,000 for --delay or a retry; further
                 jobs wait even if they are due. With an order, or beside a broker of Apache Kafka,
                 the limit is 20,000 in all. --delay alone has no limit.
                 The leader keeps waiting jobs in memory, also while no worker runs. A new leader
                 reads the log again from the oldest waiting job on, which can make a job late.
                 gregor_sharegroup_oldest_unacknowledged_seconds includes the age of waiting jobs.
  --job-timeout  It applies while the worker is in the group, and RENEW restarts it. The ordinary lock
                 applies if the worker opens a new share session, as after a failed request, if the
                 leader crashes in the job's first second, or if all brokers restart at once.
                 Close a worker that stops polling: Python and franz-go fetch in advance, and may lock
                 one more job. Raise the limit of the alert GregorQueueBehind above the timeout.
  --exactly-once A request may list 10,000 ranges, and metadata above 32,767 bytes closes the connection.
                 transaction.timeout.ms limits a claim, so claim a long job after the work. Turning the
                 option off refuses new claims, and honours the open ones. If the group is reset or
                 deleted, open transactions commit their results, but acknowledge nothing.
With an order or scheduled jobs, the broker ignores fetch.min.bytes.`

func newShareCreateCommand(o *Options) *cobra.Command {
	var from string
	var addsDefaults bool
	cmd := &cobra.Command{
		Use: "create GROUP TOPIC...", Short: "Create a queue, or change its settings",
		Long: shareCreateHelp,
		Example: `  gregor share create senders mails -b broker:9092
  gregor share create senders mails --retry-delay 0 --dead-letter-topic none
  gregor share create billing orders --from earliest --order key --exactly-once`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 || slices.Contains(args, "") {
				return human.Usage("name a group and its topics: gregor share create GROUP TOPIC")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			c := share.Creation{Topics: slices.Compact(slices.Sorted(slices.Values(args[1:]))), DryRun: command.DryRun(cmd)}
			c.IsFromDefault, c.AddsDefaults = from == "", addsDefaults
			if c.From, err = admin.ParsePosition("from", cmp.Or(from, "latest")); err != nil {
				return err
			}
			if c.Set, err = queueSettingsOf(cmd.Flags()); err != nil {
				return err
			}
			err = Show(cmd, o, func(ctx context.Context, cl *kgo.Client) ([]*share.Created, error) {
				return createQueue(ctx, cmd, o, cl, args[0], &c)
			}, printCreatedQueues)
			if c.LateStart != nil && c.DryRun {
				c.Warnings = append(c.Warnings, c.LateStart.Error())
			} else if c.LateStart != nil && err == nil {
				err = fmt.Errorf("the queue has its settings, but %w", c.LateStart)
			} else if c.LateStart != nil {
				err = errors.Join(err, c.LateStart)
			}
			for _, warning := range c.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "gregor: warning:", human.Text(warning))
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&from, "from", "", "`position` at which the group begins in a topic with records: "+admin.PositionHelp)
	f.BoolVar(&addsDefaults, "add-defaults", false, "give an existing group the retry delay and the dead-letter topic of a new one, if it has none")
	f.String("order", "", "`scope` in which records are processed in order: none, partition or key (default none)")
	f.Int("records-per-key", 0, "with --order, the `number` of records of one key that a member gets at once (default 1)")
	f.Bool("block-key", false, "with --order, keep a record at the delivery limit, so that it blocks its key until it is skipped or retried")
	f.Duration("delay", 0, "`time` from the timestamp of a record to its first delivery (default none)")
	f.Bool("scheduled", false, "deliver a record no earlier than its header gregor-deliver-at says")
	f.Duration("max-age", 0, "`age` at which a record is discarded instead of delivered (default none)")
	f.Bool("exactly-once", false, "let members accept records in transactions")
	f.Duration("retry-delay", 0, "`time` before a released or expired record is delivered again; it doubles with each delivery; 0 for none (default 30s for a new group)")
	f.Duration("max-retry-delay", 0, "longest `time` to which the delay is doubled (default 15m)")
	f.Duration("lock-duration", 0, "`time` that a member has for a record (default: the broker's group.share.record.lock.duration.ms)")
	f.Duration("job-timeout", 0, "`time` for which a live member keeps a job, even hours; each member then gets one job at a time (default none)")
	f.Int("delivery-limit", 0, "`number` of deliveries after which a record is discarded (default: the broker's group.share.delivery.count.limit)")
	f.String("isolation", "", "`level`: read_committed, or read_uncommitted to get aborted records too (default read_committed for a new group)")
	f.String("dead-letter-topic", "", "`topic` for records that are rejected or discarded, or none; it is created and enabled if necessary (default dlq.queue.GROUP for a new group)")
	f.Bool("copy-records", true, "copy key, value and headers into the dead letters")
	return command.Acts(cmd)
}

// createQueue first asks for a confirmation if the settings let the queue drop jobs.
func createQueue(ctx context.Context, cmd *cobra.Command, o *Options, cl *kgo.Client, name string, c *share.Creation) ([]*share.Created, error) {
	run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]*share.Created, error) {
		attempt := c
		if dryRun && !c.DryRun { // a run adds defaults and warnings to its Creation
			attempt = new(*c)
			attempt.Set, attempt.DryRun = maps.Clone(c.Set), true
		}
		created, err := forEachName([]string{name}, share.Named(attempt.Run))(ctx, cl)
		if dryRun && len(created) > 0 {
			var addedJobs int64
			for _, s := range created[0].Started {
				addedJobs += s.End - s.Start
			}
			edit := config.Edit{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name, Set: attempt.Set}
			created[0].Consequences = preview.QueueEdit(ctx, cl, edit, addedJobs)
		}
		return created, err
	}
	_, setsAge := c.Set[share.SettingFlags["max-age"]]
	letters, setsLetters := c.Set[share.LetterTopicKey]
	if !setsAge && (!setsLetters || letters != "") {
		return forEachName([]string{name}, share.Named(c.Run))(ctx, cl)
	}
	change := previewed[*share.Created]{question: "Give the queue " + name + " these settings?", asksOnlyIfFinal: true, run: run,
		consequences: func(c *share.Created) consequence.List { return c.Consequences }}
	return change.guarded(cmd, o)(ctx, cl)
}

// queueSettingsOf returns the settings whose flags were given.
func queueSettingsOf(flags *pflag.FlagSet) (set map[string]string, err error) {
	set = map[string]string{}
	choices := map[string][]string{"order": {"none", "partition", "key"}, "isolation": {"read_committed", "read_uncommitted"}}
	flags.Visit(func(f *pflag.Flag) {
		key, ok := share.SettingFlags[f.Name]
		if !ok {
			return
		}
		set[key] = f.Value.String()
		if key == share.LetterTopicKey && set[key] == share.NoLetterTopic {
			set[key] = share.Declined[key]
		}
		if words := choices[f.Name]; words != nil && !slices.Contains(words, set[key]) {
			err = human.Usage("--%s %q: write one of %s", f.Name, set[key], strings.Join(words, ", "))
		}
		if d, notDuration := flags.GetDuration(f.Name); notDuration == nil {
			if set[key] = strconv.FormatInt(d.Milliseconds(), 10); d < 0 || d%time.Millisecond != 0 || d.Milliseconds() > math.MaxInt32 {
				err = human.Usage("--%s %v: write whole milliseconds between 0 and 596h", f.Name, d)
			}
		}
	})
	return set, err
}

func printCreatedQueues(t io.Writer, list []*share.Created) {
	for _, c := range list {
		result := c.Result
		if c.DryRun {
			result = "would be " + result + "; nothing was changed"
		}
		fmt.Fprintf(t, "%s: %s\n", human.Text(c.Group), result)
		if len(c.Settings) > 0 {
			fmt.Fprintln(t, "\nSETTING\tVALUE")
		}
		for _, key := range slices.Sorted(maps.Keys(c.Settings)) {
			fmt.Fprintf(t, "%s\t%s\n", human.Text(key), human.Text(c.Settings[key]))
		}
		if len(c.Started) > 0 {
			fmt.Fprintln(t, "\nTOPIC\tPARTITION\tSTART\tEND")
		}
		for _, s := range c.Started {
			fmt.Fprintf(t, "%s\t%d\t%d\t%d\n", s.Topic, s.Partition, s.Start, s.End)
		}
	}
}
