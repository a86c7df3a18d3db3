package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

// NameCluster prints a line such as "Cluster 5L6g… at kafka:9092 (profile prod)" to the standard error. A command
// calls it before it destroys something. If it returns an error, the cluster does not answer. It prints the line once.
func (o *Options) NameCluster(ctx context.Context, cmd *cobra.Command, cl *kgo.Client) error {
	if o.named {
		return nil
	}
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil {
		return err
	}
	id, source := cmp.Or(human.Text(cluster.ID), "without id"), ""
	if o.usesProfile() {
		source = " (profile " + o.Profile + ")"
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Cluster %s at %s%s\n", id, strings.Join(o.Brokers, ","), source)
	o.named = true
	return nil
}

// Confirm names the cluster, and then asks the question at a terminal, unless it is empty. In a dry run it does nothing.
func (o *Options) Confirm(ctx context.Context, cmd *cobra.Command, cl *kgo.Client, question string) error {
	if command.DryRun(cmd) {
		return nil
	}
	if err := o.NameCluster(ctx, cmd, cl); err != nil || question == "" {
		return err
	}
	return command.Confirm(cmd, question)
}

// destructive is used with Show. It returns a function that calls Confirm and then ask().
func destructive[T any](cmd *cobra.Command, o *Options, question string, ask func(context.Context, *kgo.Client) ([]T, error)) func(context.Context, *kgo.Client) ([]T, error) {
	return func(ctx context.Context, cl *kgo.Client) ([]T, error) {
		if err := o.Confirm(ctx, cmd, cl, question); err != nil {
			return nil, err
		}
		return ask(ctx, cl)
	}
}

// ProfileOfCluster returns the profile, if it says which cluster is meant, and else "". With -b, a profile may give only the
// login for another cluster. It must be called before Open, which sets Brokers.
func (o *Options) ProfileOfCluster() string {
	if !o.usesProfile() || o.Brokers != nil {
		return ""
	}
	return o.Profile
}
