package cli

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
	"github.com/gregorbroker/gregor/tools/transfer/mirror"
)

func (f *mirrorFlags) runCommand() *cobra.Command {
	var metrics string
	var removeAccess bool
	cmd := &cobra.Command{
		Use: "run [TOPIC...] --source CLUSTER", Short: "Replicate a source cluster continuously",
		Long: `Copies the committed records of the named topics, or of all, at their offsets. It also copies new topics
and partitions, settings, schemas, the offsets of groups and queues, ACLs and quotas. The copies refuse
producers until 'gregor mirror promote' opens them. The command only reads the source, and has no files:
it may be killed at any time, and two may run at once. --dry-run prints the plan, with what you must
still create yourself.

It leaves out aborted records, producer ids, transactional ids and delegation tokens. It copies audit
logs, and topics that begin with __, only if you name them. Passwords need a source that runs gregor,
and ALTER and CLUSTER_ACTION on its cluster.
The mirror removes the users, passwords and ALLOW entries that it has created, within 10 s after the
source has revoked them. It stores digests of them in the topic __gregor_mirror_access. It keeps all
others. It removes nothing if the source has lost all copied topics.
--remove-access has no effect then either, nor if the destination has open topics or copies of another
cluster that --exclude does not name.
A registry without the topic _schemas is asked every 10 s, and its compatibility levels and deletions
follow within 5 minutes. Modes, aliases without versions and permanent deletions are not copied.`,
		Example: `  gregor mirror run --source old:9092 -b new:9092 --dry-run
  gregor mirror run --source prod -p standby --remove-access --metrics :9465
  gregor mirror run --match 'orders.*' --source old:9096 --source-config old.properties`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, names []string) error {
			o, err := f.options(names)
			if err != nil {
				return err
			}
			if removeAccess && f.noAccess {
				return human.Usage("give either --no-access or --remove-access")
			}
			o.RemoveAccess, o.Topics.AddsSchemas = removeAccess, true
			if command.DryRun(cmd) {
				return f.plan(cmd, o)
			}
			return f.run(cmd, o, metrics)
		},
	}
	f.registerSource(cmd)
	f.registerReplicas(cmd)
	f.registerNoGroups(cmd)
	cmd.Flags().StringArrayVar(&f.settings, "config", nil, "`key=value` that every copy has, whatever its source has")
	f.registerNoAccess(cmd)
	cmd.Flags().BoolVar(&removeAccess, "remove-access", false, "remove all ACLs, quotas and passwords that the source does not have, also those created in the destination")
	cmd.Flags().StringVar(&metrics, "metrics", "", "serve metrics for Prometheus at this `address`, such as :9465")
	return command.Acts(cmd)
}

func (f *mirrorFlags) plan(cmd *cobra.Command, o mirror.Options) error {
	var after mirrorNotes
	o.Notice = after.add
	return f.withMirror(cmd, o, func(ctx context.Context, m *mirror.Mirror) error {
		list, err := m.Plan(ctx)
		after.add("Nothing was changed. Leave out --dry-run to copy.")
		return showMirrorResult(cmd, f.JSON(), list, err, "TOPIC\tPARTITIONS\tREPLICAS\tACTION", func(p mirror.Planned) string {
			return fmt.Sprintf("%s\t%d\t%d\t%s", human.Text(p.Topic), p.Partitions, p.Replicas, p.Action)
		}, &after)
	})
}

func (f *mirrorFlags) run(cmd *cobra.Command, o mirror.Options, metrics string) error {
	var logging sync.Mutex
	o.Notice = func(line string) {
		logging.Lock()
		defer logging.Unlock()
		fmt.Fprintln(cmd.ErrOrStderr(), time.Now().UTC().Format(time.RFC3339), human.Text(line))
	}
	return f.withMirror(cmd, o, func(ctx context.Context, m *mirror.Mirror) error {
		if metrics != "" {
			access := newMirrorMetricsAccess(os.Getenv(metricsTokenVariable), m.Source, m.Destination)
			address, stop, err := serveMirrorMetrics(metrics, m, access)
			if err != nil {
				return fmt.Errorf("--metrics: %w", err)
			}
			defer stop()
			o.Notice("Metrics are at http://" + address + "/metrics")
			if !access.namesTopics {
				o.Notice("The metrics name no topic, because a cluster has authentication: set " + metricsTokenVariable +
					", and give that token to Prometheus.")
			}
		}
		m.Run(ctx)
		return nil
	})
}
