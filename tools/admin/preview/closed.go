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
	access, _ := admin.DescribeTopicsWithOperations(ctx, cl, []string{name})
	if !access.May(kmsg.ACLOperationDescribeConfigs, name) { // a denial would be an entry in the audit log
		return nil
	}
	found, _ := config.Ask(ctx, cl, kmsg.ConfigResourceTypeTopic, []string{name}, sourceKey)
	if len(found) != 1 || config.Values(&found[0])[sourceKey] == "" {
		return nil
	}
	return consequence.List{consequence.Noted(name, "A mirror or a restore fills %s, so this copy then differs from its source.", name)}
}

// ofClosing describes an edit that closes a topic, or opens a closed one.
func ofClosing(c config.Comparison) consequence.List {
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
