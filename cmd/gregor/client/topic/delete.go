package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/cmd/gregor/client"
	"github.com/gregorbroker/gregor/cmd/gregor/client/offsets"
	"github.com/gregorbroker/gregor/cmd/gregor/command"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

func newDeleteCommand(o *client.Options, named cobra.PositionalArgs, complete cobra.CompletionFunc) *cobra.Command {
	var purge bool
	var id string
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with their records", Args: named, ValidArgsFunction: complete,
		Long: `Delete topics. The brokers keep their records for gregor.topic.undelete.ms (one
hour by default), so that 'gregor topic undelete' can bring them back.

With --purge they keep nothing. If no topic has the name, --purge gives up the
deleted topics of that name.`,
		Example: "  gregor topic delete orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") && (id == "" || !purge || len(args) > 1) {
				return command.Usage("--id chooses one deleted topic: gregor topic delete TOPIC --purge --id ID")
			}
			return eachTopic(cmd, o, args, deleted, func(ctx context.Context, cl *kgo.Client, name string) error {
				if !purge {
					r, err := kadm.NewClient(cl).DeleteTopic(ctx, name)
					return Failed(err, r.ErrMessage)
				}
				if id == "" {
					if err := Purge(ctx, cl, name); !errors.Is(err, kerr.UnknownTopicOrPartition) {
						return err
					}
				}
				return purgeDeleted(ctx, cl, name, id)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "keep no records, so that the topic cannot return")
	cmd.Flags().StringVar(&id, "id", "", "with --purge: give up only the deleted topic with this `id`, and keep a topic that has its name now")
	return cmd
}

// Purge deletes a topic so that it cannot return.
func Purge(ctx context.Context, cl *kgo.Client, name string) error {
	return sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{Topic: &name})
}

func sendPurge(ctx context.Context, cl *kgo.Client, t kmsg.DeleteTopicsRequestTopic) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	if req.Topics = append(req.Topics, t); t.Topic != nil {
		req.TopicNames = []string{*t.Topic} // before version 6
	}
	req.UnknownTags.Set(extensions.PurgeTag, nil)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, offsets.ErrNoAnswer)
	}
	return refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// purgeDeleted gives up the deleted topics of a name, or the one with the id.
func purgeDeleted(ctx context.Context, cl *kgo.Client, name, id string) error {
	all, err := askDeleted(ctx, cl, ids.TopicID{})
	if errors.Is(err, errNoUndelete) {
		return kerr.UnknownTopicOrPartition
	} else if err != nil {
		return err
	}
	err = kerr.UnknownTopicOrPartition
	if id != "" {
		err = fmt.Errorf("no deleted topic of this name has the id %s: see 'gregor topic list --deleted'", id)
	}
	for _, t := range all.newest.Topics {
		if t.Name == name && t.ReturnedAs == "" && (id == "" || id == t.ID.String()) {
			if err = sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{TopicID: t.ID}); err != nil {
				break
			}
		}
	}
	return err
}

func refusal(code int16, message *string) error {
	return Failed(kerr.ErrorForCode(code), *cmp.Or(message, new("")))
}
