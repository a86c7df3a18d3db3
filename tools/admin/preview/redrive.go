package preview

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/activity"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// Copies describes who gets the copies that the dry run of a redrive has counted.
func Copies(ctx context.Context, cl *kgo.Client, r *share.Redriven) (list consequence.List) {
	var topics []topic.Topic
	copies, foreign := map[string]int64{}, map[string]int64{}
	for _, p := range r.Partitions {
		if p.Copies > 0 && copies[p.Topic] == 0 {
			topics = append(topics, topic.Topic{Topic: p.Topic})
		}
		copies[p.Topic] += p.Copies
		foreign[p.Topic] += p.Foreign
	}
	if len(topics) == 0 {
		return nil
	}
	groups, _ := activity.Groups(ctx, cl, topics) // the text says that there may be others
	for _, t := range topics {
		var others []string
		for _, g := range slices.DeleteFunc(groups[t.Topic], func(g activity.Group) bool { return g.Group == r.Group }) {
			others = append(others, g.Group)
		}
		c := consequence.Consequence{Kind: consequence.Repeats, Subject: t.Topic, Of: "records", Count: copies[t.Topic]}
		c.Text = human.Text(t.Topic) + " no longer has " + c.Amount("job", "jobs") + ", so copies are appended after its newest records. " +
			"Every reader of the topic gets them again"
		if len(others) > 0 {
			c.Text += ", including " + human.Some(others) + "."
		} else {
			c.Text += ", but you may describe no other group that reads it."
		}
		if n := foreign[t.Topic]; n > 0 {
			c.Text += " " + human.Count(int(n), "job is", "jobs are") + " from an earlier topic of this name, and may have been redriven there."
		}
		list = append(list, c)
	}
	return list
}
