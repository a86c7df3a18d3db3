package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newShareSkipCommand(o *Options) *cobra.Command {
	return newMoveJobCommand(o, extensions.SkipJob, "skipped", "Skip one job, such as a poison message, to unblock its key",
		`Discards a job that 'gregor share jobs' lists, as if a member had rejected it. It becomes a dead
letter if the group has a dead-letter topic; otherwise a script needs --execute. A member that has
locked it may still work on it.
The command can cancel about 10,000 scheduled jobs per partition. With an order, or with --delay
alone, it reaches only the first 20,000 unfinished jobs. It refuses a job that a transaction has claimed.
The user needs Read on the group and the topic. The audit log records the change.`)
}

func newShareRetryCommand(o *Options) *cobra.Command {
	cmd := newMoveJobCommand(o, extensions.RetryJob, "available", "Redeliver one job, or all delayed jobs, immediately",
		`Ends the lock or the delay of a job that 'gregor share jobs' lists. A stopped job gets one more
delivery, also past --max-age. A member that has locked the job may still work on it.
The command refuses a job that a transaction has claimed.

With --all, it ends the delays of all jobs that wait for a retry, also in a paused queue, and gives
each stopped job one more delivery. It changes no scheduled, locked or claimed job, and --max-age
still applies. An election begins the delays again, unless the queue is paused. If some partitions
fail, the others are changed, and the command exits with status 1.

The user needs Read on the group and the topic. The audit log records the change.`)
	cmd.Use = "retry GROUP (TOPIC PARTITION OFFSET | --all)"
	cmd.Example += "\n  gregor share retry billing --all -b broker:9092"
	all := cmd.Flags().Bool("all", false, "retry the delayed and stopped jobs of all partitions")
	checkOne, retryOne := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if *all && len(args) == 1 && args[0] != "" || !*all && checkOne(cmd, args) == nil {
			return nil
		}
		return human.Usage("name one job or all: gregor share retry GROUP TOPIC PARTITION OFFSET, or gregor share retry GROUP --all " +
			"('gregor share jobs GROUP' shows them)")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *all {
			return retryAllJobs(cmd, o, args)
		}
		return retryOne(cmd, args)
	}
	return cmd
}

func retryAllJobs(cmd *cobra.Command, o *Options, names []string) error {
	run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]share.RetriedJobs, error) {
		return forEachName(names, share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (share.RetriedJobs, error) {
			return share.RetryAll(ctx, cl, g, dryRun)
		}))(ctx, cl)
	}
	change := previewed[share.RetriedJobs]{asksOnlyIfFinal: true, run: run,
		consequences: func(r share.RetriedJobs) consequence.List { return r.Consequences }}
	return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []share.RetriedJobs) {
		for _, r := range list {
			fmt.Fprintf(t, "%s: %s %s\n", human.Text(r.Group), human.Count(int(r.Total()), "job", "jobs"), human.Result(command.DryRun(cmd), "made due"))
			printPaused(t, r.Group, r.IsPaused)
		}
	})
}

func newMoveJobCommand(o *Options, action, result, short, long string) *cobra.Command {
	usage := human.Usage("name one job: gregor share %s GROUP TOPIC PARTITION OFFSET ('gregor share jobs GROUP' shows them)", action)
	return command.Acts(&cobra.Command{
		Use: action + " GROUP TOPIC PARTITION OFFSET", Short: short, Long: long,
		Example: "  gregor share " + action + " billing orders 0 1742 -b broker:9092",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 4 || args[0] == "" || args[1] == "" {
				return usage
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			partition, err1 := strconv.ParseUint(args[2], 10, 31)
			offset, err2 := strconv.ParseUint(args[3], 10, 63)
			if err1 != nil || err2 != nil {
				return usage
			}
			m := share.MovedJob{Group: args[0], JobChange: extensions.JobChange{Topic: args[1], Partition: int32(partition), Offset: ids.Offset(offset), Action: action}}
			job := human.Text(m.Topic) + fmt.Sprint("-", m.Partition)
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]share.MovedJob, error) {
				if dryRun {
					return forEachName(args[:1], share.Named(m.Preview))(ctx, cl)
				}
				return forEachName(args[:1], share.Named(m.Run))(ctx, cl)
			}
			change := previewed[share.MovedJob]{question: fmt.Sprintf("Give up offset %d of %v?", m.Offset, job), asksOnlyIfFinal: action != extensions.SkipJob,
				run: run, consequences: func(m share.MovedJob) consequence.List { return m.Consequences }}
			is := "is"
			if command.DryRun(cmd) {
				is = "would be"
			}
			return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, _ []share.MovedJob) {
				fmt.Fprintf(t, "%s: offset %d of %v %s %s\n", human.Text(m.Group), m.Offset, job, is, result)
			})
		},
	})
}
