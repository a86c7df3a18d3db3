package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func (f *mirrorFlags) promoteCommand() *cobra.Command {
	var how mirror.Switch
	var failover bool
	cmd := &cobra.Command{
		Use: "promote [TOPIC...] --source CLUSTER|--failover", Short: "Cut over or fail over: make mirrored topics writable",
		Long: `Prints its plan, and acts if --execute is given. Choose the topics as for 'gregor mirror run'.
--source makes a planned cutover. --failover loses the records that were not yet copied.

With --source it makes a planned switch. It waits until the source's groups have no members and its topics
stand still, copies the last records and offsets, and opens the topics. Nothing is lost or duplicated, or the
exit code is 1. --fence first closes the topics of a source that runs gregor, and opens them again if the
switch fails; it needs a super user there. The plan also exits with 1 if the switch would be refused, as
when it would repeat finished jobs of a queue. Queues of Apache Kafka should have no lag.
The switch cannot see a consumer that assigns its partitions itself, unless that commits meanwhile.
If a mirror has copied the source's ACLs, quotas and users, the switch first copies their last changes.

--failover needs no source, and prints where each partition ends. Later records are missing. An application
may then repeat results, but skips none. If a chosen topic of the source had no copy, the topics are opened
all the same, and the exit code is 1.`,
		Example: `  gregor mirror promote --source old:9092 -b new:9092 --execute
  gregor mirror promote --source prod -p standby --fence --execute
  gregor mirror promote --failover -p standby --execute`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			how.Execute = !command.DryRun(cmd)
			switch {
			case failover && (how.Fence || f.source != "" || f.sourceConfig != ""):
				return human.Usage("--failover does not ask the source; give either that or --source")
			case failover:
				return f.failOver(cmd, names, how.Execute)
			case f.source == "" && f.sourceConfig == "":
				return human.Usage("give --source CLUSTER for a planned switch, or --failover if the source is lost")
			case how.Wait <= 0:
				return human.Usage("--wait must be positive")
			}
			return f.promote(cmd, names, how)
		},
	}
	f.registerSource(cmd)
	f.registerNoGroups(cmd)
	f.registerNoAccess(cmd)
	cmd.Flags().BoolVar(&failover, "failover", false, "promote the copies as they are, without the source")
	cmd.Flags().BoolVar(&how.Fence, "fence", false, "make the source's topics read-only first; the source must run gregor")
	cmd.Flags().DurationVar(&how.Wait, "wait", transfer.DefaultWait, "how long to wait for the source's clients to stop, and for the last records")
	command.Previews(cmd, "promote the copies")
	return cmd
}

func (f *mirrorFlags) promote(cmd *cobra.Command, names []string, how mirror.Switch) error {
	o, err := f.options(names)
	if err != nil {
		return err
	}
	var after mirrorNotes
	o.Notice = after.add
	return f.withMirror(cmd, o, func(ctx context.Context, m *mirror.Mirror) error {
		if err := f.Confirm(ctx, cmd, m.Destination.Client, ""); err != nil {
			return err
		}
		began := time.Now()
		list, err := m.Promote(ctx, how)
		if how.Execute && err == nil {
			after.add(fmt.Sprintf("The switch took %.1fs. Start the clients on this cluster.", time.Since(began).Seconds()))
		}
		return f.showEnds(cmd, list, err, &after)
	})
}

func (f *mirrorFlags) failOver(cmd *cobra.Command, names []string, execute bool) error {
	chosen, err := f.selection(names)
	if err != nil {
		return err
	}
	destination, err := openMirrorCluster(&f.Options)
	if err != nil {
		return err
	}
	defer destination.Client.Close()
	ctx, stop := untilSignal(cmd)
	defer stop()
	if err := f.Confirm(ctx, cmd, destination.Client, ""); err != nil {
		return err
	}
	var after mirrorNotes
	list, err := mirror.Failover(ctx, destination, chosen, execute, after.add)
	return f.showEnds(cmd, list, err, &after)
}

func (f *mirrorFlags) showEnds(cmd *cobra.Command, list []mirror.End, failure error, after *mirrorNotes) error {
	if command.DryRun(cmd) && failure == nil {
		after.add("Nothing was changed. Add --execute to promote.")
	}
	return showMirrorResult(cmd, f.JSON(), list, failure, "TOPIC\tPARTITION\tEND\tSOURCE END\tRESULT", func(e mirror.End) string {
		return fmt.Sprintf("%s\t%d\t%d\t%s\t%s", human.Text(e.Topic), e.Partition, e.End, human.Dash(e.SourceEnd), e.Result)
	}, after)
}

func (f *mirrorFlags) demoteCommand() *cobra.Command {
	var saveTo string
	cmd := &cobra.Command{
		Use: "demote [TOPIC...] --source CLUSTER", Short: "Turn a former source's topics into mirrors, to fail back",
		Long: `Prints its plan, and acts if --execute is given. It closes this cluster's topics to producers, and compares
them with those of the source. A topic that is the beginning of the source's is kept, and 'gregor mirror run'
continues it. One with other records, as after a failover, is saved in a backup, deleted, and created again
as an empty copy. The same fixes a copy that has stopped. A topic that has moved stays open unless you name it.`,
		Example: `  gregor mirror demote --source standby -p prod
  gregor mirror demote --source standby -p prod --save-to /mnt/backup/prod --execute`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error { return f.demote(cmd, names, saveTo) },
	}
	f.registerSource(cmd)
	f.registerReplicas(cmd)
	cmd.Flags().StringVar(&saveTo, "save-to", "", "`directory` or URL of a backup, for the topics that are deleted")
	command.Previews(cmd, "make the topics read-only, and replace those that differ")
	return cmd
}

func (f *mirrorFlags) demote(cmd *cobra.Command, names []string, saveTo string) error {
	o, err := f.options(names)
	if err != nil {
		return err
	}
	var after mirrorNotes
	o.Notice = after.add
	how := mirror.Demotion{Execute: !command.DryRun(cmd)}
	if saveTo != "" {
		how.Save = func(ctx context.Context, topics []string) error {
			return backUpTopics(ctx, f.Options, saveTo, topics, cmd.ErrOrStderr())
		}
	}
	return f.withMirror(cmd, o, func(ctx context.Context, m *mirror.Mirror) error {
		if err := f.Confirm(ctx, cmd, m.Destination.Client, ""); err != nil {
			return err
		}
		list, err := m.Demote(ctx, how)
		if err == nil && !how.Execute {
			after.add("Nothing was changed. Add --execute to demote.")
		}
		return showMirrorResult(cmd, f.JSON(), list, err, "TOPIC\tACTION\tRESULT\tREASON", func(d mirror.Demoted) string {
			return fmt.Sprintf("%s\t%s\t%s\t%s", human.Text(d.Topic), d.Action, d.Result, human.OrDash(d.Reason))
		}, &after)
	})
}
