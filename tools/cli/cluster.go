package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// ClusterCommand returns gregor cluster.
func ClusterCommand() *cobra.Command {
	var o Options
	cmd := command.Group("cluster", "Manage brokers, partition reassignments, leader elections and features",
		`  gregor cluster brokers -b broker:9092
  gregor cluster balance --execute -b broker:9092
  gregor cluster drain 4 --execute -b broker:9092`,
		&cobra.Command{
			Use: "brokers", Short: "List all brokers, including fenced ones", Args: command.NoArgs,
			Example: "  gregor cluster brokers -b broker:9092 -o json",
			RunE: func(cmd *cobra.Command, _ []string) error {
				return Show(cmd, &o, cluster.BrokersWithCordons, printBrokers)
			},
		},
		&cobra.Command{
			Use: "features", Short: "List feature levels, such as metadata.version", Args: command.NoArgs,
			Example: "  gregor cluster features -b broker:9092",
			RunE: func(cmd *cobra.Command, _ []string) error {
				o.Controllers = true // they know the features too
				ask := func(ctx context.Context, cl *kgo.Client) ([]cluster.Feature, error) { return cluster.Features(ctx, cl) }
				return Show(cmd, &o, ask, printFeatures)
			},
		},
		newClusterUpgradeCommand(&o),
		newClusterBalanceCommand(&o), newClusterDrainCommand(&o), newClusterMovesCommand(&o), newClusterElectCommand(&o), newClusterWaitCommand(&o),
		newClusterUnregisterCommand(&o), newClusterUnregisterControllerCommand(&o))
	o.Register(cmd)
	return cmd
}

func newClusterUpgradeCommand(o *Options) *cobra.Command {
	var downgrade bool
	cmd := &cobra.Command{
		Use: "set-feature FEATURE=LEVEL...", Short: "Upgrade or downgrade feature levels", Args: command.Named("write what to change as FEATURE=LEVEL ('gregor cluster features' shows them)"),
		Example: "  gregor cluster set-feature share.version=1 --dry-run -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			levels := map[string]int16{}
			for _, pair := range args {
				name, text, _ := strings.Cut(pair, "=")
				level, err := strconv.ParseInt(text, 10, 16)
				if err != nil {
					return human.Usage("%s: write FEATURE=LEVEL", pair)
				}
				levels[name] = int16(level)
			}
			how, dryRun := cluster.Upgrade, command.DryRun(cmd)
			if downgrade {
				how = cluster.SafeDowngrade
			}
			return o.Run(func(cl *kgo.Client) error {
				if err := o.Confirm(cmd.Context(), cmd, cl, ""); err != nil {
					return err
				}
				if err := cluster.UpdateFeatures(cmd.Context(), cl, levels, how, dryRun); err != nil {
					return err
				}
				done := "changed"
				if dryRun {
					done = "can be changed"
				}
				if o.JSON() {
					var changes []cluster.FeatureChange
					for _, name := range slices.Sorted(maps.Keys(levels)) {
						changes = append(changes, cluster.FeatureChange{Feature: name, Level: levels[name], Result: done})
					}
					return command.JSON(cmd.OutOrStdout(), changes)
				}
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s: %s\n", strings.Join(args, " "), done)
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&downgrade, "downgrade", false, "allow a lower level, if that loses no metadata")
	return command.Acts(cmd)
}

func printBrokers(t io.Writer, list []cluster.Broker) {
	hasCordon := slices.ContainsFunc(list, cluster.Broker.IsCordoned)
	cordonCell := func(text string) string {
		if !hasCordon {
			return ""
		}
		return human.OrDash(text) + "\t"
	}
	fmt.Fprintf(t, "BROKER\tADDRESS\tRACK\tSTATE\tRELEASE\t%sLEADS\tREPLICAS\n", cordonCell("CORDON"))
	for _, b := range list {
		state := "active"
		if b.Fenced {
			state = "fenced"
		}
		fmt.Fprintf(t, "%d\t%s:%d\t%s\t%s\t%s\t%s%d\t%d\n", b.ID, human.Text(b.Host), b.Port, human.OrDash(human.Text(b.Rack)),
			state, human.OrDash(b.Release), cordonCell(b.Cordon), b.Leads, b.Replicas)
	}
}

func printFeatures(t io.Writer, list []cluster.Feature) {
	fmt.Fprintln(t, "FEATURE\tLEVEL\tSUPPORTED")
	for _, f := range list {
		fmt.Fprintf(t, "%s\t%d\t%d to %d\n", human.Text(f.Feature), f.Level, f.Min, f.Max)
	}
}
