package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/tools/admin/config"
	"github.com/gregorbroker/gregor/tools/admin/topic"
	"github.com/gregorbroker/gregor/tools/human"
)

// letterOverhead is the space, in bytes, that a dead-letter topic gets for the headers of a letter.
const letterOverhead = 4096

// defaultMaxMessageBytes is Kafka's default of max.message.bytes.
const defaultMaxMessageBytes = 1<<20 + 12

// LetterTopicChoices returns the settings of a new dead-letter topic, the best ones first. The others are for a
// cluster whose topic rules reject them. The arguments are the values of max.message.bytes of the topics that its
// queues read; "" stands for one that the user may not read.
func LetterTopicChoices(maxMessageBytes []string) []map[string]string {
	var largest int64
	for _, text := range maxMessageBytes {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			n = defaultMaxMessageBytes
		}
		largest = max(largest, n)
	}
	largest = cmp.Or(largest, defaultMaxMessageBytes)
	enable, policy := prop.ErrorsDeadletterqueueGroupEnable.Name(), prop.CleanupPolicy.Name()
	withSize := func(n int64) map[string]string {
		size := strconv.FormatInt(min(n, math.MaxInt32), 10)
		return map[string]string{enable: "true", policy: "delete", prop.MaxMessageBytes.Name(): size}
	}
	return []map[string]string{
		withSize(largest + letterOverhead), withSize(largest), {enable: "true", policy: "delete"}, {enable: "true"},
	}
}

// SmallLetterTopicWarning describes a dead-letter topic that did not get the first of LetterTopicChoices.
func SmallLetterTopicWarning(name string) string {
	return "the topic rules limit the settings of " + name + ", so the dead letter of a large job may not fit"
}

// checkLetterTopic returns an error if the queue would get a dead-letter topic to which a broker would not write.
// A queue that has this topic already gets a warning instead, so that its other settings can still be changed.
func (c *Creation) checkLetterTopic(ctx context.Context, cl *kgo.Client, name string, isNew bool, reads []string) error {
	if slices.Contains(c.Topics, name) || isNew && slices.Contains(reads, name) {
		return errors.New("the group reads this topic; name another one")
	}
	err := c.support.CheckLetterTopic(name)
	if err == nil {
		values, _ := config.Get(ctx, cl, topicResource(name), true) // prepareLetterTopic reports the error
		err = configs.CheckLetterTopicPolicy(name, values[prop.CleanupPolicy.Name()])
	}
	if err != nil && !isNew {
		c.Warnings = append(c.Warnings, err.Error())
		return nil
	}
	return err
}

// prepareLetterTopic creates a dead-letter topic, or lets an existing topic take letters. It returns the value of
// Created.LetterTopicResult.
func (c *Creation) prepareLetterTopic(ctx context.Context, cl *kgo.Client, name string) (string, error) {
	enable := prop.ErrorsDeadletterqueueGroupEnable.Name()
	values, err := config.Get(ctx, cl, topicResource(name), false)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return "created", c.createLetterTopic(ctx, cl, name)
	case err != nil:
		return "", err
	case strings.EqualFold(values[enable], "true"):
		return "", nil
	case c.isLetterTopicDefault:
		return "", errors.New("a topic with this name exists, and is no dead-letter topic")
	}
	return "enabled", config.Alter(ctx, cl, topicResource(name), map[string]string{enable: "true"}, nil, c.DryRun)
}

func (c *Creation) createLetterTopic(ctx context.Context, cl *kgo.Client, name string) (err error) {
	var limits []string
	for _, source := range c.Topics {
		values, err := config.Get(ctx, cl, topicResource(source), true)
		if err != nil {
			c.Warnings = append(c.Warnings, fmt.Sprintf("the dead letter of a job above 1 MiB does not fit, "+
				"unless you raise max.message.bytes of %s: the limit of %s is not known: %v", name, source, err))
		}
		limits = append(limits, values[prop.MaxMessageBytes.Name()])
	}
	for i, settings := range LetterTopicChoices(limits) {
		set := map[string]*string{}
		for key, value := range settings {
			set[key] = &value
		}
		_, err = topic.Create(ctx, cl, topic.Spec(name, -1, -1, set), topic.How{ValidateOnly: c.DryRun})
		if errors.Is(err, kerr.TopicAlreadyExists) && c.isLetterTopicDefault { // two deployments run the same command
			return nil
		}
		if err == nil && i > 0 {
			c.Warnings = append(c.Warnings, SmallLetterTopicWarning(name))
		}
		if !errors.Is(err, kerr.PolicyViolation) {
			break
		}
	}
	return err
}

// letterTopicError adds the alternatives to an error about a topic that the user has not named.
func (c *Creation) letterTopicError(name string, err error) error {
	if c.isLetterTopicDefault && errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("dead-letter topic %s (it has the permissions of its group only if all nodes run this gregor; "+
			"--dead-letter-topic names another one, or none): %w", human.Text(name), err)
	}
	if c.isLetterTopicDefault {
		return fmt.Errorf("dead-letter topic %s (--dead-letter-topic names another one, or none): %w", human.Text(name), err)
	}
	return fmt.Errorf("dead-letter topic %s: %w", human.Text(name), err)
}

func topicResource(name string) config.Resource {
	return config.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name}
}
