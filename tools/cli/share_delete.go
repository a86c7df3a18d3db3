package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newShareDeleteCommand(o *Options) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: "delete GROUP...", Short: "Delete share groups with their progress and settings",
		Long:    "Deletes share groups without members, with their progress and settings. Their topics and dead-letter topics remain.",
		Example: "  gregor share delete senders --execute -b broker:9092",
		Args:    command.Named("name a share group: gregor share delete GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, names []string) error {
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]share.Deleted, error) {
				return forEachName(names, share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (share.Deleted, error) {
					return share.Delete(ctx, cl, g, dryRun)
				}))(ctx, cl)
			}
			question := "Delete " + strings.Join(names, ", ") + " with all progress and settings?"
			change := previewed[share.Deleted]{question: question, run: run, consequences: func(d share.Deleted) consequence.List { return d.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []share.Deleted) {
				for _, d := range list {
					fmt.Fprintf(t, "%s: %s\n", human.Text(d.Group), d.Result)
				}
			})
		},
	})
}
