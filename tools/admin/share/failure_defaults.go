package share

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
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
func (s Support) FailureDefaults(group, maxDelayMs string) map[string]string {
	out := map[string]string{}
	if !s.LacksOptions {
		delayMs := DefaultRetryDelayMs
		if most, err := strconv.Atoi(maxDelayMs); err == nil {
			delayMs = min(delayMs, most)
		}
		out[RetryDelayKey] = strconv.Itoa(delayMs)
	}
	if !s.LacksLetters {
		out[LetterTopicKey] = s.defaultLetterTopic(group)
	}
	return out
}

// Lacks reports whether the cluster lacks one of the two settings.
func (s Support) Lacks(key string) bool {
	return key == RetryDelayKey && s.LacksOptions || key == LetterTopicKey && s.LacksLetters
}

// defaultLetterTopic adds a prefix only for Apache Kafka, because gregor accepts the topic of a queue with any prefix.
func (s Support) defaultLetterTopic(group string) string {
	name := extensions.QueueLetterTopic(group)
	if s.LacksOptions && !strings.HasPrefix(name, s.LetterPrefix) {
		return s.LetterPrefix + name
	}
	return name
}

// IsDefaultLetterTopic reports whether a queue can have got this name by default, also with another prefix or release.
func IsDefaultLetterTopic(name, group string, topics []string) bool {
	return strings.HasSuffix(name, extensions.QueueLetterTopic(group)) || IsOldDefaultLetterTopic(name, group, topics)
}

// IsOldDefaultLetterTopic reports whether a name is TOPIC.dlq.GROUP, the default of the last release. That release
// ended the name with a hash if the group's name did not fit into it.
func IsOldDefaultLetterTopic(name, group string, topics []string) bool {
	return strings.HasSuffix(name, ".dlq."+group) || slices.ContainsFunc(topics, func(topic string) bool {
		sum := sha256.Sum256([]byte(topic + " " + group))
		return strings.HasSuffix(name, fmt.Sprintf("-%x", sum[:6]))
	})
}

// addFailureDefaults adds the settings that neither the command nor the group has. With AddsDefaults, it also
// replaces those that the group has declined.
func (c *Creation) addFailureDefaults(group string, own map[string]string) {
	maxDelayMs := c.settingsAfter(own)[prop.GregorShareRetryBackoffMaxMs.Name()]
	for key, value := range c.support.FailureDefaults(group, maxDelayMs) {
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
