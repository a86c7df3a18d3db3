package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/human"
)

// GroupSettings returns the settings of the groups and queues that have some, also of those that never had a member.
// A cluster that cannot list them has none.
func GroupSettings(ctx context.Context, cl *kgo.Client) (map[string]Settings, error) {
	names, err := config.Names(ctx, cl, kmsg.ConfigResourceTypeGroupConfig)
	if errors.Is(markUnavailable(ctx, cl, kmsg.ListConfigResources, err), ErrUnavailable) {
		return nil, nil
	}
	return ReadGroupSettings(ctx, cl, names), err
}

// AddGroupSettings gives settings to the groups that have none, and returns their number.
func AddGroupSettings(ctx context.Context, cl *kgo.Client, wanted map[string]map[string]string, execute bool) (int, error) {
	return setGroupSettings(ctx, cl, wanted, execute, func(wanted, present map[string]string) (map[string]string, []string, error) {
		if len(present) > 0 {
			return nil, nil, nil
		}
		return wanted, nil, nil
	})
}

// CopyGroupSettings gives each group that has settings in the source the same ones in the destination. It returns the number
// of groups whose settings differed, plus those whose pause differed. It leaves out the groups that have moved.
func CopyGroupSettings(ctx context.Context, source, destination *kgo.Client, moved Moved, execute bool) (changed int, err error) {
	found, failed := GroupSettings(ctx, source)
	isListed := found != nil && failed == nil // otherwise a paused group may be missing
	wanted := map[string]map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if s := found[name]; s.Err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", human.Text(name), s.Err))
		} else if len(s.Own) > 0 && !slices.Contains(moved.Groups, name) {
			wanted[name] = s.Own
		}
	}
	if failed != nil {
		failed = fmt.Errorf("the settings of the source's groups: %w", failed)
	}
	changed, err = setGroupSettings(ctx, destination, wanted, execute, replaceSettings)
	if !isListed {
		return changed, errors.Join(failed, err)
	}
	pauses, pauseErr := copyPauses(ctx, source, destination, found, moved, execute)
	return changed + pauses, errors.Join(failed, err, pauseErr)
}

// SettingsRule chooses the changes to one group's settings. An error leaves that group as it is.
type SettingsRule func(wanted, present map[string]string) (set map[string]string, remove []string, _ error)

func replaceSettings(wanted, present map[string]string) (set map[string]string, remove []string, _ error) {
	remove = slices.DeleteFunc(slices.Sorted(maps.Keys(present)), func(key string) bool {
		_, stays := wanted[key]
		return stays
	})
	return wanted, remove, nil
}

// setGroupSettings applies a rule to each group, and returns the number of groups that the rule changes.
func setGroupSettings(ctx context.Context, cl *kgo.Client, wanted map[string]map[string]string, execute bool, rule SettingsRule) (changed int, failed error) {
	names := slices.Sorted(maps.Keys(wanted))
	found := ReadGroupSettings(ctx, cl, names)
	for _, name := range names {
		isChanged, err := rule.apply(ctx, cl, name, wanted[name], found[name], execute)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", human.Text(name), err))
		} else if isChanged {
			changed++
		}
	}
	return changed, failed
}

// SetSettingsOfGroup applies a rule to one group, and reports whether the rule changes it.
func SetSettingsOfGroup(ctx context.Context, cl *kgo.Client, name string, wanted map[string]string, execute bool, rule SettingsRule) (bool, error) {
	found := ReadGroupSettings(ctx, cl, []string{name})
	return rule.apply(ctx, cl, name, wanted, found[name], execute)
}

// apply leaves out the keys of vendors, and asks the rule only if the other settings differ.
func (rule SettingsRule) apply(ctx context.Context, cl *kgo.Client, name string, wanted map[string]string, present Settings, execute bool) (bool, error) {
	known := maps.Clone(wanted)
	maps.DeleteFunc(known, func(key, _ string) bool {
		_, isKnown := configs.Lookup(configs.Group, key)
		return !isKnown
	})
	if present.Err != nil || maps.Equal(known, present.Own) {
		return false, present.Err
	}
	set, remove, err := rule(known, present.Own)
	if err != nil || len(set)+len(remove) == 0 {
		return false, err
	}
	if execute {
		err = config.Change(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: name}, set, remove)
	}
	return err == nil, err
}
