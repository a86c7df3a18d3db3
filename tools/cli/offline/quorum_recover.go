package offline

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/node"
	"github.com/gregorbroker/gregor/node/format"
	"github.com/gregorbroker/gregor/node/recovery"
	"github.com/gregorbroker/gregor/storage/vfs"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/server"
	"github.com/gregorbroker/gregor/tools/human"
)

// WithRecover adds recover to gregor quorum. It is no client, and must not inherit the flags of one.
func WithRecover(cmd *cobra.Command) *cobra.Command {
	clientFlags := cmd.PersistentFlags()
	cmd.ResetFlags()
	cmd.Flags().AddFlagSet(clientFlags)
	cmd.AddCommand(newRecoverCommand())
	return cmd
}

func newRecoverCommand() *cobra.Command {
	var file string
	var fromEnv bool
	o := recovery.Options{FS: vfs.OS}
	cmd := &cobra.Command{
		Use: "recover", Short: "Recover a lost quorum by making a stopped controller the only voter", Args: command.NoArgs,
		Long: `Use this when most controllers are permanently lost, or all have new addresses. It
takes the newest of the node's own metadata and the copies in --from, and keeps
the log that it replaces. It refuses while another controller answers. If it is
interrupted, run it again.

Without --execute it changes nothing, and also works on brokers and running nodes.
Run it so on every node first, to find the newest copy.

Because the metadata may be outdated, it suspends retention and compaction, and prints
the command that resumes them.

Before you use --adopt, stop the brokers that have stray directories, and rename each such
directory to TOPIC-PARTITION. If a topic was deleted and created again, delete the old
topic first, because its id differs. A copy of another broker's log directory needs only
meta.properties and each */partition.metadata. The plan may show too few partitions,
because one without records may have no directory. An adopted topic has unlimited
retention, and neither compaction nor tiered storage, until you set them.`,
		Example: `  gregor quorum recover -c server.properties
  gregor quorum recover -c server.properties --from /mnt/broker1 --execute`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" && !fromEnv {
				return human.Usage("name the node's configuration with -c FILE, or use --from-env")
			}
			var err error
			if o.Config, err = server.LoadNode(file, fromEnv); err != nil {
				return err
			}
			o.Now, o.Execute = time.Now(), !command.DryRun(cmd)
			o.Ask = func(clusterID string, addresses []string) (views []format.QuorumView, err error) {
				err = node.AskControllers(cmd.Context(), node.Options{Config: o.Config}, clusterID, addresses, func(got []format.QuorumView) bool {
					views = got
					return true
				})
				return views, err
			}
			return recovery.Run(o, cmd.OutOrStdout())
		},
	}
	fl := cmd.Flags()
	fl.StringVarP(&file, "config", "c", "", "the node's server.properties")
	fl.BoolVar(&fromEnv, "from-env", false, "read the variables KAFKA_*, as gregor server does")
	fl.StringArrayVar(&o.From, "from", nil, "`directory` with meta.properties and __cluster_metadata-0 of another node, or a copy of them; may be given several times")
	fl.StringArrayVar(&o.Adopt, "adopt", nil, "a broker's log `directory`: add its partitions if the metadata does not have them; may be given several times")
	fl.BoolVar(&o.BrokersUpgraded, "brokers-upgraded", false, "the brokers that ran Apache Kafka will start with gregor")
	command.Previews(cmd, "replace the node's metadata log")
	return cmd
}
