package preview

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	"github.com/gregorbroker/gregor/tools/human"
)

var suspensionKey = prop.GregorRetentionSuspended.Name()

// resumption returns the topics that lose records if an edit ends the suspension of the retention.
func resumption(ctx context.Context, cl *kgo.Client, c config.Comparison) consequence.List {
	if c.Kind != kmsg.ConfigResourceTypeBroker || !(edited{c}).switchesTo(suspensionKey, false) {
		return nil
	}
	text := "Retention and compaction resume for all topics, with their present settings. This cannot be undone."
	topics, err := admin.DescribeTopics(ctx, cl, nil)
	if err != nil {
		text += " The topics cannot be listed: " + err.Error()
	}
	list := consequence.List{{Kind: consequence.Deletes, Subject: subjectOf(c.Resource), Key: suspensionKey, Of: "records",
		Count: consequence.Unknown, IsUpperBound: true, IsFinal: true, Grows: true, Text: text}}
	var edits []config.Edit
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if !admin.IsInternalTopic(name) {
			edits = append(edits, config.Edit{Kind: kmsg.ConfigResourceTypeTopic, Name: name})
		}
	}
	compared := config.Compare(ctx, cl, edits)
	var unknown []string
	for i := range compared { // a suspended topic is like one without a cleanup policy
		t := &compared[i]
		policy, isKnown := t.After.Values[topicKeys.policy]
		if !isKnown {
			unknown = append(unknown, t.Name)
		}
		t.Set = map[string]string{topicKeys.policy: policy}
		t.Before.Values[topicKeys.policy] = ""
	}
	if len(unknown) > 0 {
		list[0].Text += " The settings of " + human.Some(unknown) + " cannot be read."
	}
	for _, d := range slices.Concat(deletions(ctx, cl, compared)...) {
		if d.Count != 0 {
			d.Key = suspensionKey
			list = append(list, d)
		}
	}
	return list
}
