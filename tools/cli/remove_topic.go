package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/cli/command"
	"github.com/gregorbroker/gregor/tools/human"
)

func newGroupRemoveTopicCommand(o *Options) *cobra.Command {
	return removesTopic(o, group.RemoveTopic, &cobra.Command{
		Short: "Delete a group's committed offsets in one topic",
		Long: `Deletes a group's committed offsets in a topic that it no longer reads, and with them its lag there.
Members may keep running if none subscribes to that topic. The topic remains.`,
		Example: "  gregor group remove-topic payments old-orders --execute -b broker:9092",
	})
}

func newShareRemoveTopicCommand(o *Options) *cobra.Command {
	remove := func(ctx context.Context, cl *kgo.Client, name, topic string, dryRun bool) (group.RemovedTopic, error) {
		return share.Named(func(ctx context.Context, cl *kgo.Client, g *share.Group) (group.RemovedTopic, error) {
			return share.RemoveTopic(ctx, cl, g, topic, dryRun)
		})(ctx, cl, name)
	}
	return removesTopic(o, remove, &cobra.Command{
		Short: "Delete a share group's progress in one topic",
		Long: `Deletes the progress of a share group without members in one topic. The group gives up its unfinished
jobs there. The topic, the group's settings and its other topics remain.`,
		Example: "  gregor share remove-topic senders old-mails --execute -b broker:9092",
	})
}

type topicRemover func(ctx context.Context, cl *kgo.Client, name, topic string, dryRun bool) (group.RemovedTopic, error)

// removesTopic completes a command that has only its help.
func removesTopic(o *Options, remove topicRemover, cmd *cobra.Command) *cobra.Command {
	cmd.Use = "remove-topic GROUP TOPIC"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) != 2 {
			return human.Usage("name a group and a topic: %s GROUP TOPIC", cmd.CommandPath())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		name, topic := args[0], args[1]
		change := previewed[group.RemovedTopic]{
			question:     fmt.Sprintf("Delete the progress of %s in %s?", name, topic),
			consequences: func(r group.RemovedTopic) consequence.List { return r.Consequences },
			run: func(ctx context.Context, cl *kgo.Client, dryRun bool) ([]group.RemovedTopic, error) {
				removed, err := remove(ctx, cl, name, topic, dryRun)
				if err != nil {
					return nil, err
				}
				return []group.RemovedTopic{removed}, nil
			},
		}
		return Show(cmd, o, change.guarded(cmd, o), func(t io.Writer, list []group.RemovedTopic) {
			for _, r := range list {
				fmt.Fprintf(t, "%s: topic %s %s\n", human.Text(r.Group), human.Text(r.Topic), r.Result)
			}
		})
	}
	return command.Acts(cmd)
}
