package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// internalName matches the endings that Kafka Streams gives to changelogs, repartition topics and the topics of
// foreign-key joins.
var internalName = lazyregexp.New(`-(changelog|repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)

// Names is the set of all groups of a cluster.
type Names map[string]bool

// NamesOf returns the names of listed groups.
func NamesOf(list []Listed) Names {
	out := make(Names, len(list))
	for _, g := range list {
		out[g.Group] = true
	}
	return out
}

// InternalTopics divides the internal topics of the topology. Any member can name any topic there, so a topic is the
// application's own only if Kafka Streams would have named it so, and if no group with a longer name could have.
func (g *StreamsGroup) InternalTopics(groups Names) (own, doubtful []string) {
	for _, topic := range g.internalTopics() {
		isOwn := strings.HasPrefix(topic, g.Group+"-") && internalName.MatchString(topic)
		for i := len(g.Group) + 1; isOwn && i < len(topic); i++ {
			isOwn = topic[i] != '-' || !groups[topic[:i]]
		}
		if isOwn {
			own = append(own, topic)
		} else {
			doubtful = append(doubtful, topic)
		}
	}
	return own, doubtful
}

// keptError returns an error for each doubtful topic.
func keptError(name string, doubtful []string) error {
	var all []error
	for _, topic := range doubtful {
		all = append(all, failed(name, fmt.Errorf("topic %s is kept, because its name may be that of another application; if it is not, use 'gregor topic delete'", human.Text(topic))))
	}
	return errors.Join(all...)
}

// DeleteTopics deletes topics with one request. It returns those that it has deleted, and the errors of the others.
// A topic that does not exist is no error, because a group that was never ready lacks its internal topics.
func DeleteTopics(ctx context.Context, cl *kgo.Client, topics []string) (deleted []string, _ error) {
	if len(topics) == 0 {
		return nil, nil
	}
	results, failure := topic.Delete(ctx, cl, topics, 0)
	var all []error
	for _, topic := range topics {
		switch err := cmp.Or(failure, admin.ResultOf(results, topic)); {
		case err == nil:
			deleted = append(deleted, topic)
		case errors.Is(err, kerr.TopicAuthorizationFailed): // the general fix would name the permissions for the group
			all = append(all, fmt.Errorf("topic %s: %s: the user needs DELETE on the topic", human.Text(topic), kerr.TopicAuthorizationFailed.Message))
		case !errors.Is(err, kerr.UnknownTopicOrPartition):
			all = append(all, fmt.Errorf("topic %s: %w", human.Text(topic), err))
		}
	}
	return deleted, errors.Join(all...)
}
