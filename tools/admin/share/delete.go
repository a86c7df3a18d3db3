package share

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/tools/admin/config"
	groups "github.com/gregorbroker/gregor/tools/admin/group"
	"github.com/gregorbroker/gregor/tools/human"
)

// Deleted is the result of gregor share delete. Its JSON names must not change, because scripts use them.
type Deleted struct {
	Group  string `json:"group"`
	Result string `json:"result"`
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
	if dryRun && g.hasMembers {
		return Deleted{}, errHasMembers
	}
	if g.exists && !dryRun {
		if err := groups.Delete(ctx, cl, []string{g.name})[g.name]; errors.Is(err, kerr.NonEmptyGroup) {
			return Deleted{}, errHasMembers
		} else if err != nil {
			return Deleted{}, err
		}
	}
	if len(keys) > 0 && !dryRun {
		if err := config.Change(ctx, g.coordinator, g.resource(), nil, keys); err != nil {
			return Deleted{}, fmt.Errorf("the group is deleted, but not its settings (%w); remove the cause and repeat the command", err)
		}
	}
	return Deleted{Group: g.name, Result: human.Result(dryRun, "deleted")}, nil
}

// IsSetting reports whether a key of a group's configuration applies to share groups.
func IsSetting(key string) bool {
	return strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "gregor.share.") || strings.HasPrefix(key, "errors.deadletterqueue.")
}
