package rebuild

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/ids"
)

// ValidateCreation validates one topic for each id, and returns those that have failed. Its test is external, because
// package rig imports this package through the commands.
func ValidateCreation(ctx context.Context, cl *kgo.Client, topicIDs []ids.TopicID) (failed []*Topic) {
	r := &restorer{cl: cl}
	for i, id := range topicIDs {
		r.topics = append(r.topics, &Topic{Topic: fmt.Sprint("t", i), id: id, Partitions: make([]*Partition, 1), Result: Possible})
	}
	r.create(ctx, true)
	return r.with(Failed)
}
