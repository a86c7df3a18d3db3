package share

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// Created is the result of gregor share create. Its JSON names must not change, because scripts use them.
type Created struct {
	Group    string            `json:"group"`
	Result   string            `json:"result"`   // created, changed or unchanged
	Settings map[string]string `json:"settings"` // all that are set for the group
	Started  []Start           `json:"started"`  // partitions that had no start offset before
	DryRun   bool              `json:"dryRun,omitempty"`
	// LetterTopicResult says what was done to the dead-letter topic: created, enabled, or nothing.
	LetterTopicResult string `json:"deadLetterTopicResult,omitempty"`
}

// SettingFlags maps the flags of gregor share create to the keys that they set.
var SettingFlags = map[string]string{
	"order": prop.GregorShareOrder.Name(), "exactly-once": prop.GregorShareTransactionsEnable.Name(),
	"retry-delay": prop.GregorShareRetryBackoffMs.Name(), "max-retry-delay": prop.GregorShareRetryBackoffMaxMs.Name(),
	"lock-duration": prop.ShareRecordLockDurationMs.Name(), "delivery-limit": prop.ShareDeliveryCountLimit.Name(),
	"isolation": prop.ShareIsolationLevel.Name(), "dead-letter-topic": prop.ErrorsDeadletterqueueTopicName.Name(),
	"copy-records": prop.ErrorsDeadletterqueueCopyRecordEnable.Name(), "max-age": prop.GregorShareMaxAgeMs.Name(),
	"records-per-key": prop.GregorShareOrderMaxRecords.Name(), "block-key": prop.GregorShareOrderBlockEnable.Name(),
	"delay": prop.GregorShareDeliveryDelayMs.Name(), "scheduled": prop.GregorShareDeliverAtEnable.Name(),
	"job-timeout": prop.GregorShareJobTimeoutMs.Name(),
}

// Creation is one run of gregor share create.
type Creation struct {
	Topics []string
	From   admin.Position
	Set    map[string]string
	DryRun bool
	// IsFromDefault means that the user has not chosen From.
	IsFromDefault bool

	Warnings []string // run sets them
}

// Run checks all that it can before the first change. It sets the offsets last, because they create the group.
func (c *Creation) Run(ctx context.Context, cl *kgo.Client, g *Group) (*Created, error) {
	own, err := g.settings(ctx)
	if err != nil {
		return nil, err
	}
	c.addDefaults(g, own)
	if err := c.addDispatch(ctx, g, own); err != nil {
		return nil, err
	}
	// A repeated command must not skip the jobs that a worker would get.
	skipsNothing := g.exists && c.IsFromDefault && own[prop.ShareAutoOffsetReset.Name()] == "earliest"
	starts, err := c.missingStarts(ctx, cl, g, skipsNothing)
	if err != nil {
		return nil, err
	}
	out := &Created{Group: g.name, Result: "unchanged", Settings: maps.Clone(own), Started: starts, DryRun: c.DryRun}
	maps.Copy(out.Settings, c.Set)
	if order := out.Settings[SettingFlags["order"]]; (order == "" || order == "none") && (c.Set[SettingFlags["block-key"]] == "true" || c.Set[SettingFlags["records-per-key"]] != "") {
		return nil, errors.New("--block-key and --records-per-key need an order; add --order key")
	}
	differs := !maps.Equal(own, out.Settings)
	if differs {
		if err := config.Validate(ctx, g.coordinator, g.resource(), c.Set); err != nil {
			return nil, explainLimit(ctx, g, out.Settings, err)
		}
	}
	if name := out.Settings[prop.ErrorsDeadletterqueueTopicName.Name()]; name != "" {
		if out.LetterTopicResult, err = c.prepareLetterTopic(ctx, cl, name); err != nil {
			return nil, fmt.Errorf("dead-letter topic %s: %w", human.Text(name), err)
		}
	}
	if differs && !c.DryRun {
		if err := config.Change(ctx, g.coordinator, g.resource(), c.Set, nil); err != nil {
			return nil, err
		}
	}
	if len(starts) > 0 && !c.DryRun {
		if err := g.setStarts(ctx, starts); err != nil {
			return nil, err
		}
	}
	c.Warnings = c.findWarnings(ctx, cl, out.Settings)
	if !g.exists {
		out.Result = "created"
	} else if differs || out.LetterTopicResult != "" || len(starts) > 0 {
		out.Result = "changed"
	}
	return out, nil
}

// Defaults are the settings that a new queue gets unless the user chooses other values.
var Defaults = map[string]string{
	prop.ShareIsolationLevel.Name():                   "read_committed",
	prop.ShareAutoOffsetReset.Name():                  "earliest", // for a topic that is created again, or subscribed later
	prop.ErrorsDeadletterqueueCopyRecordEnable.Name(): "true",     // only with a dead-letter topic
	prop.GregorShareOrder.Name():                      "none",     // not on Apache Kafka
}

// addDefaults adds the settings for which a queue needs other defaults than Kafka's.
func (c *Creation) addDefaults(g *Group, own map[string]string) {
	unlessSet := func(key string) {
		if own[key] == "" && c.Set[key] == "" {
			c.Set[key] = Defaults[key]
		}
	}
	if !g.exists {
		unlessSet(prop.ShareIsolationLevel.Name())
		unlessSet(prop.ShareAutoOffsetReset.Name())
	}
	if c.Set[prop.ErrorsDeadletterqueueTopicName.Name()] != "" {
		unlessSet(prop.ErrorsDeadletterqueueCopyRecordEnable.Name())
	}
}

// addDispatch gives the group gregor's dispatch, which any value of gregor.share.order selects. A cluster with Apache Kafka
// refuses that key, and gets a queue without it.
func (c *Creation) addDispatch(ctx context.Context, g *Group, own map[string]string) error {
	key := prop.GregorShareOrder.Name()
	if own[key] != "" || c.Set[key] != "" {
		return nil
	}
	err := config.Validate(ctx, g.coordinator, g.resource(), map[string]string{key: Defaults[key]})
	switch {
	case err == nil:
		c.Set[key] = Defaults[key]
	case errors.Is(err, kerr.InvalidConfig):
	case g.exists && errors.Is(err, kerr.GroupAuthorizationFailed): // starting new partitions needs no AlterConfigs
	default:
		return err
	}
	return nil
}

// missingStarts returns the start offsets for the partitions that have none.
func (c *Creation) missingStarts(ctx context.Context, cl *kgo.Client, g *Group, skipsNothing bool) ([]Start, error) {
	logs, err := resolve(ctx, cl, c.From, c.Topics...)
	if err != nil {
		return nil, err
	}
	has, err := g.starts(ctx)
	if err != nil {
		return nil, err
	}
	reads := map[string]bool{}
	for tp := range has {
		reads[tp.topic] = true
	}
	out := []Start{}
	for _, r := range logs {
		start, hasState := has[r.topicPartition]
		switch {
		case hasState && start >= 0, reads[r.topic] && g.hasMembers: // members start the partitions of their topics
			continue
		case g.hasMembers:
			return nil, fmt.Errorf("cannot add the topic %s: %w", r.topic, errHasMembers)
		case skipsNothing, reads[r.topic] && !hasState:
			r.at = r.start
		default:
			if err := r.checkOffset(c.From); err != nil {
				return nil, err
			}
		}
		out = append(out, Start{Topic: r.topic, Partition: r.partition, Previous: -1, Start: r.at, End: r.end})
	}
	return out, nil
}

// letterOverhead is the space, in bytes, that a dead-letter topic gets for the headers of a letter.
const letterOverhead = 4096

// prepareLetterTopic creates a dead-letter topic, or lets an existing topic take letters. It returns the value of
// Created.LetterTopicResult.
func (c *Creation) prepareLetterTopic(ctx context.Context, cl *kgo.Client, name string) (string, error) {
	if slices.Contains(c.Topics, name) {
		return "", errors.New("the group reads this topic; name another one")
	}
	if prefix := letterPrefix(ctx, cl); !strings.HasPrefix(name, prefix) {
		return "", fmt.Errorf("the name must begin with %q, the brokers' %s", prefix, prop.ErrorsDeadletterqueueTopicNamePrefix.Name())
	}
	enable, of := prop.ErrorsDeadletterqueueGroupEnable.Name(), config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
	values, err := config.Get(ctx, cl, of, false)
	switch {
	case err == nil && strings.EqualFold(values[enable], "true"):
		return "", nil
	case err == nil && c.DryRun:
		return "enabled", nil
	case err == nil:
		return "enabled", config.Change(ctx, cl, of, map[string]string{enable: "true"}, nil)
	case !errors.Is(err, kerr.UnknownTopicOrPartition):
		return "", err
	case c.DryRun:
		return "created", nil
	}
	largest := 0
	for _, source := range c.Topics {
		largest = max(largest, maxMessageBytes(ctx, cl, source))
	}
	size := strconv.FormatInt(min(int64(largest)+letterOverhead, math.MaxInt32), 10)
	set := map[string]*string{enable: new("true"), prop.CleanupPolicy.Name(): new("delete"), prop.MaxMessageBytes.Name(): &size}
	_, err = topic.Create(ctx, cl, topic.Spec(name, -1, -1, set), topic.How{})
	return "created", err
}

// letterPrefix returns the prefix of dead-letter topics, or "" if the client may not read it.
func letterPrefix(ctx context.Context, cl *kgo.Client) string {
	cluster, err := admin.Brokers(ctx, cl)
	if err != nil || len(cluster.Brokers) == 0 {
		return ""
	}
	values, err := config.Get(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeBroker, Name: fmt.Sprint(cluster.Brokers[0].NodeID)}, true)
	if err != nil {
		return ""
	}
	if prefix, ok := values[prop.ErrorsDeadletterqueueTopicNamePrefix.Name()]; ok {
		return prefix
	}
	return "dlq." // brokers show this key only if it is set
}

// maxMessageBytes returns the size of the largest batch of a topic, or Kafka's default if the client may not read it.
func maxMessageBytes(ctx context.Context, cl *kgo.Client, name string) int {
	values, _ := config.Get(ctx, cl, config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}, true)
	if n, err := strconv.Atoi(values[prop.MaxMessageBytes.Name()]); err == nil {
		return n
	}
	return 1<<20 + 12
}
