package decide

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorbroker/gregor/controller/image"
	"github.com/gregorbroker/gregor/protocol/configs"
	"github.com/gregorbroker/gregor/protocol/configs/prop"
	"github.com/gregorbroker/gregor/protocol/extensions"
)

var letterTopicKey = prop.ErrorsDeadletterqueueTopicName.Name()

// checkDeadLetters rejects a change after which the dead letters of a group could not be written. It judges only
// what changes, so an older setting prevents no other change.
func (e *Env) checkDeadLetters(res image.Resource, before, after map[string]string) *Error {
	switch name := after[letterTopicKey]; {
	case res.Type == image.GroupResource && name != "" && name != before[letterTopicKey]:
		return e.checkLetterTopic(res.Name, name)
	case res.Type == image.TopicResource && e.letterPolicyError(res.Name, before) == nil && before[mirrorSourceKey] == "":
		return e.checkNewPolicy(res.Name, after)
	}
	return nil
}

// checkLetterTopic accepts a topic that does not exist or takes no letters yet, because the letters wait for it.
func (e *Env) checkLetterTopic(group, name string) *Error {
	if err := configs.CheckLetterTopicName(name, ""); err != nil {
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	// The brokers write the letters with their own permissions. As in Kafka, all groups may use the topics with the prefix,
	// except those that belong to another group.
	brokers := e.Config.Overlay(e.Image.Configs.Of(image.Resource{Type: image.BrokerResource}))
	isShared := strings.HasPrefix(name, brokers.String(prop.ErrorsDeadletterqueueTopicNamePrefix)) && !extensions.IsQueueLetterTopic(name)
	if !isShared && name != extensions.QueueLetterTopic(group) && e.MayFill != nil && !e.MayFill(name) {
		return errorf(kerr.TopicAuthorizationFailed, "To name the dead-letter topic %s, the user needs WRITE or ALTER_CONFIGS on it.", name)
	}
	own := e.Image.Configs.Of(image.Resource{Type: image.TopicResource, Name: name})
	if e.Image.Topics.ByName(name) == nil || own[mirrorSourceKey] != "" { // a copy has the settings of its original
		return nil
	}
	if err := e.letterPolicyError(name, own); err != nil {
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	return nil
}

// checkNewPolicy rejects the compaction of a topic that has a group's dead letters.
func (e *Env) checkNewPolicy(topic string, settings map[string]string) *Error {
	err := e.letterPolicyError(topic, settings)
	if err == nil || !image.TakesLetters(settings) {
		return nil
	}
	isNamed := false
	e.Image.Configs.EachOf(image.GroupResource, func(_ string, values map[string]string) {
		isNamed = isNamed || values[letterTopicKey] == topic
	})
	if isNamed {
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	return nil
}

func (e *Env) letterPolicyError(topic string, settings map[string]string) error {
	policy, _ := e.topicValue(definition(image.TopicResource, prop.CleanupPolicy.Name()), settings)
	return configs.CheckLetterTopicPolicy(topic, *policy)
}

// keepLettersPrivate returns all changes of a topic, such that its letters stay private. The fact is a setting, so that
// copies, backups and mirrors of the topic get it too. `named` are the changes that the request names; a tool that replaces all
// settings need not know this one.
func keepLettersPrivate(before, after map[string]string, named, all []setting) ([]setting, *Error) {
	if !image.KeepsLettersPrivate(before) || image.KeepsLettersPrivate(after) {
		return all, nil
	}
	key := prop.GregorDeadLettersPrivate.Name()
	isKey := func(s setting) bool { return s.name == key }
	if slices.ContainsFunc(named, isKey) {
		return nil, errorf(kerr.InvalidConfig, "%s must stay true, because the topic may hold dead letters.", key)
	}
	return append(slices.DeleteFunc(all, isKey), setting{key, new("true")}), nil
}
