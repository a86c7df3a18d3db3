package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/share"
	"github.com/gregorbroker/gregor/tools/human"
)

// copyPauses pauses and resumes the destination's groups as in the source, so that a queue stays paused after a failover.
// It returns the number of groups that differed. The parameter `wanted` has the settings of the source's groups.
func copyPauses(ctx context.Context, source, destination *kgo.Client, wanted map[string]Settings, moved Moved, execute bool) (changed int, failed error) {
	present, failed := GroupSettings(ctx, destination)
	names := slices.Concat(slices.Collect(maps.Keys(wanted)), slices.Collect(maps.Keys(present)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		from, hasSettings := wanted[name]
		if from.Err != nil || present[name].Err != nil || from.IsPaused == present[name].IsPaused || slices.Contains(moved.Groups, name) {
			continue
		}
		var err error
		if !hasSettings { // the pause was its only setting, or the group is the destination's own
			err = share.AskGroups(ctx, source, []string{name})[name].Err
		}
		if errors.Is(err, kerr.GroupIDNotFound) {
			continue
		}
		if err == nil && execute {
			err = setPaused(ctx, destination, name, from.IsPaused)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("the pause of %s: %w", human.Text(name), err))
		} else {
			changed++
		}
	}
	return changed, failed
}

func setPaused(ctx context.Context, cl *kgo.Client, group string, isPaused bool) error {
	of := config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: group}
	if isPaused {
		return config.Change(ctx, cl, of, map[string]string{share.PausedKey: "true"}, nil)
	}
	return config.Change(ctx, cl, of, nil, []string{share.PausedKey})
}
