package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
)

// completeTimeout limits how long the shell waits after the user has pressed tab.
const completeTimeout = 2 * time.Second

// Complete returns a shell completion for arguments. It calls names() to read the possible arguments
// from the cluster.
func Complete(o *Options, names func(context.Context, *kgo.Client) ([]string, error)) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(context.Background(), completeTimeout)
		defer cancel()
		o.SkipQuorumCheck = true
		cl, err := o.open(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		defer cl.Close()
		found, err := names(ctx, cl)
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// Topics returns the names of all topics.
func Topics(ctx context.Context, cl *kgo.Client) ([]string, error) {
	found, err := admin.DescribeTopics(ctx, cl, nil)
	return found.Names(), err
}
