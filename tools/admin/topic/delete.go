package topic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Delete deletes topics with one request, and returns the results by name. The request cannot only validate.
func Delete(ctx context.Context, to kmsg.Requestor, names []string, timeout time.Duration) (map[string]error, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TopicNames, req.TimeoutMillis = names, How{Timeout: timeout}.timeoutMs() // TopicNames is for versions before 6
	for i := range names {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &names[i]})
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	results := map[string]error{}
	for _, t := range resp.Topics {
		if t.Topic != nil {
			results[*t.Topic] = admin.NewError(t.ErrorCode, t.ErrorMessage)
		}
	}
	return results, nil
}

// Purge deletes a topic so that it cannot return. No other topic may ever get its name, because the request can arrive twice.
func Purge(ctx context.Context, cl *kgo.Client, name string) error {
	return sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{Topic: &name}, extensions.Purge{})
}

func sendPurge(ctx context.Context, cl *kgo.Client, t kmsg.DeleteTopicsRequestTopic, meant extensions.Purge) error {
	var tags kmsg.Tags
	extensions.PurgeTag.Set(&tags, meant)
	return sendDeletion(ctx, cl, t, tags)
}

func sendDeletion(ctx context.Context, cl *kgo.Client, t kmsg.DeleteTopicsRequestTopic, tags kmsg.Tags) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	if req.Topics = append(req.Topics, t); t.Topic != nil {
		req.TopicNames = []string{*t.Topic} // before version 6
	}
	req.UnknownTags = tags
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) != 1 {
		return cmp.Or(err, admin.ErrNoAnswer)
	}
	return admin.NewError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// DeleteByID deletes a topic, which then waits for its undeletion as usual. A repeated request cannot hit another topic of its name.
func DeleteByID(ctx context.Context, cl *kgo.Client, id ids.TopicID) error {
	return sendDeletion(ctx, cl, kmsg.DeleteTopicsRequestTopic{TopicID: id}, kmsg.Tags{})
}

// purgeTarget is a topic that has or had a name.
type purgeTarget struct {
	id    ids.TopicID
	purge extensions.Purge
	state string
}

// FindPurged returns the topic that PurgeNamed would purge, and whether it is deleted already.
func FindPurged(ctx context.Context, cl *kgo.Client, name, id string) (_ ids.TopicID, isDeleted bool, _ error) {
	target, err := choosePurgeTarget(ctx, cl, name, id)
	return target.id, target.purge.Deleted, err
}

// choosePurgeTarget returns the only topic that has or had a name, or the one with the id. Clients often create a deleted
// topic again at once, so a guess, or a repeated request by name, could destroy the wrong one.
func choosePurgeTarget(ctx context.Context, cl *kgo.Client, name, id string) (none purgeTarget, err error) {
	var list []purgeTarget
	for until := time.Now().Add(settleTime); ; sleep.For(ctx, askAgainAfter) { // a broker may not know of a new topic yet
		list, err = findPurgeTargets(ctx, cl, name)
		list = slices.DeleteFunc(list, func(t purgeTarget) bool { return id != "" && id != t.id.String() })
		if len(list) > 0 || err != nil || time.Now().After(until) {
			break
		}
	}
	switch {
	case len(list) == 0 && id != "":
		return none, cmp.Or(err, fmt.Errorf("no topic of this name has the id %s: see 'gregor topic list --deleted'", id))
	case len(list) == 0:
		return none, cmp.Or[error](err, kerr.UnknownTopicOrPartition)
	case len(list) > 1:
		return none, fmt.Errorf("%d topics have or had this name; choose one, such as --id %s (%s) or --id %s (%s): see 'gregor topic list --deleted'",
			len(list), list[0].id, list[0].state, list[1].id, list[1].state)
	}
	return list[0], nil
}

// PurgeNamed purges the only topic that has or had a name, or the one with the id.
func PurgeNamed(ctx context.Context, cl *kgo.Client, name, id string) error {
	target, err := choosePurgeTarget(ctx, cl, name, id)
	if err != nil {
		return err
	}
	if target.id.IsZero() { // before Kafka 2.8
		return Purge(ctx, cl, name)
	}
	err = sendPurge(ctx, cl, kmsg.DeleteTopicsRequestTopic{TopicID: target.id}, target.purge)
	for until := time.Now().Add(settleTime); err == nil && time.Now().Before(until); sleep.For(ctx, askAgainAfter) { // so that the next command does not find it
		if left, _ := findPurgeTargets(ctx, cl, name); !slices.Contains(left, target) {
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
	case errors.Is(err, ErrNoUndelete):
		return list, nil
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return list, err
	case err != nil:
		return nil, err
	}
	var topics []extensions.DeletedTopic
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
	found, err := admin.DescribeTopics(ctx, cl, []string{name})
	if err = cmp.Or(err, found.Err(name)); errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	return found[name], err
}
