package cli

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/logdir"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func showReplicaCopying(total int64) (add func(int64), end func()) {
	bar := command.NewProgress(os.Stderr, "copying")
	bar.SetTotal(total)
	return bar.Add, bar.End
}

func newLogDirMoveCommand(o *Options) *cobra.Command {
	m := logdir.Move{ShowProgress: showReplicaCopying}
	cmd := &cobra.Command{
		Use: "move TOPIC --broker ID --to DIRECTORY", Short: "Move replicas to another log directory of their broker",
		Long: `Moves a broker's replicas of a topic to another of its log directories, and waits until they are
there. Clients are served meanwhile. The broker goes on if the command is interrupted; a move back
to the present directory cancels it. replica.alter.log.dirs.io.max.bytes.per.second limits the rate.`,
		Example: "  gregor logdir move orders --partition 0,1 --broker 1 --to /mnt/disk2/gregor -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || m.To == "" || !cmd.Flags().Changed("broker") {
				return human.Usage("write gregor logdir move TOPIC --broker ID --to DIRECTORY ('gregor logdir list' shows them)")
			}
			m.Topic, m.DryRun = args[0], command.DryRun(cmd)
			return Show(cmd, o, m.Run, printMovedReplicas)
		},
	}
	cmd.Flags().Int32Var(&m.Broker, "broker", 0, "`id` of the broker")
	cmd.Flags().StringVar(&m.To, "to", "", "the new log `directory`")
	cmd.Flags().Int32SliceVar(&m.Partitions, "partition", nil, "`numbers` of the partitions, comma separated (default: all on the broker)")
	cmd.Flags().BoolVar(&m.NoWait, "no-wait", false, "return when the moves have begun")
	return command.Acts(cmd)
}

func printMovedReplicas(t io.Writer, moves []logdir.Moved) {
	fmt.Fprintln(t, "TOPIC\tPARTITION\tSIZE\tFROM\tTO\tRESULT")
	for _, x := range moves {
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\t%s\n", human.Text(x.Topic), x.Partition, human.Bytes(x.Bytes), human.Text(x.From), human.Text(x.To), x.Result)
	}
}
