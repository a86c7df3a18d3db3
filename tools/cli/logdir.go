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

// LogDirCommand returns gregor logdir.
func LogDirCommand() *cobra.Command {
	var o Options
	cmd := command.Group("logdir", "List and cordon log directories, and move replicas between them",
		`  gregor logdir list -b broker:9092
  gregor logdir move orders --partition 0 --broker 1 --to /mnt/disk2/gregor`,
		newLogDirListCommand(&o), newLogDirMoveCommand(&o), newLogDirCordonCommand(&o, true), newLogDirCordonCommand(&o, false))
	o.Register(cmd)
	return cmd
}

func newLogDirListCommand(o *Options) *cobra.Command {
	var brokers []int32
	var topics []string
	var replicas bool
	cmd := &cobra.Command{
		Use: "list", Short: "List log directories with their sizes, free space and state", Args: command.NoArgs,
		Long: `Lists the log directories of the brokers. SIZE is the sum of their replicas; FREE and TOTAL
are those of the file system. A line below the table names each directory with stray directories.
The exit code is 1 if a directory has failed, or if a broker is down.`,
		Example: `  gregor logdir list -b broker:9092
  gregor logdir list --broker 1 --topic orders --replicas`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ask := func(ctx context.Context, cl *kgo.Client) ([]logdir.Dir, error) {
				return logdir.List(ctx, cl, brokers, topics)
			}
			if replicas {
				return Show(cmd, o, ask, printLogDirReplicas)
			}
			return Show(cmd, o, ask, printLogDirs)
		},
	}
	cmd.Flags().Int32SliceVar(&brokers, "broker", nil, "`ids` of the brokers, comma separated (default: all)")
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "count only the replicas of these `topics`, comma separated")
	cmd.Flags().BoolVar(&replicas, "replicas", false, "print a line for each replica; JSON always has them")
	return cmd
}

func printLogDirs(t io.Writer, dirs []logdir.Dir) {
	fmt.Fprintln(t, "BROKER\tDIRECTORY\tREPLICAS\tSIZE\tFREE\tTOTAL\tUSED\tSTATE")
	for _, d := range dirs {
		if d.Err != nil {
			fmt.Fprintf(t, "%d\t%s\t-\t-\t-\t-\t-\tfailed\n", d.Broker, human.Text(d.Path))
			continue
		}
		space, state := "-\t-\t-", "online"
		if d.TotalBytes > 0 && d.FreeBytes >= 0 {
			space = fmt.Sprintf("%s\t%s\t%.0f%%", human.Bytes(d.FreeBytes), human.Bytes(d.TotalBytes), 100-100*float64(d.FreeBytes)/float64(d.TotalBytes))
		}
		if d.Cordoned {
			state = "cordoned"
		}
		fmt.Fprintf(t, "%d\t%s\t%d\t%s\t%s\t%s\n", d.Broker, human.Text(d.Path), len(d.Replicas), human.Bytes(d.Bytes), space, state)
	}
	for _, d := range dirs {
		if s := d.Strays; s != nil && s.Folders > 0 {
			fmt.Fprintf(t, "broker %d: %s also has %s in %s; delete %s if no records are missing\n", d.Broker, human.Text(d.Path),
				human.Bytes(s.Bytes), human.Count(s.Folders, "stray directory", "stray directories"), human.Text(d.Path+"/*-stray"))
		}
	}
}

func printLogDirReplicas(t io.Writer, dirs []logdir.Dir) {
	fmt.Fprintln(t, "BROKER\tDIRECTORY\tTOPIC\tPARTITION\tSIZE\tLAG\tSTATE")
	for _, d := range dirs {
		for _, r := range d.Replicas {
			state := "current"
			if r.Future {
				state = "copying"
			}
			fmt.Fprintf(t, "%d\t%s\t%s\t%d\t%s\t%d\t%s\n", d.Broker, human.Text(d.Path), human.Text(r.Topic), r.Partition, human.Bytes(r.Bytes), r.Lag, state)
		}
	}
}
