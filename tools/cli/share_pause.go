package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newSharePauseCommand(o *Options) *cobra.Command {
	return newSetPausedCommand(o, "pause", true, "Stop delivering a queue's jobs, such as during an outage",
		`Pauses share groups until 'gregor share resume'. Their workers stay connected, and get no jobs.
Running jobs finish, including those that a client has fetched in advance. A job that fails
meanwhile uses up no delivery, unless its worker rejects it.
The command returns when all brokers that answer have the pause.
The user needs AlterConfigs on the group.`)
}

func newShareResumeCommand(o *Options) *cobra.Command {
	return newSetPausedCommand(o, "resume", false, "Deliver the jobs of a paused queue again",
		`Ends the pause of share groups. Delayed jobs keep their delay; 'gregor share retry --all' ends it.
Jobs that have exceeded --max-age during the pause are given up now.
The user needs AlterConfigs on the group.`)
}

func newSetPausedCommand(o *Options, verb string, isPaused bool, short, long string) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: verb + " GROUP...", Short: short, Long: long,
		Example: "  gregor share " + verb + " senders -b broker:9092",
		Args:    command.Named("name a share group: gregor share " + verb + " GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, names []string) error {
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]share.PauseChange, error) {
				return forEachName(names, share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (share.PauseChange, error) {
					return share.SetPaused(ctx, cl, g, isPaused, dryRun)
				}))(ctx, cl)
			}
			change := previewed[share.PauseChange]{asksOnlyIfFinal: true, run: run,
				consequences: func(c share.PauseChange) consequence.List { return c.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []share.PauseChange) {
				for _, c := range list {
					printPauseChange(t, c, command.DryRun(cmd))
				}
			})
		},
	})
}

func printPauseChange(t io.Writer, c share.PauseChange, dryRun bool) {
	result := human.Result(dryRun, "resumed")
	switch {
	case c.IsPaused && c.WasPaused:
		result = "is already paused"
	case c.IsPaused:
		result = human.Result(dryRun, "paused")
	case !c.WasPaused:
		result = "is not paused"
	}
	fmt.Fprintf(t, "%s: %s\n", human.Text(c.Group), result)
	for _, id := range c.Silent {
		fmt.Fprintf(t, "broker %d has not answered, and may not have the change yet\n", id)
	}
}

// printPaused adds a line for a paused group.
func printPaused(t io.Writer, group string, isPaused bool) {
	if isPaused {
		fmt.Fprintf(t, "%s is paused, so its workers get no jobs until 'gregor share resume'\n", human.Text(group))
	}
}
