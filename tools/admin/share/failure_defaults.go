package share

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/internal/lazyregexp"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
)

// A new queue gets a retry delay and a dead-letter topic, so that it drops no failed job.

// The keys of these two settings.
var (
	RetryDelayKey  = prop.GregorShareRetryBackoffMs.Name()
	LetterTopicKey = prop.ErrorsDeadletterqueueTopicName.Name()
)

// Declined has the values with which a queue does without them. The brokers treat these like a missing key.
var Declined = map[string]string{RetryDelayKey: "0", LetterTopicKey: ""}

// NoLetterTopic is the word with which a user declines the dead-letter topic.
const NoLetterTopic = "none"

// DefaultRetryDelayMs spreads the default of five deliveries over 7.5 minutes, because the delay doubles.
const DefaultRetryDelayMs = 30_000

// FailureDefaults returns the two settings for a queue with a maximum retry delay in ms, which may be "".
// It leaves out what the cluster lacks.
func (s Support) FailureDefaults(group string, topics []string, maxDelayMs string) map[string]string {
	out := map[string]string{}
	if !s.LacksOptions {
		delayMs := DefaultRetryDelayMs
		if most, err := strconv.Atoi(maxDelayMs); err == nil {
			delayMs = min(delayMs, most)
		}
		out[RetryDelayKey] = strconv.Itoa(delayMs)
	}
	if !s.LacksLetters {
		out[LetterTopicKey] = defaultLetterTopic(s.LetterPrefix, slices.Min(topics), group)
	}
	return out
}

// Lacks reports whether the cluster lacks one of the two settings.
func (s Support) Lacks(key string) bool {
	return key == RetryDelayKey && s.LacksOptions || key == LetterTopicKey && s.LacksLetters
}

// IsDefaultLetterTopic reports whether a queue can have got this name by default, also before the cluster or its topics changed.
func (s Support) IsDefaultLetterTopic(name, group string, topics []string) bool {
	for _, prefix := range []string{"", configs.KafkaLetterPrefix, s.LetterPrefix} {
		if slices.ContainsFunc(topics, func(topic string) bool { return name == defaultLetterTopic(prefix, topic, group) }) {
			return true
		}
	}
	return false
}

// maxLetterTopicLength leaves room for NotesSuffix in the 249 characters of a topic's name.
const maxLetterTopicLength = 249 - len(NotesSuffix)

var notInTopicName = lazyregexp.New(`[^a-zA-Z0-9._-]+`)

// defaultLetterTopic returns TOPIC.dlq.GROUP, so the ACLs of a prefix that covers the jobs cover their letters too.
// A hash ends each name that is not exact, or that could also be that of another queue or of the notes of redrive.
func defaultLetterTopic(prefix, topic, group string) string {
	legal := notInTopicName.ReplaceAllStringFunc(group, func(string) string { return "-" })
	name := topic + ".dlq." + legal
	if !strings.HasPrefix(name, prefix) {
		name = prefix + name
	}
	isAmbiguous := strings.Contains("."+group, ".dlq.") || strings.HasSuffix(name, NotesSuffix)
	if legal == group && !isAmbiguous && len(name) <= maxLetterTopicLength {
		return name
	}
	sum := sha256.Sum256([]byte(topic + " " + group))
	suffix := fmt.Sprintf("-%x", sum[:6])
	return name[:min(len(name), maxLetterTopicLength-len(suffix))] + suffix
}

// addFailureDefaults adds the settings that neither the command nor the group has. With AddsDefaults, it also
// replaces those that the group has declined.
func (c *Creation) addFailureDefaults(group string, own map[string]string) {
	maxDelayMs := c.settingsAfter(own)[prop.GregorShareRetryBackoffMaxMs.Name()]
	for key, value := range c.support.FailureDefaults(group, c.Topics, maxDelayMs) {
		_, isGiven := c.Set[key]
		stored, isStored := own[key]
		if isGiven || isStored && (stored != Declined[key] || !c.AddsDefaults) {
			continue
		}
		c.Set[key] = value
		c.isLetterTopicDefault = c.isLetterTopicDefault || key == LetterTopicKey
	}
}

// dropUnknownDeclines removes a declined setting that the cluster would reject.
func (c *Creation) dropUnknownDeclines(own map[string]string) {
	for key, declined := range Declined {
		value, isGiven := c.Set[key]
		if !isGiven || value != declined || !c.support.Lacks(key) {
			continue
		}
		delete(c.Set, key)
		if _, isStored := own[key]; isStored {
			c.Remove = append(slices.Clip(c.Remove), key)
		}
	}
}
