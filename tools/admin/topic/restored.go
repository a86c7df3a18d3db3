package topic

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/storage/remote/catalog"
	"github.com/gregorbroker/gregor/tools/admin"
)

// Restored is a topic that a restore creates with a given id.
type Restored struct {
	Name       string
	ID         ids.TopicID
	Epoch      ids.LeaderEpoch // the highest one that the topic had
	Partitions int
}

// Restoring returns how a restore sends CreateTopics.
func Restoring(validateOnly bool) How {
	return How{ValidateOnly: validateOnly, Timeout: time.Minute}
}

// Specification returns the topic's part of CreateTopics. With 0 replicas, the broker's default applies.
func (t Restored) Specification(replicas int16, configs map[string]string) kmsg.CreateTopicsRequestTopic {
	out := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(t.Partitions), ReplicationFactor: cmp.Or(replicas, -1)}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		out.Configs = append(out.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(configs[key])})
	}
	extensions.RestoreTag.Set(&out.UnknownTags, extensions.Identity{ID: t.ID, Epoch: t.Epoch + catalog.RestoreEpochMargin})
	return out
}

// CheckRestoredID returns an error unless the controller has accepted a restored topic with its id.
func CheckRestoredID(id ids.TopicID, a *kmsg.CreateTopicsResponseTopic, validateOnly bool) error {
	switch err := admin.NewError(a.ErrorCode, a.ErrorMessage); {
	case err != nil || a.TopicID == id:
		return err
	case validateOnly:
		return errors.New("the active controller cannot give a topic its old id; all controllers must run gregor")
	}
	return errors.New("the controller has created an empty topic with a new id; delete it, and run gregor on all controllers")
}

// Defaults returns the settings that a new topic would get. It validates a topic with a name that the user may create.
// That topic counts as restored, so no topic rule refuses it.
func Defaults(ctx context.Context, cl *kgo.Client, name string) (map[string]string, error) {
	probe := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1}
	extensions.RestoreTag.Set(&probe.UnknownTags, extensions.Identity{ID: ids.TopicID([]byte("is never created")), Epoch: 1})
	answer, err := Create(ctx, cl, probe, Restoring(true))
	return SettingsOf(answer), err
}

// SettingsOf returns all settings of a topic that was created or validated, as far as they do not depend on its replicas.
func SettingsOf(answer kmsg.CreateTopicsResponseTopic) map[string]string {
	settings := map[string]string{}
	for _, c := range answer.Configs {
		switch {
		case c.Value == nil:
		case kmsg.ConfigSource(c.Source) == kmsg.ConfigSourceDefaultConfig:
			settings[c.Name] = configs.BrokersDefault(c.Name, *c.Value)
		default:
			settings[c.Name] = *c.Value
		}
	}
	return settings
}
