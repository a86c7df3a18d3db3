package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newLogDirCordonCommand(o *Options, cordons bool) *cobra.Command {
	c, verb, short := logdir.Cordoning{Cordons: cordons}, "uncordon", "Allow new replicas in log directories again"
	if cordons {
		verb, short = "cordon", "Keep new replicas out of log directories"
	}
	cmd := &cobra.Command{
		Use: verb + " [DIRECTORY...] --broker ID", Short: short,
		Long:    short + ".\n\nWithout arguments, it applies to all of the broker's log directories.\nIt changes the broker's cordoned.log.dirs, and moves no replica.",
		Example: "  gregor logdir " + verb + " /mnt/disk2/gregor --broker 3 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("broker") == (c.Rack != "") {
				return human.Usage("name the broker with --broker ('gregor logdir list' shows them), or else a rack with --rack")
			}
			c.Dirs, c.DryRun = args, command.DryRun(cmd)
			run := func(ctx context.Context, cl *kgo.Client) ([]logdir.Dir, error) {
				for _, each := range c.Consequences(ctx, cl) {
					command.Warn(cmd, each.Text)
				}
				return c.Run(ctx, cl)
			}
			return Show(cmd, o, destructive(cmd, o, "", run), func(t io.Writer, dirs []logdir.Dir) {
				printLogDirs(t, dirs)
				if c.DryRun {
					fmt.Fprintln(t, "This would be the new state. Nothing was changed.")
				}
			})
		},
	}
	cmd.Flags().Int32Var(&c.Broker, "broker", 0, "`id` of the broker")
	cmd.Flags().Var((*rackFlag)(&c.Rack), "rack", "all brokers of the rack with this `name`, instead of --broker")
	return command.Acts(cmd)
}
