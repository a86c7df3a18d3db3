package preview

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// Growth returns, by topic, the consequences of further partitions. It does not validate the change.
func Growth(ctx context.Context, cl *kgo.Client, names ...string) map[string]consequence.List {
	out := map[string]consequence.List{}
	if len(names) == 0 {
		return out
	}
	topics, _ := admin.DescribeTopicsWithOperations(ctx, cl, names) // the change itself reports an error
	readers := readReaders(ctx, cl, topics)
	settings := readVisibleSettings(ctx, cl, topics, sourceKey, topicKeys.policy)
	for _, name := range names {
		partitions := len(topics.Partitions(name))
		list := consequence.List{{Kind: consequence.Replaces, Subject: name, Of: "settings", Count: 1, Basis: fmt.Sprint(partitions),
			Text: fmt.Sprintf("The topic %s can never return to its %s. Its records stay where they are, "+
				"so consumers can read those of one key out of order.", name, human.Count(partitions, "partition", "partitions"))}}
		if content := admin.InternalContent(name); content != "" {
			list = append(list, consequence.Consequence{Kind: consequence.Deletes, Subject: name, Count: consequence.Unknown, IsFinal: true,
				Text: fmt.Sprintf("The brokers find their state by the number of partitions, so the cluster can lose %s.", content)})
		} else if strings.Contains(settings[name][topicKeys.policy], "compact") {
			list = append(list, consequence.Noted(name, "%s is compacted. A key that gets another partition keeps its old value in the old one.", name))
		}
		out[name] = slices.Concat(list, noteClosedCopy(name, settings[name]), readers.describeReordering(name))
	}
	return out
}

func (t topicReaders) describeReordering(topic string) consequence.List {
	isOrdered := func(r share.Reader) bool { return r.IsOrdered }
	var queues []string
	for _, r := range t.byTopic[topic] {
		if isOrdered(r) {
			queues = append(queues, r.Group)
		}
	}
	c := consequence.Consequence{Kind: consequence.Reorders, Subject: topic, Of: "queues", Count: int64(len(queues))}
	switch {
	case len(queues) > 0:
		jobs := consequence.Consequence{Count: sumJobs(t.byTopic[topic], isOrdered)}
		c.Text = fmt.Sprintf("New partitions of %s can break the order of %s: a new record overtakes the unfinished ones of its key in the old partition. "+
			"It is safe while the producers pause and no job is unfinished. The queues have %s now.", topic, human.Some(queues), jobs.Amount("unfinished job", "unfinished jobs"))
	case t.err != nil:
		c.Count = consequence.Unknown
		c.Text = fmt.Sprintf("New partitions of %s can break the order of a queue, and not all queues can be read: %v", topic, t.err)
	case t.omitsHidden:
		return consequence.List{consequence.Noted(topic, "The broker is too old to say whether a queue whose settings you may not read "+
			"has an order, which new partitions break.")}
	default:
		return nil
	}
	return consequence.List{c}
}
