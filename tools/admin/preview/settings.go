package preview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
)

// Edit returns the consequences of an edit, or the error with which the cluster would reject it.
func Edit(ctx context.Context, cl *kgo.Client, edit config.Edit) (consequence.List, error) {
	if err := config.Alter(ctx, cl, edit.Resource, edit.Set, edit.Remove, true); err != nil {
		return nil, err
	}
	if edit.Kind == kmsg.ConfigResourceTypeBrokerLogger || edit.Kind == kmsg.ConfigResourceTypeClientMetrics {
		return nil, nil
	}
	compared := config.Compare(ctx, cl, []config.Edit{edit})
	return slices.Concat(replacements(compared[0]), describeClosing(compared[0]), deletions(ctx, cl, compared)[0]), nil
}

// Deletions returns, for each edit, the records that the brokers would delete or give up. It does not validate the edits.
// The number of its requests grows with that of the different limits, and not with that of the topics.
func Deletions(ctx context.Context, cl *kgo.Client, edits []config.Edit) []consequence.List {
	var risky []config.Edit
	var positions []int
	for i, edit := range edits {
		if slices.ContainsFunc(edit.Keys(), canDelete) {
			risky = append(risky, edit)
			positions = append(positions, i)
		}
	}
	out := make([]consequence.List, len(edits))
	for i, list := range deletions(ctx, cl, config.Compare(ctx, cl, risky)) {
		out[positions[i]] = list
	}
	return out
}

func subjectOf(of config.Resource) string {
	if of.Kind == kmsg.ConfigResourceTypeBroker {
		return cmp.Or(of.Name, "all brokers")
	}
	return of.Name
}

// replacements leaves out the keys whose values the broker hides, which may be passwords.
func replacements(c config.Comparison) (list consequence.List) {
	for _, key := range c.Keys() {
		before, wasKnown := c.Before.Values[key]
		after, isKnown := c.After.Values[key]
		var text string
		switch {
		case !wasKnown && !isKnown:
			continue
		case !wasKnown:
			text = fmt.Sprintf("%s becomes %s.", key, readable(key, after))
		case !isKnown:
			text = fmt.Sprintf("%s changes from %s to a default that the broker does not report.", key, readable(key, before))
		case before == after:
			text = fmt.Sprintf("%s stays %s.", key, readable(key, after))
		default:
			text = fmt.Sprintf("%s changes from %s to %s.", key, readable(key, before), readable(key, after))
		}
		list = append(list, consequence.Consequence{Kind: consequence.Replaces, Subject: subjectOf(c.Resource), Key: key,
			Of: "settings", Count: 1, Text: text, Basis: before + " " + after})
	}
	return list
}

func readable(key, value string) string {
	_, notNumber := strconv.ParseUint(value, 10, 64)
	switch units := config.InUnits(key, value); {
	case units != "":
		return units
	case key == jobAgeKey && value == "0":
		return config.NoLimit
	case notNumber == nil && strings.HasSuffix(key, ".ms"):
		return value + " ms"
	case notNumber == nil && strings.HasSuffix(key, ".bytes"):
		return value + " B"
	}
	return cmp.Or(value, "an empty value")
}
