package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/cluster"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/cli/command"
)

func newClusterUnregisterCommand(o *Options) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "unregister BROKER...", Short: "Unregister a drained broker that is permanently stopped",
		Args:    command.Named("name the broker: gregor cluster unregister ID"),
		Example: "  gregor cluster unregister 4 -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			return unregisterEach(cmd, o, args, "broker", func(ctx context.Context, cl *kgo.Client, id int32, dryRun bool) (consequence.List, error) {
				switch {
				case force && dryRun:
					return cluster.PreviewForcedRemoval(ctx, cl, id)
				case force:
					return nil, cluster.Unregister(ctx, cl, id)
				}
				if err := cluster.CheckRemovable(ctx, cl, id); err != nil {
					return nil, err
				}
				if dryRun {
					return nil, cluster.CheckRegistered(ctx, cl, id)
				}
				return nil, cluster.Unregister(ctx, cl, id)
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
			return unregisterEach(cmd, o, args, "controller", func(ctx context.Context, cl *kgo.Client, id int32, dryRun bool) (consequence.List, error) {
				if dryRun {
					return nil, nil // brokers do not list the registered controllers
				}
				return nil, cluster.UnregisterController(ctx, cl, id)
			})
		},
	})
}

func unregisterEach(cmd *cobra.Command, o *Options, args []string, kind string,
	unregister func(ctx context.Context, cl *kgo.Client, id int32, dryRun bool) (consequence.List, error)) error {
	ids := map[string]int32{}
	for _, text := range args {
		var err error
		if ids[text], err = parseNodeID(text, kind); err != nil {
			return err
		}
	}
	run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]cluster.Unregistered, error) {
		return forEachName(args, func(ctx context.Context, cl *kgo.Client, text string) (cluster.Unregistered, error) {
			list, err := unregister(ctx, cl, ids[text], dryRun)
			if err != nil {
				err = fmt.Errorf("%s %s: %w", kind, text, err)
			}
			return cluster.Unregistered{ID: ids[text], Kind: kind, Consequences: list}, err
		})(ctx, cl)
	}
	change := previewed[cluster.Unregistered]{question: "Remove " + kind + " " + strings.Join(args, ", ") + "?", asksOnlyIfFinal: true,
		run: run, consequences: func(u cluster.Unregistered) consequence.List { return u.Consequences }}
	result := "is no longer registered"
	if command.DryRun(cmd) {
		if result = "would be unregistered"; kind == "controller" {
			result += ", if it is registered and the quorum allows it"
		}
	}
	return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []cluster.Unregistered) {
		for _, u := range list {
			fmt.Fprintf(t, "%s %d %s\n", u.Kind, u.ID, result)
		}
	})
}
