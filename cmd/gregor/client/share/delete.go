package share

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/config"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
)

// Deleted is the result of gregor share delete. Its JSON names must not change, because scripts use them.
type Deleted struct {
	Group  string `json:"group"`
	Result string `json:"result"`
}

func newDeleteCommand(o *client.Options) *cobra.Command {
	return command.Acts(&cobra.Command{
		Use: "delete GROUP...", Short: "Delete share groups with their progress and settings",
		Long:    "Deletes share groups without members, with their progress and settings. Their topics and dead-letter topics remain.",
		Example: "  gregor share delete senders -b broker:9092",
		Args:    command.Named("name a share group: gregor share delete GROUP ('gregor share list' shows them)"),
		RunE: func(cmd *cobra.Command, names []string) error {
			each := client.Each(names, named(func(ctx context.Context, _ *kgo.Client, g *group) (Deleted, error) {
				return deleteGroup(ctx, g, command.DryRun(cmd))
			}))
			question := "Delete " + strings.Join(names, ", ") + " with all progress and settings?"
			return client.Show(cmd, o, client.Destructive(cmd, o, question, each), func(t io.Writer, list []Deleted) {
				for _, d := range list {
					fmt.Fprintf(t, "%s: %s\n", command.Text(d.Group), d.Result)
				}
			})
		},
	})
}

// deleteGroup removes the settings last, because a group that cannot be deleted still needs them. It also removes
// the settings of a group that does not exist, so that an interrupted deletion can be repeated.
func deleteGroup(ctx context.Context, g *group, dryRun bool) (Deleted, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return Deleted{}, err
	}
	var keys []string
	for key := range own {
		if IsSetting(key) {
			keys = append(keys, key)
		}
	}
	if !g.exists && len(keys) == 0 {
		return Deleted{}, errNoGroup
	}
	if dryRun && g.hasMembers {
		return Deleted{}, errHasMembers
	}
	if g.exists && !dryRun {
		if err := g.delete(ctx); err != nil {
			return Deleted{}, err
		}
	}
	if len(keys) > 0 && !dryRun {
		if err := config.Change(ctx, g.coordinator, g.resource(), nil, keys); err != nil {
			return Deleted{}, fmt.Errorf("the group is deleted, but not its settings (%w); remove the cause and repeat the command", err)
		}
	}
	return Deleted{Group: g.name, Result: command.Result(dryRun, "deleted")}, nil
}

// IsSetting reports whether a key of a group's configuration applies to share groups.
func IsSetting(key string) bool {
	return strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "gregor.share.") || strings.HasPrefix(key, "errors.deadletterqueue.")
}

func (g *group) delete(ctx context.Context) error {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = []string{g.name}
	resp, err := req.RequestWith(ctx, g.coordinator)
	if err != nil {
		return err
	}
	only, err := client.Only(resp.Groups)
	if err != nil {
		return err
	}
	if only.ErrorCode == kerr.NonEmptyGroup.Code {
		return errHasMembers
	}
	return kerr.ErrorForCode(only.ErrorCode)
}
