package cli

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/moves"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const obstaclesHelp = `

If a partition cannot be moved, the plan lists it as an obstacle, with the fix.
Without --partial, the command then changes nothing and exits with status 1.
It also refuses if you may not describe all topics of the brokers. A broker that
does not report its sizes gets no replicas.`

func newClusterBalanceCommand(o *Options) *cobra.Command {
	var flags moveFlags
	cmd := &cobra.Command{
		Use: "balance", Short: "Reassign partitions to balance replicas and leaders across brokers", Args: command.NoArgs,
		Long: `Print the moves that empty cordoned brokers, repair racks, relieve full disks,
and even out replicas, leaders and the disks of each broker. With --execute, run
them. A broker that is down keeps its replicas, and gets none.

Replicas move between the disks of a broker if one is over 80 % full, or if their
use differs by more than 10 % of their size. Directories on one file system count as
one disk. A broker's own replica.alter.log.dirs.io.max.bytes.per.second overrides
--throttle for these moves.` + obstaclesHelp,
		Example: `  gregor cluster balance -b broker:9092
  gregor cluster balance --execute --throttle 200MB -b broker:9092`,
		RunE: func(cmd *cobra.Command, _ []string) error { return flags.Run(cmd, o, moves.Job{}) },
	}
	flags.Register(cmd)
	return cmd
}

func newClusterDrainCommand(o *Options) *cobra.Command {
	var flags moveFlags
	var rack rackFlag
	cmd := &cobra.Command{
		Use: "drain BROKER...", Short: "Move all replicas off live or dead brokers, to decommission them",
		Long: `Print the moves that empty brokers. With --execute, cordon the brokers, so that
they get no new partitions, and run moves until they are empty. The replicas of
a dead broker are copied from their leaders.` + obstaclesHelp,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case rack == "":
				return command.Named("name a broker: gregor cluster drain ID, or --rack NAME ('gregor cluster brokers' shows them)")(cmd, args)
			case len(args) > 0:
				return human.Usage("name either brokers or a rack")
			}
			return nil
		},
		Example: "  gregor cluster drain 4 --execute -b broker:9092\n  gregor cluster drain --rack zone-c -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if rack != "" {
				return flags.Run(cmd, o, moves.Job{Rack: string(rack)})
			}
			var brokers []int32
			for text := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(args, " "), ",", " ")) {
				id, err := parseNodeID(text, "broker")
				if err != nil {
					return err
				}
				brokers = append(brokers, id)
			}
			if len(brokers) == 0 {
				return human.Usage("write the id of a broker")
			}
			return flags.Run(cmd, o, cluster.DrainJob(brokers...))
		},
	}
	flags.Register(cmd)
	cmd.Flags().Var(&rack, "rack", "drain all brokers of the rack with this `name`")
	return cmd
}

func parseNodeID(text, kind string) (int32, error) {
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 0 {
		return 0, human.Usage("%s: write the id of a %s", text, kind)
	}
	return int32(id), nil
}
