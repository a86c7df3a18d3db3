package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/broker/replica"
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

With --purge they keep nothing. It also gives up a topic that is deleted already.
If several topics have or had the name, choose one with --id.`,
		Example: "  gregor topic delete orders -b broker:9092",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("id") && (id == "" || !purge || len(args) > 1) {
				return command.Usage("--id chooses one topic to purge: gregor topic delete TOPIC --purge --id ID")
			}
			client.WarnOfInternalTopics(cmd, args...)
			dryRun, question := command.DryRun(cmd), "Delete "+strings.Join(args, ", ")+" with all records?"
			if purge {
				question += " With --purge this cannot be undone."
			}
			return eachTopic(cmd, o, args, command.Result(dryRun, deleted), question, func(ctx context.Context, cl *kgo.Client, name string) error {
				switch {
				case purge:
					return purgeOne(ctx, cl, name, id, dryRun)
				case dryRun:
					found, err := offsets.Describe(ctx, cl, []string{name})
					return cmp.Or(err, found.Err(name))
				}
				r, err := kadm.NewClient(cl).DeleteTopic(ctx, name)
				return Failed(err, r.ErrMessage)
			})
		},
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "keep no records, so that the topic cannot return")
	cmd.Flags().StringVar(&id, "id", "", "with --purge: `id` of the topic, if several have or had the name")
	return command.Acts(cmd)
}

// Purge deletes a topic so that it cannot return. No other topic may ever get its name, because the request can arrive twice.
func Purge(ctx context.Context, cl *kgo.Client, name string) error {
	return sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{Topic: &name}, extensions.Purge{})
}

func sendPurge(ctx context.Context, cl *kgo.Client, t kmsg.DeleteTopicsRequestTopic, meant extensions.Purge) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	if req.Topics = append(req.Topics, t); t.Topic != nil {
		req.TopicNames = []string{*t.Topic} // before version 6
	}
	extensions.PurgeTag.Set(&req.UnknownTags, meant)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, offsets.ErrNoAnswer)
	}
	return refusal(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// purgeTarget is a topic that has or had a name.
type purgeTarget struct {
	id    ids.TopicID
	purge extensions.Purge
	state string
}

// purgeOne purges the only topic that has or had a name, or the one with the id. Clients often create a deleted topic again at once,
// so a guess, or a repeated request by name, could destroy the wrong one.
func purgeOne(ctx context.Context, cl *kgo.Client, name, id string, dryRun bool) error {
	var list []purgeTarget
	var err error
	for until := time.Now().Add(settleTime); ; time.Sleep(askAgainAfter) { // a broker may not know of a new topic yet
		list, err = findPurgeTargets(ctx, cl, name)
		list = slices.DeleteFunc(list, func(t purgeTarget) bool { return id != "" && id != t.id.String() })
		if len(list) > 0 || err != nil || time.Now().After(until) {
			break
		}
	}
	switch {
	case len(list) == 0 && id != "":
		return cmp.Or(err, fmt.Errorf("no topic of this name has the id %s: see 'gregor topic list --deleted'", id))
	case len(list) == 0:
		return cmp.Or[error](err, kerr.UnknownTopicOrPartition)
	case len(list) > 1:
		return fmt.Errorf("%d topics have or had this name; choose one, such as --id %s (%s) or --id %s (%s): see 'gregor topic list --deleted'",
			len(list), list[0].id, list[0].state, list[1].id, list[1].state)
	case dryRun:
		return nil
	case list[0].id.IsZero(): // before Kafka 2.8
		return Purge(ctx, cl, name)
	}
	err = sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{TopicID: list[0].id}, list[0].purge)
	for until := time.Now().Add(settleTime); err == nil && time.Now().Before(until); time.Sleep(askAgainAfter) { // so that the next command does not find it
		if left, _ := findPurgeTargets(ctx, cl, name); !slices.Contains(left, list[0]) {
			break
		}
	}
	return err
}

// findPurgeTargets returns the existing topic first. A client that may not list the deleted topics gets only that one, and the error.
func findPurgeTargets(ctx context.Context, cl *kgo.Client, name string) (list []purgeTarget, _ error) {
	live, err := findExisting(ctx, cl, name)
	if err != nil {
		return nil, err
	} else if live != nil {
		list = append(list, purgeTarget{id: live.TopicID, state: "it exists now"})
	}
	all, err := askDeleted(ctx, cl, ids.TopicID{})
	switch {
	case errors.Is(err, errNoUndelete):
		return list, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return list, err
	case err != nil:
		return nil, err
	}
	var topics []replica.DeletedTopic
	for _, r := range all.byBroker { // a node that has run Apache Kafka may lack a topic that the others keep
		topics = append(topics, r.Topics...)
	}
	for _, t := range append(topics, all.newest.Topics...) {
		if t.Name == name && t.ReturnedAs == "" {
			list = slices.DeleteFunc(list, func(x purgeTarget) bool { return x.id == t.ID }) // the newest answer comes last
			purge := extensions.Purge{Deleted: true, LeaderEpoch: t.LeaderEpoch}
			list = append(list, purgeTarget{t.ID, purge, "deleted " + deletedOf(t).DeletedAt.Format(time.RFC3339)})
		}
	}
	return list, nil
}

// findExisting returns the topic that has a name now, or nil.
func findExisting(ctx context.Context, cl *kgo.Client, name string) (*kmsg.MetadataResponseTopic, error) {
	found, err := offsets.Describe(ctx, cl, []string{name})
	if err = cmp.Or(err, found.Err(name)); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	return found[name], err
}

func refusal(code int16, message *string) error {
	return Failed(kerr.ErrorForCode(code), *cmp.Or(message, new("")))
}
