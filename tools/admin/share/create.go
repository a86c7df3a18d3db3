package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/consequence"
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
	LetterTopicResult string           `json:"deadLetterTopicResult,omitempty"`
	Consequences      consequence.List `json:"consequences,omitempty"` // only in a dry run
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

// Creation creates or changes a queue, for gregor share create and gregor apply.
type Creation struct {
	Topics []string
	// FutureTopics do not exist yet. The caller creates them after this run, and then passes
	// them to another run. The queue gets all their records, even if a worker is faster or the caller is interrupted.
	FutureTopics []string
	From         admin.Position
	Set          map[string]string
	Remove       []string // keys of settings
	DryRun       bool
	// IsFromDefault means that the user has not chosen From.
	IsFromDefault bool
	// AddsDefaults gives an existing queue the retry delay and the dead-letter topic of a new one, if it has none.
	AddsDefaults bool
	// IsPlanned means that the caller has chosen these two settings, and prepares the dead-letter topic.
	IsPlanned bool
	// KeepsGroup means that a group of workers does not get the defaults of a new queue.
	KeepsGroup bool

	Warnings  []string        // run sets them
	LateStart *LateStartError // run sets it, and still makes all changes

	support              Support
	isLetterTopicDefault bool // this run has chosen the name
}

// NoStartError means that a queue would skip records, although the user has not chosen where it begins.
type NoStartError struct{ Topics []string }

func (e *NoStartError) Error() string {
	return "there are records in " + human.Some(e.Topics) + " already; add --from earliest to get them, or --from latest to skip them"
}

// Run checks all that it can before the first change. It sets the offsets last, because they create the group.
func (c *Creation) Run(ctx context.Context, cl *kgo.Client, g *Group) (*Created, error) {
	own, err := c.definitionOf(ctx, g)
	if err != nil {
		return nil, err
	}
	present, err := g.starts(ctx)
	if err != nil {
		return nil, err
	}
	becomesQueue := !IsQueue(own) && !c.KeepsGroup
	isNew := len(present) == 0 || becomesQueue
	c.addDefaults(own, isNew)
	// A repeated command must not skip the jobs that a worker would get.
	if g.exists && c.IsFromDefault && StartsAtBeginning(own) {
		c.From = admin.Position{Earliest: true}
	}
	out := &Created{Group: g.name, Result: "unchanged", DryRun: c.DryRun}
	leavesToWorkers := c.From.Earliest && StartsAtBeginning(c.settingsAfter(own))
	if out.Started, err = c.missingStarts(ctx, cl, g, present, leavesToWorkers); err != nil {
		return nil, err
	}
	if becomesQueue {
		if err := c.findLateStart(ctx, cl, g, own, present); err != nil {
			return nil, err
		}
	}
	if err := c.addFailureSettings(ctx, cl, g, own, present, isNew); err != nil {
		return nil, err
	}
	if err := c.addDispatch(ctx, g, own); err != nil {
		return nil, err
	}
	out.Settings = c.settingsAfter(own)
	if LacksOrder(c.Set, out.Settings) {
		return nil, errors.New("--block-key and --records-per-key need an order; add --order key")
	}
	differs := !maps.Equal(own, out.Settings)
	if differs {
		if err := c.validate(ctx, g, out.Settings); err != nil {
			return nil, err
		}
	}
	if name := out.Settings[LetterTopicKey]; name != "" && !c.IsPlanned {
		if out.LetterTopicResult, err = c.prepareLetterTopic(ctx, cl, name); err != nil {
			return nil, c.letterTopicError(name, err)
		}
	}
	if !c.DryRun {
		if err := c.store(ctx, g, out, differs, isNew || !StartsAtBeginning(own)); err != nil {
			return nil, err
		}
		if becomesQueue && len(present) > 0 && configs.IsQueue(out.Settings) {
			if err := g.askForHolds(ctx, present); err != nil {
				c.Warnings = append(c.Warnings, err.Error())
			}
		}
		if becomesQueue && len(present)+len(out.Started) == 0 && len(c.Topics) > 0 {
			c.checkFasterWorkers(ctx, cl, g, own)
		}
	}
	if !c.IsPlanned { // gregor apply prints its own warnings
		c.Warnings = append(c.Warnings, c.findWarnings(ctx, cl, g, out.Settings)...)
	}
	if !g.exists || becomesQueue {
		out.Result = "created"
	} else if differs || out.LetterTopicResult != "" || len(out.Started) > 0 {
		out.Result = "changed"
	}
	return out, nil
}

// definitionOf returns the settings of a group without its pause.
func (c *Creation) definitionOf(ctx context.Context, g *Group) (map[string]string, error) {
	own, err := g.settings(ctx)
	if configs.IsPaused(own) && !c.IsPlanned {
		c.Warnings = append(c.Warnings, "the queue stays paused until you run 'gregor share resume'")
	}
	delete(own, PausedKey)
	return own, err
}

// settingsAfter returns the settings that a group has after the change.
func (c *Creation) settingsAfter(own map[string]string) map[string]string {
	out := maps.Clone(own)
	maps.Copy(out, c.Set)
	maps.DeleteFunc(out, func(key, _ string) bool { return slices.Contains(c.Remove, key) })
	return out
}

// validate returns the error with which the cluster would reject the settings.
func (c *Creation) validate(ctx context.Context, g *Group, settings map[string]string) error {
	err := config.Alter(ctx, g.coordinator, g.resource(), c.Set, c.Remove, true)
	if err != nil && strings.Contains(err.Error(), "dead-letter topic") {
		return c.letterTopicError(settings[LetterTopicKey], err)
	}
	return explainLimit(ctx, g, settings, err)
}

// addFailureSettings completes and checks the settings for failed jobs.
func (c *Creation) addFailureSettings(
	ctx context.Context, cl *kgo.Client, g *Group, own map[string]string, present map[topicPartition]int64, isNew bool,
) (err error) {
	getsDefaults := isNew || c.AddsDefaults
	_, setsDelay := c.Set[RetryDelayKey]
	_, setsTopic := c.Set[LetterTopicKey]
	if !c.IsPlanned && (getsDefaults || setsDelay || setsTopic) {
		if c.support, err = AskSupport(ctx, cl, g.name); err != nil {
			return err
		}
		if getsDefaults {
			c.addFailureDefaults(g.name, own)
		}
		c.dropUnknownDeclines(own)
	}
	copyKey := prop.ErrorsDeadletterqueueCopyRecordEnable.Name()
	if c.Set[LetterTopicKey] != "" && c.settingsAfter(own)[copyKey] == "" {
		c.Set[copyKey] = Defaults[copyKey]
	}
	name := c.settingsAfter(own)[LetterTopicKey]
	if name == "" || c.IsPlanned {
		return nil
	}
	var reads []string
	for tp := range present {
		reads = append(reads, tp.topic)
	}
	if err := c.checkLetterTopic(ctx, cl, name, name != own[LetterTopicKey], reads); err != nil {
		return c.letterTopicError(name, err)
	}
	return nil
}

// StartPending is the share.auto.offset.reset of a new queue until its start offsets are stored. It works like latest.
// With earliest, a worker or a repeated run after an interruption would get all old records.
const StartPending = "by_duration:PT0S"

// StartOfNewTopics is the share.auto.offset.reset of a queue that skips old records, while it is given new topics.
// It works like earliest. It also shows a repeated run that the topics without offsets were created with the queue.
const StartOfNewTopics = "by_duration:P36500D"

var offsetResetKey = prop.ShareAutoOffsetReset.Name()

// store writes the settings and the offsets. Each state between its requests can be completed by a repeated run.
func (c *Creation) store(ctx context.Context, g *Group, out *Created, differs, mayChangeReset bool) error {
	skipsRecords := len(out.Started) > 0 && !c.From.Earliest
	isPending := mayChangeReset && skipsRecords && StartsAtBeginning(c.Set)
	if differs {
		set := maps.Clone(c.Set)
		if isPending {
			set[offsetResetKey] = StartPending
		}
		if err := config.Change(ctx, g.coordinator, g.resource(), set, c.Remove); err != nil {
			return err
		}
	}
	if len(out.Started) == 0 {
		return nil
	}
	err := g.setStarts(ctx, out.Started)
	workerWasFaster := errors.Is(err, errHasMembers) && c.From.Earliest && StartsAtBeginning(out.Settings)
	if workerWasFaster {
		out.Started = []Start{}
		return nil
	}
	if err != nil || !isPending {
		return err
	}
	reset := map[string]string{offsetResetKey: c.Set[offsetResetKey]}
	return config.Change(ctx, g.coordinator, g.resource(), reset, nil)
}

// StartsAtBeginning reports whether the workers of a queue with these settings get all records of a further topic.
func StartsAtBeginning(settings map[string]string) bool {
	return settings[offsetResetKey] == "earliest" || settings[offsetResetKey] == StartOfNewTopics
}

// LacksOrder reports whether a change sets a key that needs an order, although the resulting settings have none.
func LacksOrder(set, result map[string]string) bool {
	needsOrder := set[SettingFlags["block-key"]] == "true" || set[SettingFlags["records-per-key"]] != ""
	return needsOrder && cmp.Or(result[SettingFlags["order"]], "none") == "none"
}

// Defaults are the settings that a new queue gets unless the user chooses other values.
var Defaults = map[string]string{
	prop.ShareIsolationLevel.Name():                   "read_committed",
	prop.ShareAutoOffsetReset.Name():                  "earliest", // for a topic that is created again, or subscribed later
	prop.ErrorsDeadletterqueueCopyRecordEnable.Name(): "true",     // only with a dead-letter topic
	prop.GregorShareOrder.Name():                      "none",     // not on Apache Kafka
}

// addDefaults adds the settings for which a queue needs other defaults than Kafka's.
func (c *Creation) addDefaults(own map[string]string, isNew bool) {
	unlessSet := func(key string) {
		isUnset := own[key] == "" || own[key] == StartPending
		if isUnset && c.Set[key] == "" {
			c.Set[key] = Defaults[key]
		}
	}
	if isNew {
		unlessSet(prop.ShareIsolationLevel.Name())
	}
	if isNew || len(c.FutureTopics) > 0 || own[offsetResetKey] == StartPending {
		unlessSet(prop.ShareAutoOffsetReset.Name())
	}
}

// addDispatch makes the group a queue with gregor's dispatch. The controller adds gregor.share.queue to any option, as soon as
// an upgrade allows that. A cluster with Apache Kafka refuses the option, and gets a queue without it.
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

// missingStarts returns the start offsets for the partitions that have none. Brokers accept them only for a group
// without members. If leavesToWorkers is set, the members start a further topic at the same offsets.
func (c *Creation) missingStarts(
	ctx context.Context, cl *kgo.Client, g *Group, has map[topicPartition]int64, leavesToWorkers bool,
) ([]Start, error) {
	out := []Start{}
	if len(c.Topics) == 0 {
		return out, nil
	}
	logs, err := resolve(ctx, cl, c.From, c.Topics...)
	if err != nil {
		return nil, err
	}
	var skipped []string
	reads := map[string]bool{}
	for tp := range has {
		reads[tp.topic] = true
	}
	for _, r := range logs {
		start, hasState := has[r.topicPartition]
		switch {
		case hasState && start >= 0, reads[r.topic] && g.hasMembers: // members start the partitions of their topics
			continue
		case g.hasMembers && leavesToWorkers:
			reads[r.topic] = true
			c.Warnings = append(c.Warnings, "the group has members, so it gets "+r.topic+
				" from the beginning when they subscribe to it")
			continue
		case g.hasMembers:
			return nil, fmt.Errorf("cannot add the topic %s: %w", r.topic, errHasMembers)
		case reads[r.topic] && !hasState:
			r.at = r.start
		case c.IsFromDefault && r.at > r.start:
			skipped = append(skipped, r.topic)
		default:
			if err := r.checkOffset(c.From); err != nil {
				return nil, err
			}
		}
		out = append(out, Start{Topic: r.topic, Partition: r.partition, Previous: -1, Start: r.at, End: r.end})
	}
	if len(skipped) > 0 {
		return nil, &NoStartError{slices.Compact(skipped)}
	}
	return out, nil
}
