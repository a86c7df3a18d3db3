package image

import (
	"strings"

	"github.com/gregorbroker/gregor/protocol/extensions"
	"github.com/gregorbroker/gregor/protocol/ids"
)

// FormerLetterTopics has the id of each topic that no longer takes dead letters as a key, because its letters stay private.
// The resource has the type of deleted topics, which no request shows or changes.
var FormerLetterTopics = Resource{extensions.DeletedTopicResource, "topics that took dead letters"}

// TakesLetters reports whether brokers write dead letters to a topic with these settings.
func TakesLetters(settings map[string]string) bool {
	return strings.EqualFold(strings.TrimSpace(settings["errors.deadletterqueue.group.enable"]), "true")
}

// MayHaveLetters reports whether a topic takes dead letters, or has taken them. It is also true for an unknown topic,
// whose replicas can be read for a moment after its deletion.
func (i *Image) MayHaveLetters(id ids.TopicID) bool {
	t := i.Topics.ByID(id)
	if t == nil || extensions.IsQueueLetterTopic(t.Name) || TakesLetters(i.Configs.Topic(t.Name)) {
		return true
	}
	former := i.Configs.Of(FormerLetterTopics)
	return len(former) > 0 && former[id.String()] != ""
}

// NameOf returns the name of a topic that exists or can return, and otherwise "".
func (i *Image) NameOf(id ids.TopicID) string {
	if t := i.Topics.ByID(id); t != nil {
		return t.Name
	}
	if t := i.Deleted(id); t != nil {
		return t.Name
	}
	return ""
}

// NameSince returns the present name of the topic that had a name at a time, in ms since 1970. It returns "" if that
// topic was renamed and is gone.
func (i *Image) NameSince(name string, atMs int64) string {
	for _, r := range i.FormerName(name).Renames {
		if r.At >= atMs {
			return i.NameOf(r.ID)
		}
	}
	return name
}
