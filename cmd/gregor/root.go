package main

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli"
	"github.com/gregorbroker/gregor/tools/cli/bench"
	"github.com/gregorbroker/gregor/tools/cli/chaoscmd"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/cli/consume"
	"github.com/gregorbroker/gregor/tools/cli/help"
	"github.com/gregorbroker/gregor/tools/cli/offline"
	"github.com/gregorbroker/gregor/tools/cli/produce"
	"github.com/gregorbroker/gregor/tools/cli/runcmd"
	"github.com/gregorbroker/gregor/tools/cli/server"
	"github.com/gregorbroker/gregor/tools/console"
)

// The titles of the groups whose commands are clients of a cluster.
const (
	dataCommands     = "Topics and consumers:"
	clusterCommands  = "Operate a cluster:"
	securityCommands = "Security and quotas:"
	fileCommands     = "Configuration as code:"
	recoveryCommands = "Backup and migration:"
)

var clientGroups = []string{dataCommands, clusterCommands, securityCommands, fileCommands, recoveryCommands}

// isClient reports whether a command is a client of a cluster. Its context ends at SIGINT and SIGTERM.
func isClient(cmd *cobra.Command) bool {
	return slices.Contains(clientGroups, cmd.GroupID) || cmd.HasParent() && isClient(cmd.Parent())
}

func newRootCommand() *cobra.Command {
	version := cmp.Or(releaseVersion, help.RecordedVersion())
	root := &cobra.Command{
		Use:   "gregor",
		Short: "A Kafka-compatible broker and KRaft controller in one binary",
		Long: `Without a command, gregor runs a development node on localhost:9092, which is
broker and controller. Only this machine can connect to it. Its data is in
./gregor-data, which is formatted if it is new. Metrics and readiness are at
http://localhost:9094/metrics and /readyz, the web console is at
http://localhost:9080, and the schema registry at http://localhost:8081.

With --nodes 3 it runs a cluster in this process. The brokers listen on 9092
to 9094, and their metrics are on the next three ports.`,
		Example: `  gregor
  gregor --nodes 3
  gregor --data /tmp/try --listen localhost:19092 --override num.partitions=3
  gregor topic create orders --partitions 12 -b broker:9092
  gregor doctor -b broker:9092`,
		Args:          command.NoArgs,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SuggestionsMinimumDistance = 2
	root.CompletionOptions.HiddenDefaultCmd = true
	runDevelopment := server.Development(root.Flags(), version)
	printsVersion := root.Flags().Bool("version", false, "print the version, as gregor version does")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if *printsVersion {
			return help.PrintVersion(cmd.OutOrStdout(), version)
		}
		return runDevelopment(cmd.Context())
	}
	root.SetFlagErrorFunc(command.FlagError)
	add := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title})
		for _, c := range commands {
			c.GroupID = title
		}
		root.AddCommand(commands...)
	}
	add("Run a node:", server.Command(version), offline.InitCommand(), offline.FormatCommand(), offline.RandomUUIDCommand(), help.VersionCommand(version))
	add(dataCommands, cli.TopicCommand(), produce.Command(), consume.Command(), cli.GroupCommand(),
		cli.ShareCommand(), cli.TxnCommand(), cli.SchemaCommand())
	add(clusterCommands, cli.DoctorCommand(), cli.TopCommand(), console.Command(), cli.ClusterCommand(),
		offline.WithRecover(cli.QuorumCommand()), cli.ConfigCommand(), cli.LogDirCommand(), bench.Command())
	add(securityCommands, cli.ACLCommand(), cli.UserCommand(), cli.QuotaCommand())
	add(fileCommands, cli.ApplyCommand(), cli.ExportCommand(), cli.ChartCommand())
	add(recoveryCommands, cli.BackupCommand(), cli.RestoreCommand(), cli.MirrorCommand())
	add("Test an application:", runcmd.Command(version), chaoscmd.Command())
	add("Inspect files:", offline.DumpCommand(), offline.CheckCommand(), offline.AuditCommand())
	root.AddCommand(help.Topics()...)
	command.MarkUsageErrors(root)
	command.ReadNumbersAsShown(root)
	cli.RepeatNamingFlags(root)
	return root
}
