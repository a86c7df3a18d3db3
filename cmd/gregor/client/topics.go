package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// otherBrokersTimeout limits the time in which the other brokers are asked for a topic that one does not know.
const otherBrokersTimeout = 1500 * time.Millisecond

// FindTopics returns the present metadata of topics, by name. It creates no topic. Brokers learn of a new topic at
// different moments, so a topic has the code UNKNOWN_TOPIC_OR_PARTITION only if no broker that answers knows it.
func FindTopics(ctx context.Context, cl *kgo.Client, names ...string) (map[string]kmsg.MetadataResponseTopic, error) {
	first, err := askMetadata(ctx, cl, names)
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
		asking.Go(func() { others[i], _ = askMetadata(ctx, cl.Broker(int(b.NodeID)), names) }) // the first answer holds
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
		resp, err := askMetadata(ctx, b, []string{name})
		return err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == before
	}
	var asking sync.WaitGroup
	for _, b := range cl.DiscoveredBrokers() {
		asking.Go(func() {
			for ctx.Err() == nil && lags(b) {
				time.Sleep(pause)
			}
		})
	}
	asking.Wait()
}

func askMetadata(ctx context.Context, to kmsg.Requestor, names []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	return req.RequestWith(ctx, to)
}

// TopicError returns the error of a topic from FindTopics, with its cure.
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
