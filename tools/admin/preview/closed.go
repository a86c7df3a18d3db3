package preview

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

var sourceKey = prop.GregorMirrorSource.Name()

// ClosedCopy returns a note if a mirror or a restore fills a topic, which a change makes differ from its source.
func ClosedCopy(ctx context.Context, cl *kgo.Client, name string) consequence.List {
	topics, _ := admin.DescribeTopicsWithOperations(ctx, cl, []string{name})
	return noteClosedCopy(name, readVisibleSettings(ctx, cl, topics, sourceKey)[name])
}

func noteClosedCopy(name string, settings map[string]string) consequence.List {
	if settings[sourceKey] == "" {
		return nil
	}
	return consequence.List{consequence.Noted(name, "A mirror or a restore fills %s, so this copy then differs from its source.", name)}
}

// readVisibleSettings leaves out the topics whose settings the user may not read, because the audit log records each denial.
func readVisibleSettings(ctx context.Context, cl *kgo.Client, topics admin.Topics, keys ...string) map[string]map[string]string {
	names := slices.DeleteFunc(topics.Names(), func(name string) bool {
		return topics.Err(name) != nil || !topics.May(kmsg.ACLOperationDescribeConfigs, name)
	})
	found, _ := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, names, keys...) // the settings only add notes
	out := map[string]map[string]string{}
	for i := range found {
		out[found[i].ResourceName] = config.Values(&found[i])
	}
	return out
}

// describeClosing describes an edit that closes a topic, or opens a closed one.
func describeClosing(c config.Comparison) consequence.List {
	wasClosed, isClosed := c.Before.Values[sourceKey] != "", c.After.Values[sourceKey] != ""
	switch {
	case !slices.Contains(c.Keys(), sourceKey) || wasClosed == isClosed:
		return nil
	case isClosed:
		return consequence.List{{Kind: consequence.Blocks, Subject: c.Name, Key: sourceKey, Count: consequence.Unknown,
			Text: "The topic " + c.Name + " rejects all producers."}}
	}
	return consequence.List{{Kind: consequence.Blocks, Subject: c.Name, Key: sourceKey, Count: consequence.Unknown,
		Text: "The mirror or the restore can no longer fill " + c.Name + ", and producers can write to it. " +
			"'gregor mirror promote' first copies the remaining records and offsets."}}
}
