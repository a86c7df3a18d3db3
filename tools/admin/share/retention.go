package share

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
)

// maxWarnedRetention is a retention that stands for no limit.
const maxWarnedRetention = 100 * 365 * 24 * time.Hour

// topicLimits says how a topic deletes the records that a queue needs.
type topicLimits struct {
	isCompacted bool
	retention   time.Duration // 0 if the topic keeps them at any age
	cause       string        // of that retention, with the fix
}

// limitsOf returns the limits for the jobs of a queue, or for dead letters if queue is empty.
func limitsOf(ctx context.Context, cl *kgo.Client, name, queue string) (l topicLimits, _ error) {
	entries, err := config.DescribeWithHidden(ctx, cl, topicResource(name))
	topic := map[string]string{}
	for _, e := range entries {
		if e.Value != nil {
			topic[e.Key] = *e.Value
		}
	}
	policy := topic[prop.CleanupPolicy.Name()]
	l.isCompacted = strings.Contains(policy, "compact")
	ms, notSet := strconv.ParseInt(topic[prop.RetentionMs.Name()], 10, 64)
	if notSet != nil || ms < 0 || !strings.Contains(policy, "delete") {
		return l, err
	}
	holdKey, ignoredKey := prop.GregorRetentionHoldMs.Name(), prop.GregorRetentionHoldIgnoredQueues.Name()
	heldMs, holdErr := strconv.ParseInt(topic[holdKey], 10, 64)
	isQueue := func(element string) bool { return queue != "" && strings.TrimSpace(element) == queue }
	l.cause = fmt.Sprintf("because of its %s; 'gregor config set topic %s %[1]s=-1' keeps them", holdKey, name)
	switch {
	case holdErr != nil: // Apache Kafka has no such key
		l.cause = fmt.Sprintf("because of its retention.ms; 'gregor config set topic %s retention.ms=-1' keeps all its records", name)
	case slices.ContainsFunc(strings.Split(topic[ignoredKey], ","), isQueue):
		heldMs, l.cause = 0, "because its "+ignoredKey+" names the queue"
	case heldMs < 0:
		heldMs, l.cause = ruleLimitOf(ctx, cl, name, queue), "because a topic rule allows no more; a rule for "+holdKey+" can allow more"
	}
	if ms = max(ms, heldMs, 1); heldMs >= 0 && ms <= maxWarnedRetention.Milliseconds() {
		l.retention = time.Duration(ms) * time.Millisecond
	}
	return l, err
}

// ruleLimitOf returns the limit of a stored hold, or -1. A dry run has made no hold.
func ruleLimitOf(ctx context.Context, cl *kgo.Client, name, queue string) int64 {
	topics, err := admin.DescribeTopics(ctx, cl, []string{name})
	if err != nil {
		return -1
	}
	kind := extensions.RoleHeldJobs
	if queue == "" {
		kind = extensions.RoleHeldLetters
	}
	roles, _, _ := extensions.GetTopicRoles.Send(ctx, cl.Request, []ids.TopicID{topics[name].TopicID})
	for _, r := range roles {
		if r.Kind == kind && r.Group == queue {
			return r.LimitMs
		}
	}
	return -1
}

func (l topicLimits) warning(topic, records string) string {
	return fmt.Sprintf("%s deletes %s after %v, %s", topic, records, l.retention, l.cause)
}

// askForHolds gets a new queue its holds on the topics that it has started as a plain group. The request changes no
// offset, and the broker makes the holds even if it then rejects the request because of members.
func (g *Group) askForHolds(ctx context.Context, started map[topicPartition]int64) error {
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = g.name
	isNamed := map[string]bool{}
	for tp := range started {
		if !isNamed[tp.topic] {
			isNamed[tp.topic] = true
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: tp.topic})
		}
	}
	if _, err := SendStarts(ctx, g.coordinator, req); err != nil && !errors.Is(err, kerr.NonEmptyGroup) {
		return fmt.Errorf("the queue holds its unfinished jobs only after a worker's next fetch: %w", err)
	}
	return nil
}

// ChangeSettings is config.Change. If the change makes a share group a queue, the group also gets its holds.
func ChangeSettings(ctx context.Context, cl *kgo.Client, edit config.Edit) error {
	if edit.Kind != kmsg.ConfigResourceTypeGroupConfig || !configs.IsQueue(edit.Set) {
		return config.Change(ctx, cl, edit.Resource, edit.Set, edit.Remove)
	}
	g, err := lookUp(ctx, cl, edit.Name)
	if err != nil || !g.exists { // a user who may not describe the group cannot make its holds either
		return config.Change(ctx, cl, edit.Resource, edit.Set, edit.Remove)
	}
	own, _ := g.settings(ctx)
	if err := config.Change(ctx, g.coordinator, edit.Resource, edit.Set, edit.Remove); err != nil || configs.IsQueue(own) {
		return err
	}
	started, err := g.starts(ctx)
	if err == nil && len(started) > 0 {
		err = g.askForHolds(ctx, started)
	}
	if err != nil {
		return fmt.Errorf("the settings are changed, but %w", err)
	}
	return nil
}
