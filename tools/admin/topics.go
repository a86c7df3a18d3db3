package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/internal/sleep"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/human"
)

// otherBrokersTimeout limits the time in which the other brokers are asked for a topic that one does not know.
const otherBrokersTimeout = 1500 * time.Millisecond

// FindTopics returns the present metadata of topics, by name. It creates no topic. Brokers learn of a new topic at
// different moments, so a topic has the code UNKNOWN_TOPIC_OR_PARTITION only if no broker that answers knows it.
func FindTopics(ctx context.Context, cl *kgo.Client, names ...string) (map[string]kmsg.MetadataResponseTopic, error) {
	first, err := Metadata(ctx, cl, names)
	if err != nil {
		return nil, err
	}
	found := map[string]kmsg.MetadataResponseTopic{}
	for _, name := range names {
		found[name] = kmsg.MetadataResponseTopic{Topic: &name, ErrorCode: kerr.UnknownTopicOrPartition.Code}
	}
	isUnknown := func(name string) bool { return found[name].ErrorCode == kerr.UnknownTopicOrPartition.Code }
	add := func(resp *kmsg.MetadataResponse) {
		for _, t := range resp.Topics {
			if t.Topic != nil && isUnknown(*t.Topic) {
				found[*t.Topic] = t
			}
		}
	}
	if add(first); !slices.ContainsFunc(names, isUnknown) || len(first.Brokers) < 2 {
		return found, nil
	}
	ctx, cancel := context.WithTimeout(ctx, otherBrokersTimeout)
	defer cancel()
	var asking sync.WaitGroup
	others := make([]*kmsg.MetadataResponse, len(first.Brokers))
	for i, b := range first.Brokers {
		asking.Go(func() { others[i], _ = Metadata(ctx, cl.Broker(int(b.NodeID)), names) }) // the first answer holds
	}
	asking.Wait()
	for _, resp := range others {
		if resp != nil {
			add(resp)
		}
	}
	return found, nil
}

// AwaitTopic waits until the brokers know a new topic, because the controller confirms it before they do. It gives up on a
// broker that fails or is slow: the topic exists nevertheless.
func AwaitTopic(ctx context.Context, cl *kgo.Client, name string) {
	awaitChange(ctx, cl, name, kerr.UnknownTopicOrPartition.Code)
}

// AwaitDeletion is AwaitTopic for a topic that was deleted.
func AwaitDeletion(ctx context.Context, cl *kgo.Client, name string) { awaitChange(ctx, cl, name, 0) }

// awaitChange waits while a broker describes a topic with the error code `before`.
func awaitChange(ctx context.Context, cl *kgo.Client, name string, before int16) {
	const limit, pause = 3 * time.Second, 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	lags := func(b *kgo.Broker) bool {
		resp, err := Metadata(ctx, b, []string{name})
		return err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == before
	}
	var asking sync.WaitGroup
	for _, b := range cl.DiscoveredBrokers() {
		asking.Go(func() {
			for ctx.Err() == nil && lags(b) {
				sleep.For(ctx, pause)
			}
		})
	}
	asking.Wait()
}

// TopicError returns the error of a topic from FindTopics, with its fix.
func TopicError(t kmsg.MetadataResponseTopic) error {
	switch err := kerr.ErrorForCode(t.ErrorCode); {
	case err == nil:
		return nil
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return fmt.Errorf("topic %[1]s: %[2]s: the topic does not exist; 'gregor topic list' shows the topics, and 'gregor topic create %[1]s' creates it",
			*t.Topic, kerr.UnknownTopicOrPartition.Message)
	default:
		return fmt.Errorf("topic %s: %w", *t.Topic, err)
	}
}

// TypedTopicError is TopicError for a name that a person has typed. It does not advise the creation of a topic that
// differs from another only in case: that is rarely meant, and disks that ignore case refuse it.
func TypedTopicError(ctx context.Context, cl *kgo.Client, t kmsg.MetadataResponseTopic) error {
	if t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		return TopicError(t)
	}
	all, err := Metadata(ctx, cl, nil)
	if err != nil {
		return TopicError(t)
	}
	for _, other := range all.Topics {
		if name := other.Topic; name != nil && *name != *t.Topic && strings.EqualFold(*name, *t.Topic) {
			return fmt.Errorf("topic %s: %s: the topic does not exist, but %s does; names are case-sensitive",
				*t.Topic, kerr.UnknownTopicOrPartition.Message, *name)
		}
	}
	return TopicError(t)
}

// Leaderless returns one line, with the fix, about the partitions of a topic that have no leader, or "" if there are
// none. It looks at the wanted partitions; nil means all.
func Leaderless(t kmsg.MetadataResponseTopic, wanted []int32) string {
	var partitions, brokers []int32
	for _, p := range t.Partitions {
		if p.Leader < 0 && (wanted == nil || slices.Contains(wanted, p.Partition)) {
			partitions, brokers = append(partitions, p.Partition), append(brokers, p.Replicas...)
		}
	}
	if partitions == nil {
		return ""
	}
	return fmt.Sprintf("topic %s has no leader for %s; start %s, or let 'gregor doctor' look for the cause", *t.Topic, numbered("partition", partitions), numbered("broker", brokers))
}

// numbered returns a text like "broker 1" or "brokers 1, 2".
func numbered(noun string, numbers []int32) string {
	if numbers = slices.Compact(slices.Sorted(slices.Values(numbers))); len(numbers) > 1 {
		noun += "s"
	}
	return noun + " " + human.Join(numbers, ", ")
}

// internalTopics says what the brokers store in each of their own topics.
var internalTopics = map[string]string{
	ids.OffsetsTopic:        "all groups and their committed offsets",
	ids.TransactionsTopic:   "the state of all transactions",
	ids.ShareStateTopic:     "the progress of all queues",
	ids.RemoteMetadataTopic: "the list of all segments in remote storage",
}

// IsInternalTopic reports whether the brokers store their own state in a topic.
func IsInternalTopic(name string) bool { return internalTopics[name] != "" }

// MirrorAccessTopic stores which users and ACLs a mirror has created in its destination.
const MirrorAccessTopic = "__gregor_mirror_access"

// InternalContent says what the brokers store in an internal topic. It is "" for other topics.
func InternalContent(name string) string { return internalTopics[name] }
