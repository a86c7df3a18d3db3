package share

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// Deleted is the result of gregor share delete. Its JSON names must not change, because scripts use them.
type Deleted struct {
	Group        string           `json:"group"`
	Result       string           `json:"result"`
	Consequences consequence.List `json:"consequences,omitempty"` // only in a dry run
}

// Delete removes the settings last, because a group that cannot be deleted still needs them. It also removes
// the settings of a group that does not exist, so that an interrupted deletion can be repeated.
func Delete(ctx context.Context, cl *kgo.Client, g *Group, dryRun bool) (Deleted, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return Deleted{}, err
	}
	var keys []string
	for key := range own {
		if IsSetting(key) {
			keys = append(keys, key)
		}
	}
	if !g.exists && len(keys) == 0 {
		return Deleted{}, errNoGroup
	}
	if dryRun {
		return g.previewDeletion(ctx, cl, keys)
	}
	if g.exists {
		if err := groups.Delete(ctx, cl, []string{g.name})[g.name]; errors.Is(err, kerr.NonEmptyGroup) {
			return Deleted{}, errHasMembers
		} else if err != nil {
			return Deleted{}, err
		}
	}
	if len(keys) > 0 {
		if err := config.Change(ctx, g.coordinator, g.resource(), nil, keys); err != nil {
			return Deleted{}, fmt.Errorf("the group is deleted, but not its settings (%w); remove the cause and repeat the command", err)
		}
	}
	return Deleted{Group: g.name, Result: "deleted"}, nil
}

func (g *Group) previewDeletion(ctx context.Context, cl *kgo.Client, settings []string) (Deleted, error) {
	if g.hasMembers {
		return Deleted{}, errHasMembers
	}
	var needed []kmsg.ACLOperation
	if g.exists {
		needed = append(needed, kmsg.ACLOperationDelete)
	}
	if len(settings) > 0 {
		needed = append(needed, kmsg.ACLOperationAlterConfigs)
	}
	if err := admin.CheckGroupRights(ctx, cl, g.name, needed...); err != nil {
		return Deleted{}, err
	}
	backlogs, err := g.backlogs(ctx)
	c := g.givesUp(backlogs)
	if err != nil {
		c.Count = consequence.Unknown
	}
	c.Text = fmt.Sprintf("The queue %s is deleted with its progress and %s, and gives up %s. This cannot be undone. "+
		"No topic is deleted.", g.name, human.Count(len(settings), "setting", "settings"), c.Amount("unfinished job", "unfinished jobs"))
	return Deleted{Group: g.name, Result: human.Result(true, "deleted"), Consequences: consequence.List{c}}, nil
}

// givesUp returns the consequence of deleting the progress in some partitions, without its text.
func (g *Group) givesUp(backlogs map[topicPartition]backlog) consequence.Consequence {
	c := consequence.Consequence{Kind: consequence.Skips, Subject: g.name, Of: "records", IsFinal: true, Grows: true}
	for _, b := range backlogs {
		if b.records < 0 && b.ranges != nil {
			c.Count = consequence.Unknown
			break
		}
		c.Count += max(b.records, 0)
	}
	return c
}

// IsSetting reports whether a key of a group's configuration applies to share groups.
func IsSetting(key string) bool {
	return strings.HasPrefix(key, "share.") || strings.HasPrefix(key, configs.QueueKeyPrefix) || strings.HasPrefix(key, "errors.deadletterqueue.")
}
