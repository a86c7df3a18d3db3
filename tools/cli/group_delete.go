package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/preview"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

const internalTopicsHelp = "also delete the changelogs and repartition topics of a streams group, and so its state"

func newGroupDeleteCommand(o *Options) *cobra.Command {
	var internal bool
	cmd := &cobra.Command{
		Use: "delete GROUP...", Short: "Delete empty groups and their committed offsets",
		Example:           "  gregor group delete payments --execute -b broker:9092",
		Args:              command.Named("name a group: gregor group delete GROUP ('gregor group list' shows them)"),
		ValidArgsFunction: Complete(o, groupNames),
		RunE: func(cmd *cobra.Command, names []string) error {
			run := func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]group.Deleted, error) {
				if dryRun {
					return preview.GroupDeletion(ctx, cl, names, internal)
				}
				return group.DeleteUnlessShared(ctx, cl, names, internal, false)
			}
			lost := "committed offsets"
			if internal {
				lost += " and internal topics"
			}
			question := fmt.Sprintf("Delete %s with all %s?", strings.Join(names, ", "), lost)
			change := previewed[group.Deleted]{question: question, run: run, consequences: func(d group.Deleted) consequence.List { return d.Consequences }}
			return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []group.Deleted) {
				for _, d := range list {
					fmt.Fprintf(t, "%s: %s\n", human.Text(d.Group), d.Result)
					printInternalTopics(t, d.InternalTopics, d.Result)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&internal, "delete-internal-topics", false, internalTopicsHelp)
	return command.Acts(cmd)
}

func printInternalTopics(t io.Writer, topics []string, done string) {
	for _, topic := range topics {
		fmt.Fprintf(t, "topic %s: %s\n", human.Text(topic), done)
	}
}
