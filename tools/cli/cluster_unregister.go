package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

func newClusterUnregisterCommand(o *Options) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "unregister BROKER...", Short: "Unregister a drained broker that is permanently stopped",
		Args:    command.Named("name the broker: gregor cluster unregister ID"),
		Example: "  gregor cluster unregister 4 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			question := ""
			if force {
				question = "Remove broker " + strings.Join(args, ", ") + ", and lose the records that exist only there?"
			}
			return unregisterEach(cmd, o, args, "broker", question, func(ctx context.Context, cl *kgo.Client, id int32) error {
				if !force {
					if err := cluster.CheckRemovable(ctx, cl, id); err != nil {
						return err
					}
				}
				if command.DryRun(cmd) {
					return cluster.CheckRegistered(ctx, cl, id)
				}
				return cluster.Unregister(ctx, cl, id)
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove a broker that runs or has replicas; records that only it has become unreachable")
	return command.Acts(cmd)
}

func newClusterUnregisterControllerCommand(o *Options) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: "unregister-controller CONTROLLER...", Short: "Unregister a controller that is permanently stopped",
		Args:    command.Named("name the controller: gregor cluster unregister-controller ID"),
		Example: "  gregor cluster unregister-controller 4 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			return unregisterEach(cmd, o, args, "controller", "", func(ctx context.Context, cl *kgo.Client, id int32) error {
				if command.DryRun(cmd) {
					return nil // brokers do not list the registered controllers
				}
				return cluster.UnregisterController(ctx, cl, id)
			})
		},
	})
}

func unregisterEach(cmd *cobra.Command, o *Options, args []string, kind, question string, unregister func(context.Context, *kgo.Client, int32) error) error {
	ids := map[string]int32{}
	for _, text := range args {
		var err error
		if ids[text], err = parseNodeID(text, kind); err != nil {
			return err
		}
	}
	each := forEachName(args, func(ctx context.Context, cl *kgo.Client, text string) (cluster.Unregistered, error) {
		if err := unregister(ctx, cl, ids[text]); err != nil {
			return cluster.Unregistered{}, fmt.Errorf("%s %s: %w", kind, text, err)
		}
		return cluster.Unregistered{ID: ids[text], Kind: kind}, nil
	})
	result := "is no longer registered"
	if command.DryRun(cmd) {
		if result = "would be unregistered"; kind == "controller" {
			result += ", if it is registered and the quorum allows it"
		}
	}
	return Show(cmd, o, destructive(cmd, o, question, each), func(t io.Writer, list []cluster.Unregistered) {
		for _, u := range list {
			fmt.Fprintf(t, "%s %d %s\n", u.Kind, u.ID, result)
		}
	})
}
