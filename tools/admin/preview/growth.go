package preview

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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
	logs := readLogs(ctx, cl, names)
	for _, name := range names {
		partitions := len(logs.topics.Partitions(name))
		text := fmt.Sprintf("The topic %s can never return to %s.", name, human.Count(partitions, "partition", "partitions"))
		if logs.all(name) != 0 {
			text += " Its records stay where they are, so a key can get a second partition, and consumers can read it out of order."
		}
		out[name] = consequence.List{{Kind: consequence.Replaces, Subject: name, Of: "settings", Count: 1, Text: text, Basis: fmt.Sprint(partitions)}}
		if content := admin.InternalContent(name); content != "" {
			out[name] = append(out[name], consequence.Consequence{Kind: consequence.Deletes, Subject: name, Count: consequence.Unknown,
				IsFinal: true, Text: fmt.Sprintf("The brokers find their state by the number of partitions, so the cluster can lose %s.", content)})
		}
	}
	addOrderedQueues(ctx, cl, out)
	return out
}

func addOrderedQueues(ctx context.Context, cl *kgo.Client, out map[string]consequence.List) {
	limited, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	ordered, unknown, err := share.OrderedTopics(limited, cl)
	allowed, unchecked := admin.ClusterOperations(limited, cl)
	for name, list := range out {
		reordering := consequence.Consequence{Kind: consequence.Reorders, Subject: name, Of: "queues"}
		if queues := readersOf(name, ordered); len(queues) > 0 {
			reordering.Count = int64(len(queues))
			reordering.Text = fmt.Sprintf("%s is read in order by %s, and new records of a key can overtake unfinished ones in its old partition. "+
				"First pause the producers until 'gregor share list' shows no lag.", name, human.Some(queues))
			list = append(list, reordering)
		} else if err != nil {
			reordering.Count = consequence.Unknown
			reordering.Text = fmt.Sprintf("A queue may read %s in order, which new partitions break. Not all queues can be read: %v", name, err)
			list = append(list, reordering)
		}
		for _, queue := range readersOf(name, unknown) {
			list = append(list, consequence.Noted(name, "It is not checked whether the share group %s has an order, "+
				"which new partitions break. That needs DESCRIBE_CONFIGS on the group.", queue))
		}
		if unchecked == nil && allowed&(1<<kmsg.ACLOperationDescribe) == 0 {
			list = append(list, consequence.Noted(name, "It is not checked whether a share group that this user may not describe has an order, "+
				"which new partitions break. That needs DESCRIBE on the cluster."))
		}
		out[name] = list
	}
}

func readersOf(topic string, topicsByQueue map[string][]string) []string {
	queues := slices.Sorted(maps.Keys(topicsByQueue))
	return slices.DeleteFunc(queues, func(queue string) bool { return !slices.Contains(topicsByQueue[queue], topic) })
}
