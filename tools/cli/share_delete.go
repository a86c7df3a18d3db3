package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newShareDeleteCommand(o *Options) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: "delete GROUP...", Short: "Delete share groups with their progress and settings",
		Long:    "Deletes share groups without members, with their progress and settings. Their topics and dead-letter topics remain.",
		Example: "  gregor share delete senders -b broker:9092",
		Args:    command.Named("name a share group: gregor share delete GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, names []string) error {
			each := forEachName(names, share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (share.Deleted, error) {
				return share.Delete(ctx, cl, g, command.DryRun(cmd))
			}))
			question := "Delete " + strings.Join(names, ", ") + " with all progress and settings?"
			return Show(cmd, o, destructive(cmd, o, question, each), func(t io.Writer, list []share.Deleted) {
				for _, d := range list {
					fmt.Fprintf(t, "%s: %s\n", human.Text(d.Group), d.Result)
				}
			})
		},
	})
}
