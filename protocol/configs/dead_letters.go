package configs

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

// KafkaLetterPrefix is the default of errors.deadletterqueue.topic.name.prefix. Apache Kafka drops the dead letters
// for a topic without it.
const KafkaLetterPrefix = "dlq."

// RequiredLetterPrefix returns the prefix that a dead-letter topic needs. It is "" unless an operator has set one, and
// for the default topic of a queue.
func (v *Values) RequiredLetterPrefix(topic string) string {
	if !v.IsSet(prop.ErrorsDeadletterqueueTopicNamePrefix) || extensions.IsQueueLetterTopic(topic) {
		return ""
	}
	return v.String(prop.ErrorsDeadletterqueueTopicNamePrefix)
}

// CheckLetterTopicName returns an error if a dead-letter topic cannot have this name.
func CheckLetterTopicName(name, prefix string) error {
	switch {
	case strings.HasPrefix(name, "__"):
		return errors.New("the name of a dead-letter topic must not begin with __")
	case !strings.HasPrefix(name, prefix):
		return fmt.Errorf("the name of a dead-letter topic must begin with %q, the brokers' %s",
			prefix, prop.ErrorsDeadletterqueueTopicNamePrefix.Name())
	}
	return CheckTopicName(name)
}

// CheckLetterTopicPolicy returns an error if a dead-letter topic cannot have this cleanup.policy. Compaction rejects
// a letter without a key, and deletes a letter when another job with its key fails.
func CheckLetterTopicPolicy(name, policy string) error {
	if strings.Contains(policy, "compact") {
		return fmt.Errorf("compaction would delete dead letters in %s; a dead-letter topic needs cleanup.policy=delete", name)
	}
	return nil
}
