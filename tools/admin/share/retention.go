package share

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// maxWarnedRetention is a retention that stands for no limit.
const maxWarnedRetention = 100 * 365 * 24 * time.Hour

func isDefault(e config.Entry) bool { return e.Source == kmsg.ConfigSourceDefaultConfig.String() }

// hasChosenRetention reports whether the brokers have log.retention.hours or log.retention.minutes. As in Kafka,
// a topic shows that retention as a default.
func hasChosenRetention(ctx context.Context, cl *kgo.Client, g *Group) bool {
	broker := config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(g.node))}
	if entries, err := config.Describe(ctx, g.coordinator, broker, true); err == nil {
		return slices.ContainsFunc(entries, func(e config.Entry) bool {
			return !isDefault(e) && (e.Key == prop.LogRetentionHours.Name() || e.Key == prop.LogRetentionMinutes.Name())
		})
	}
	// A team may not read the brokers' settings, but the coordinator says whether the jobs of a topic are held.
	for _, t := range AskOutlooks(ctx, cl, g.name)[g.name].Topics {
		isExposed := slices.ContainsFunc(t.Partitions, func(p kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition) bool {
			outlook, isKnown := extensions.OutlookTag.Get(&p.UnknownTags)
			return isKnown && !outlook.IsHeld
		})
		if !isExposed {
			continue
		}
		own, err := config.Get(ctx, cl, topicResource(t.Topic), false)
		if err == nil && own[prop.RetentionMs.Name()] == "" {
			return true
		}
	}
	return false
}

// topicLimits says how a topic deletes the records that a queue needs.
type topicLimits struct {
	isCompacted bool
	retention   time.Duration // 0 if the topic keeps them at any age
}

// limitsOf ignores the default retention if isHeld says that this retention keeps jobs and letters.
func limitsOf(ctx context.Context, cl *kgo.Client, name string, isHeld bool) (l topicLimits, _ error) {
	entries, err := config.Describe(ctx, cl, topicResource(name), true)
	topic := map[string]string{}
	for _, e := range entries {
		keepsJobs := e.Key == prop.RetentionMs.Name() && isDefault(e) && isHeld
		if e.Value != nil && !keepsJobs {
			topic[e.Key] = *e.Value
		}
	}
	policy := topic[prop.CleanupPolicy.Name()]
	l.isCompacted = strings.Contains(policy, "compact")
	ms, notSet := strconv.ParseInt(topic[prop.RetentionMs.Name()], 10, 64)
	if notSet == nil && ms >= 0 && ms <= maxWarnedRetention.Milliseconds() && strings.Contains(policy, "delete") {
		l.retention = time.Duration(max(ms, 1)) * time.Millisecond
	}
	return l, err
}

func (l topicLimits) warning(topic, records string) string {
	return fmt.Sprintf("%s deletes %s after %v, because of its retention.ms or the brokers' log.retention.*; "+
		"'gregor config set topic %[1]s retention.ms=-1' keeps all its records", topic, records, l.retention)
}
