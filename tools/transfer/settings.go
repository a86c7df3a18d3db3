package transfer

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// inheritedKeys decide which records a topic keeps and accepts. They are copied even if the topic has them from the brokers,
// because those of another cluster may have other values. Backups, the mirror and gregor export use this list,
// so a new setting of that kind belongs here.
var inheritedKeys = []string{
	prop.CleanupPolicy.Name(), prop.RetentionMs.Name(), prop.RetentionBytes.Name(), prop.DeleteRetentionMs.Name(),
	prop.MinCompactionLagMs.Name(), prop.MaxMessageBytes.Name(), prop.MessageTimestampType.Name(),
	prop.MessageTimestampBeforeMaxMs.Name(), prop.MessageTimestampAfterMaxMs.Name(), timestampDifference,
	prop.MaxCompactionLagMs.Name(), prop.MinInsyncReplicas.Name(), prop.UncleanLeaderElectionEnable.Name(),
	prop.GregorRetentionHoldMs.Name(), prop.GregorRetentionFromArrival.Name(),
}

// IsInheritedKey reports whether a copy of a topic gets the brokers' value of a key.
func IsInheritedKey(key string) bool { return slices.Contains(inheritedKeys, key) }

// Settings are those of one topic or group.
type Settings struct {
	Own       map[string]string
	Inherited map[string]string // the brokers' values of the keys that decide which records a topic keeps and accepts
	Tuning    map[string]string // the brokers' values of all other keys; several topics may share the map
	// IsPaused is not part of Own, so that no backup, export or plan stores a group's pause or ends it.
	IsPaused bool
	Err      error // if set, the maps are nil
}

// ReadSettings returns an entry for each topic.
func ReadSettings(ctx context.Context, cl *kgo.Client, topics []string) map[string]Settings {
	return readSettings(ctx, cl, kmsg.ConfigResourceTypeTopic, topics)
}

// ReadGroupSettings returns an entry for each group, also for one that does not exist.
func ReadGroupSettings(ctx context.Context, cl *kgo.Client, groups []string) map[string]Settings {
	return readSettings(ctx, cl, kmsg.ConfigResourceTypeGroupConfig, groups)
}

func readSettings(ctx context.Context, cl *kgo.Client, kind kmsg.ConfigResourceType, names []string) map[string]Settings {
	all := make(map[string]Settings, len(names))
	var lastTuning map[string]string
	for some := range slices.Chunk(names, config.ResourcesPerRequest) {
		answers, err := config.AskWithHidden(ctx, cl, kind, some)
		for _, name := range some {
			all[name] = Settings{Err: cmp.Or(err, admin.ErrNoAnswer)}
		}
		for i := range answers {
			s := settingsOf(&answers[i])
			if s.Err == nil && maps.Equal(s.Tuning, lastTuning) { // most topics have the same, and there may be thousands
				s.Tuning = lastTuning
			}
			all[answers[i].ResourceName], lastTuning = s, s.Tuning
		}
	}
	return all
}

func settingsOf(r *kmsg.DescribeConfigsResponseResource) Settings {
	if err := admin.NewError(r.ErrorCode, r.ErrorMessage); err != nil {
		return Settings{Err: err}
	}
	s := Settings{Own: map[string]string{}, Inherited: map[string]string{}, Tuning: map[string]string{}}
	for _, c := range r.Configs {
		switch {
		case c.Value == nil:
		case c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == kmsg.ConfigSourceGroupConfig:
			s.Own[c.Name] = *c.Value
		case IsInheritedKey(c.Name) && c.Source == kmsg.ConfigSourceDefaultConfig:
			s.Inherited[c.Name] = configs.BrokersDefault(c.Name, *c.Value)
		case IsInheritedKey(c.Name):
			s.Inherited[c.Name] = *c.Value
		default:
			s.Tuning[c.Name] = *c.Value
		}
	}
	s.IsPaused = configs.IsPaused(s.Own)
	delete(s.Own, prop.GregorSharePaused.Name())
	if configs.HasQueueOption(s.Own) { // each cluster marks such a queue itself, at a time of its own during an upgrade
		delete(s.Own, prop.GregorShareQueue.Name())
	}
	return s
}
